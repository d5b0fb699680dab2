//! Counts the webhook calls of this process.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::client::Cause;
use crate::x509::ChainError;

/// Once there are this many entries, a call with a new pair of host and code is counted without its
/// host.
const ENTRIES_MAX: usize = 1024;

static CALLS: Mutex<WebhookCalls> = Mutex::new(WebhookCalls::NONE);

/// The numbers of calls so far.
#[derive(Debug, Clone)]
pub struct WebhookCalls {
    /// Calls by host and HTTP status code. The code is `None` if there was no complete response.
    pub by_host_and_code: BTreeMap<(String, Option<u16>), u64>,
    /// Calls that failed because the certificate has a common name, but no SAN.
    pub without_san: u64,
    /// Calls that failed because a certificate is signed with SHA-1.
    pub with_sha1: u64,
}

impl WebhookCalls {
    const NONE: Self = Self { by_host_and_code: BTreeMap::new(), without_san: 0, with_sha1: 0 };

    fn count(&mut self, host: String, result: Result<u16, &Cause>) {
        let mut key = (host, result.ok());
        if self.by_host_and_code.len() >= ENTRIES_MAX && !self.by_host_and_code.contains_key(&key) {
            key.0.clear();
        }
        *self.by_host_and_code.entry(key).or_default() += 1;
        match result {
            Err(Cause::Certificate(ChainError::CommonNameOnly)) => self.without_san += 1,
            Err(Cause::Certificate(ChainError::InsecureAlgorithm(name))) => {
                self.with_sha1 += u64::from(name.contains("SHA1"));
            }
            _ => {}
        }
    }
}

pub(super) fn count(host: String, result: Result<u16, &Cause>) {
    CALLS.lock().count(host, result);
}

/// The calls to admission and conversion webhooks that this process has made.
#[must_use]
pub fn webhook_calls() -> WebhookCalls {
    CALLS.lock().clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_that_go_stopped_accepting_are_counted_apart() {
        let mut calls = WebhookCalls::NONE;
        for error in [
            ChainError::CommonNameOnly,
            ChainError::InsecureAlgorithm("SHA1-RSA"),
            ChainError::InsecureAlgorithm("ECDSA-SHA1"),
            ChainError::InsecureAlgorithm("MD5-RSA"),
            ChainError::UnknownAuthority,
        ] {
            calls.count("a".to_owned(), Err(&Cause::Certificate(error)));
        }
        assert_eq!((calls.without_san, calls.with_sha1), (1, 2));
        assert_eq!(calls.by_host_and_code, [(("a".to_owned(), None), 5)].into());
    }

    #[test]
    fn the_number_of_hosts_is_bounded() {
        let mut calls = WebhookCalls::NONE;
        for host in 0..ENTRIES_MAX + 9 {
            calls.count(host.to_string(), Ok(200));
        }
        assert_eq!(calls.by_host_and_code.len(), ENTRIES_MAX + 1);
        assert_eq!(calls.by_host_and_code[&(String::new(), Some(200))], 9);
    }
}
