//! Module paths of earlier releases, and deprecated functions. Code in this
//! crate does not use them, and `cargo doc` hides them.

#![expect(missing_docs, reason = "the modules only re-export")]

use features::{Features, Release};

use crate::settings::config::FeatureGates;
use crate::telemetry::metrics::Counting;

#[doc(hidden)]
pub use crate::identity::{access, jwt as authentication, pki};
#[doc(hidden)]
pub use crate::program::{commands, envtest};
#[doc(hidden)]
pub use crate::serving::{draining, filters, flow_control, nonresource, request, response};
#[doc(hidden)]
pub use crate::settings::config;
#[doc(hidden)]
pub use crate::telemetry::{audit, logging, metrics, object_counts};
#[doc(hidden)]
pub use admission::dynamic;
#[doc(hidden)]
pub use codec;
#[doc(hidden)]
pub use https::webhook;
#[doc(hidden)]
pub use registry::{catalog, objects, resources};

pub mod cli {
    pub use crate::program::main;
}

pub mod server {
    pub use crate::start::*;
}

pub mod transport {
    pub use crate::connections::*;
}

pub mod connection {
    pub use crate::connections::*;
    pub use crate::settings::config::{Bounds, CipherSuites, MinVersion, Protocol};
}

pub mod descriptors {
    pub use crate::system::os::raise_limit;
}

pub mod options {
    pub use admission::AdmissionPlugins;
    pub use controllers::{Controller, Controllers};
    pub use registry::RuntimeConfig;

    pub use crate::program::command_line::{Command, parse};
    pub use crate::settings::config::{
        AuditFlags, AuditFormat, AuditLogFlags, AuditMode, BatchFlags, Config, FeatureGates,
        FrontProxyFlags, IssuerFlags, LogPath, LoggingFormat, ShutdownFlags, VERSION,
    };
    pub use crate::system::exit::Exit;

    pub mod duration {
        pub use api::internal::{GoDuration, parse_duration as parse};
    }
}

pub mod reply {
    pub use crate::connections::classified_headers::ClassifiedHeaders;
    pub use crate::serving::response::*;
}

pub mod selector {
    pub use api::internal::FieldSelector;
    pub use validation::label_selector::LabelSelector;
}

pub mod serve {
    pub use crate::serving::filters::Service;
}

impl FeatureGates {
    /// Reads the flag's values for the default release, each a comma-separated list of `name=bool`.
    ///
    /// # Errors
    ///
    /// kube-apiserver's error message.
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `apiserver::options::parse`"
    )]
    pub fn parse<'a>(values: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let features = Features::from_flag(Release::default(), values);
        features.map(|features| Self { features }).map_err(|error| error.to_string())
    }
}

impl Counting {
    /// Creates empty storage for the metrics of the default release.
    #[must_use]
    #[expect(clippy::new_without_default, reason = "it is made once, on purpose")]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `apiserver::metrics::Counting::of`"
    )]
    pub fn new() -> Self {
        Self::of(Release::default())
    }
}
