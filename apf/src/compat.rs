//! Deprecated items, kept so that programs written for earlier versions of this crate compile.

use api::flowcontrol::v1::FlowSchemaSpec;
use api::meta::ObjectMeta;
use features::Release;

use crate::bootstrap::is_obsolete_flow_schema_in;
use crate::bootstrap::{BootstrapObject, flow_schemas_in};
use crate::digest::Target;
use crate::estimate::{Estimated, Estimator};
use crate::metrics::{Kind, Metric};

/// Calls [`flow_schemas_in`] with the default Kubernetes version.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `apf::bootstrap::flow_schemas_in`"
)]
pub fn flow_schemas() -> impl Iterator<Item = BootstrapObject<FlowSchemaSpec>> {
    flow_schemas_in(Release::default())
}

/// Whether a stored FlowSchema is a former bootstrap object that must be deleted, assuming the
/// default Kubernetes version.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `apf::bootstrap::is_obsolete_flow_schema_in`"
)]
pub fn is_obsolete_flow_schema(metadata: &ObjectMeta) -> bool {
    is_obsolete_flow_schema_in(Release::default(), metadata)
}

impl Estimator<'_> {
    /// Calls [`Self::estimate_in`] with the default Kubernetes version.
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
    /// Returns the metric type as written in the `# TYPE` line of the Prometheus text format.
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
