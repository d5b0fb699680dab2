//! Deprecated items, which are kept for programs that were written against a release.

use api::flowcontrol::v1::FlowSchemaSpec;
use api::meta::ObjectMeta;
use features::Release;

use crate::bootstrap::is_obsolete_flow_schema_in;
use crate::bootstrap::{BootstrapObject, flow_schemas_in};
use crate::digest::Target;
use crate::estimate::{Estimated, Estimator};
use crate::metrics::{Kind, Metric};

/// [`flow_schemas_in`] for the default release.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `apf::bootstrap::flow_schemas_in`"
)]
pub fn flow_schemas() -> impl Iterator<Item = BootstrapObject<FlowSchemaSpec>> {
    flow_schemas_in(Release::default())
}

/// Whether a stored FlowSchema is a bootstrap object that the default release deletes.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `apf::bootstrap::is_obsolete_flow_schema_in`"
)]
pub fn is_obsolete_flow_schema(metadata: &ObjectMeta) -> bool {
    is_obsolete_flow_schema_in(Release::default(), metadata)
}

impl Estimator<'_> {
    /// [`Self::estimate_in`] for the default release.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `apf::estimate::Estimator::estimate_in`"
    )]
    pub fn estimate(&self, target: &Target<'_>, query: &str) -> Estimated {
        self.estimate_in(Release::default(), target, query)
    }
}

impl Metric {
    /// The type in the Prometheus `# TYPE` line.
    #[must_use]
    #[deprecated(since = "0.1.5", note = "use `apf::metrics::Metric::kind`")]
    pub const fn exposed_type(&self) -> &'static str {
        match self.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram(_) | Kind::TimingHistogram(_) => "histogram",
        }
    }
}
