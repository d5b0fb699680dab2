//! Admission webhook responses: `MODE RESPONSE`. The first byte selects the AdmissionReview
//! version, and whether the webhook is mutating.
//!
//! What must hold: only a mutating webhook's response has a patch; a `v1` response has the
//! request's UID; a denial becomes an error status.

use admission::dynamic::review::{Version, read, refusal};

use crate::{bounded, choice_and_texts, json};

const UID: &str = "u";

pub(super) fn run(data: &[u8]) {
    let Some((mode, [text])) = choice_and_texts(data) else { return };
    let Some(review) = json(text) else { return };
    let version = if mode & 1 == 0 { Version::V1 } else { Version::V1Beta1 };
    let mutating = mode & 2 != 0;

    bounded(|| {
        let said = review["response"].clone();
        let answer = match read(review, version, UID, mutating) {
            Ok(answer) => answer,
            Err(why) => return assert!(!why.is_empty()),
        };

        assert_eq!(answer.allowed, said["allowed"] == true);
        assert!(mutating || answer.patch.is_none());
        if version == Version::V1 {
            assert_eq!(said["uid"], UID);
            // As in kube-apiserver, reading the response accepts any non-empty `patchType`.
            let has_type = said["patchType"].as_str().is_some_and(|name| !name.is_empty());
            assert!(answer.patch.is_none() || has_type);
        }

        let refusal = refusal("w.example.com", &answer.result);
        // kube-apiserver relays any status code from 400 to 999.
        assert!((400..1000).contains(&refusal.code), "{refusal:?}");
        assert!(refusal.message.starts_with("admission webhook \"w.example.com\" denied"));
    });
}
