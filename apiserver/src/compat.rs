//! Module paths of release 0.1.0 whose contents have moved, and released functions that
//! `clippy.toml` bans. Code in this crate does not use them.

use features::{Features, Release};

use crate::settings::config::FeatureGates;
use crate::telemetry::metrics::Counting;

pub use crate::identity::access;
pub use crate::identity::jwt as authentication;
pub use crate::identity::pki;
pub use crate::program::commands;
pub use crate::program::envtest;
pub use crate::serving::draining;
pub use crate::serving::filters;
pub use crate::serving::flow_control;
pub use crate::serving::nonresource;
pub use crate::serving::request;
pub use crate::serving::response;
pub use crate::serving::selector;
pub use crate::settings::config;
pub use crate::telemetry::audit;
pub use crate::telemetry::logging;
pub use crate::telemetry::metrics;
pub use crate::telemetry::object_counts;
pub use admission::dynamic;
pub use codec;
pub use https::webhook;
pub use registry::{catalog, objects, resources};

/// Now `program`.
pub mod cli {
    pub use crate::program::*;
}

/// Now `start`.
pub mod server {
    pub use crate::start::*;
}

/// Now `connections`.
pub mod transport {
    pub use crate::connections::*;
}

/// Now [`crate::connections`].
pub mod connection {
    pub use crate::connections::*;
    pub use crate::settings::config::{Bounds, CipherSuites, MinVersion, Protocol};
}

/// Now in `os`.
pub mod descriptors {
    pub use crate::system::os::raise_limit;
}

/// Now `flags` and `command_line`.
pub mod options {
    pub use admission::AdmissionPlugins;
    pub use controllers::{Controller, Controllers};
    pub use registry::RuntimeConfig;

    pub use crate::program::command_line::{Command, parse};
    pub use crate::settings::config::{
        AuditFlags, AuditFormat, AuditLogFlags, AuditMode, BatchFlags, Config, FeatureGates,
        FrontProxyFlags, IssuerFlags, LogPath, LoggingFormat, ShutdownFlags, VERSION,
    };
    pub use crate::settings::flags::duration;
    pub use crate::system::exit::Exit;
}

/// Now [`crate::serving::response`].
pub mod reply {
    pub use crate::connections::classified_headers::ClassifiedHeaders;
    pub use crate::serving::response::*;
}

/// Now [`crate::serving::filters`].
pub mod serve {
    pub use crate::serving::filters::Service;
}

impl FeatureGates {
    /// Reads the flag's values for the default release, each a comma-separated list of `name=bool`.
    ///
    /// # Errors
    ///
    /// kube-apiserver's error message.
    pub fn parse<'a>(values: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let features = Features::from_flag(Release::default(), values);
        features.map(|features| Self { features }).map_err(|error| error.to_string())
    }
}

impl Counting {
    /// Creates empty storage for the metrics of the default release.
    #[must_use]
    #[expect(clippy::new_without_default, reason = "it is made once, on purpose")]
    pub fn new() -> Self {
        Self::of(Release::default())
    }
}
