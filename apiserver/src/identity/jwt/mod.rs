//! JWT authentication with external issuers, configured by flags or by a file.
//!
//! [`config`] reads and validates the configuration, `source` fetches an issuer's keys, `refresh`
//! refetches them in the background, and [`Issuers`] holds the current issuers. Authentication
//! never blocks: on failure, the request fetches missing keys or claims and retries.

mod claims;
pub(crate) mod config;
mod issuers;
mod refresh;
mod reload;
mod source;
#[cfg(test)]
mod tests;

pub(crate) use config::ConfigError;
pub use config::{AuthenticationConfig, ConfigLoadReason};
pub(crate) use issuers::Issuers;
pub(crate) use reload::AuthenticationReload;

/// Limits on key fetching.
pub(crate) mod limits {
    use std::time::Duration;

    /// The timeout for one document, from DNS lookup to the last byte.
    pub(crate) const FETCH_MAX: Duration = Duration::from_secs(10);
    /// The maximum size of a document.
    pub(crate) const DOCUMENT_BYTES_MAX: usize = 1024 * 1024;
    /// The interval of background key refreshes.
    pub(crate) const REFRESH_INTERVAL: Duration = Duration::from_secs(300);
    /// The delay before a failed fetch is retried.
    pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(10);
    /// The minimum delay between two refreshes of a trusted issuer's keys, no matter how many
    /// tokens fail to verify.
    pub(crate) const ASK_INTERVAL: Duration = Duration::from_millis(200);
    /// How long a request waits for an issuer's keys if no fetch of them has succeeded yet.
    pub(crate) const CATCH_UP_MAX: Duration = Duration::from_secs(2);
    /// How often the configuration file is checked for changes.
    pub(crate) const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
    /// How long a reload waits for all issuers in the changed file to respond.
    pub(crate) const RELOAD_MAX: Duration = Duration::from_secs(60);
}
