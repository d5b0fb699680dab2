//! `AuthenticationConfiguration` files.
//!
//! What must hold: issuers use HTTPS, are unique, and are not the server itself.

use std::path::Path;

use apiserver::offline::{AuthenticationConfig, ConfigLoadReason};
use features::Release;

use crate::{bounded, texts};

const OWN_ISSUER: &str = "https://kubernetes.default.svc";

pub(super) fn run(data: &[u8]) {
    let Some([text]) = texts(data) else { return };
    bounded(|| {
        let own = [OWN_ISSUER.to_owned()];
        let read = AuthenticationConfig::from_text(
            text.as_bytes(),
            Path::new("FILE"),
            &own,
            Release::default(),
            ConfigLoadReason::Start,
        );
        let config = match read {
            Ok(config) => config,
            Err(why) => return assert!(!why.to_string().is_empty()),
        };
        let mut urls: Vec<_> = config.issuers.iter().map(|issuer| &issuer.issuer.url).collect();
        let all = urls.len();
        urls.sort();
        urls.dedup();
        assert_eq!(urls.len(), all, "two for one issuer");
        for issuer in &config.issuers {
            assert_ne!(issuer.issuer.url, OWN_ISSUER);
            for url in [&issuer.issuer.url, &issuer.discovery_url] {
                assert!(url.to_ascii_lowercase().starts_with("https:"), "{url}");
            }
            assert!(!issuer.issuer.audiences.is_empty());
        }
    });
}
