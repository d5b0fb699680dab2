//! Strategic merge patches: `KIND OBJECT \0 PATCH`; the first byte chooses the kind.
//!
//! What must hold: an empty patch changes nothing; a patched object survives a JSON round trip, and
//! decoding it is idempotent.

use api::decode::{Tree, decode_value, parse_json};
use patch::strategic::strategic;
use serde_json::json;

use crate::{assert_is_json, bounded, choice_and_texts, kinds};

pub(super) fn run(data: &[u8]) {
    let Some((choice, [document, patch])) = choice_and_texts(data) else { return };
    let kind = kinds::chosen(choice);
    let type_def = &kind.type_def;
    let (Some(object), Ok(patch)) = (kind.object(document), parse_json(patch.as_bytes())) else {
        return;
    };
    bounded(|| {
        let nothing = strategic(type_def, object.clone(), Tree::from(json!({})));
        assert_eq!(nothing.map(|patched| patched.value), Ok(object.clone()));
        let Ok(patched) = strategic(type_def, object, patch) else { return };
        assert_is_json(&patched.value);
        // If the result decodes, decoding it again changes nothing.
        let Ok(decoded) = decode_value(type_def, patched.value) else { return };
        assert_eq!(decode_value(type_def, decoded.clone()), Ok(decoded));
    });
}
