//! Merge patches: `DOCUMENT \0 PATCH`.
//!
//! What must hold: merging is idempotent.

use api::decode::parse_json;
use patch::merge_patch;

use crate::{assert_is_json, bounded, json, texts};

pub(super) fn run(data: &[u8]) {
    let Some([document, patch]) = texts(data) else { return };
    let (Some(document), Ok(patch)) = (json(document), parse_json(patch.as_bytes())) else {
        return;
    };
    bounded(|| {
        let Ok(once) = merge_patch(document, patch.clone()) else { return };
        assert_is_json(&once.value);
        // A merge patch is idempotent.
        let twice = merge_patch(once.value.clone(), patch).expect("it was merged before");
        assert_eq!(twice.value, once.value);
    });
}
