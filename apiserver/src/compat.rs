//! Keeps the module paths and deprecated functions of earlier versions of this crate working. In
//! this crate only `main.rs` and tests use them, and `cargo doc` hides them.

#![expect(missing_docs, reason = "the modules only re-export")]

use features::Release;

use crate::telemetry::metrics::Counting;

#[doc(hidden)]
pub use crate::identity::{access, jwt as authentication, pki};
#[doc(hidden)]
pub use crate::serving::{draining, filters, flow_control, nonresource, request, response};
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

pub mod commands {
    pub use ::commands::{Findings, Subcommand};
}

pub mod config {
    pub use settings::config::{
        AccessWebhookFlags, AggregationFlags, AuditFlags, AuditFormat, AuditLogFlags, AuditMode,
        BatchFlags, Bounds, CipherSuites, Config, EtcdFlags, FeatureGates, FrontProxyFlags,
        IssuerFlags, LogPath, LoggingFormat, ManifestSource, MinVersion, OidcFlags, Protocol,
        Rotation, ShutdownFlags, TokenWebhookFlags, VERSION,
    };
}

pub mod envtest {
    pub use commands::{Bound, Etcd, Parent};
    pub use settings::flags::persona::Persona;
}

pub mod server {
    pub use crate::start::*;
}

pub mod transport {
    pub use crate::connections::*;

    pub mod signals {
        pub use system::shutdown::shutdown_on_signal;
    }
}

pub mod connection {
    pub use super::transport::signals;
    pub use crate::connections::*;
    pub use settings::config::{Bounds, CipherSuites, MinVersion, Protocol};
}

pub mod descriptors {
    pub use system::os::raise_limit;
}

pub mod options {
    pub use admission::AdmissionPlugins;
    pub use controllers::{Controller, Controllers};
    pub use registry::RuntimeConfig;

    pub use commands::{Command, parse};
    pub use settings::config::{
        AuditFlags, AuditFormat, AuditLogFlags, AuditMode, BatchFlags, Config, FeatureGates,
        FrontProxyFlags, IssuerFlags, LogPath, LoggingFormat, ShutdownFlags, VERSION,
    };
    pub use system::exit::Exit;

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

impl Counting {
    /// Creates empty storage for the metrics of the default Kubernetes version.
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
