//! JSON patches: `DOCUMENT \0 PATCH`.
//!
//! What must hold: the result is valid JSON, and `copy` operations do not grow it beyond the limit.

use api::decode::{Tree, parse_json};
use patch::{Patched, json_patch};
use serde_json::json;

use crate::{assert_is_json, bounded, json, texts};

/// An upper bound on the bytes that a patch adds to a document with `copy` operations. It is above
/// the server's limit of 3 MiB.
const GROWTH_MAX: usize = 4 << 20;

pub(super) fn run(data: &[u8]) {
    let Some([document, patch]) = texts(data) else { return };
    let (Some(document), Ok(patch)) = (json(document), parse_json(patch.as_bytes())) else {
        return;
    };
    bounded(|| {
        // A document passes a `test` against itself.
        let test = json!([{"op": "test", "path": "", "value": document}]);
        let tested = json_patch(document.clone(), Tree::from(test)).map(|tested| tested.value);
        assert_eq!(tested.as_ref(), Ok(&document));
        let Ok(Patched { value, .. }) = json_patch(document.clone(), patch) else { return };
        assert!(value.to_string().len() <= document.to_string().len() + data.len() + GROWTH_MAX);
        assert_is_json(&value);
    });
}
