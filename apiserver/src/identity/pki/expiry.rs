//! Tells when a running server needs a restart, because only a start renews generated certificates.

use api::time::Timestamp;
use settings::config::Settings;

use super::Pki;
use super::inspect::{RENEW_BEFORE_SECONDS, is_generated, with_first_certificate};

/// Why a start would now replace a generated certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RenewalDue {
    #[error("is not valid until {0}, so the clock may be wrong")]
    NotYetValid(Timestamp),
    #[error("expires at {0}")]
    Expiring(Timestamp),
    #[error("has expired at {0}")]
    Expired(Timestamp),
}

impl Pki {
    /// Checks the generated serving and client certificates at the Unix second `now`.
    pub(crate) fn renewal_due(&self, settings: &Settings, now: i64) -> Option<RenewalDue> {
        // A file of `--tls-cert-file` is the operator's to renew, even if a server has generated it.
        let serving = settings.serving.tls.is_none().then_some(&self.certificate.text);
        let clients = self.clients.iter().map(|(_, pair)| &pair.certificate);
        let generated = serving.into_iter().chain(clients).filter(|text| is_generated(text));
        let periods = Vec::from_iter(generated.filter_map(|text| {
            with_first_certificate(text, |parsed| (parsed.not_before, parsed.not_after))
        }));

        let start = periods.iter().map(|(start, _)| *start).max()?;
        let end = periods.iter().map(|(_, end)| *end).min()?;
        if now < start {
            Timestamp::from_unix_seconds(start).map(RenewalDue::NotYetValid)
        } else if now > end {
            Timestamp::from_unix_seconds(end).map(RenewalDue::Expired)
        } else if now >= end - RENEW_BEFORE_SECONDS {
            Timestamp::from_unix_seconds(end).map(RenewalDue::Expiring)
        } else {
            None
        }
    }
}
