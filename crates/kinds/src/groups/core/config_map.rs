//! Validation and Table columns of ConfigMaps.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::Errors;
use crate::common::cells::age_of;
use crate::common::checks;
use crate::common::fields::{count, name};
use crate::kind::{Column, Kind, Table};
use crate::traits::Traits;

pub(crate) const KINDS: &[Kind] = &[Kind::new("", "ConfigMap", "configmaps")
    .table(&CONFIG_MAP)
    .traits(Traits { tells_empty_from_absent: true, ..Traits::PLAIN })
    .rules(validate_config_map)
    .update_rules(validate_config_map_update)];

/// The maximum total size of the data in a ConfigMap or Secret.
pub(super) const DATA_BYTES_MAX: usize = 1024 * 1024;

const IMMUTABLE_DETAIL: &str = "field is immutable when `immutable` is set";

/// Upstream: `ValidateConfigMap`.
fn validate_config_map(errors: &mut Errors, object: &Value) {
    let mut bytes = 0;
    let path = Path::new("data");
    for (key, value) in object.entries("data") {
        let path = path.key(key);
        errors.push_invalid(&path, key, checks::config_key(key));
        if object.member("binaryData").has(key) {
            let detail = "duplicate of key present in binaryData";
            errors.push(Error::invalid(&path, key, detail));
        }
        bytes += value.as_str().map_or(0, str::len);
    }
    let path = Path::new("binaryData");
    for (key, value) in object.entries("binaryData") {
        errors.push_invalid(&path.key(key), key, checks::config_key(key));
        bytes += decoded_bytes(value);
    }
    if bytes > DATA_BYTES_MAX {
        errors.push(Error::too_long(&Path::default().key(""), DATA_BYTES_MAX));
    }
}

/// The decoded length of a base64 string.
pub(crate) fn decoded_bytes(value: &Value) -> usize {
    let text = value.as_text();
    let padding = text.bytes().rev().take(2).filter(|byte| *byte == b'=').count();
    (text.len() / 4 * 3).saturating_sub(padding)
}

/// Upstream: `ValidateConfigMapUpdate`.
fn validate_config_map_update(errors: &mut Errors, object: &Value, old: &Value) {
    // kube-apiserver defaults `data` to an empty map, so an absent and an empty `data` are equal.
    // `binaryData` has no such default.
    let has_no_data = object.is_blank("data") && old.is_blank("data");
    let fields: &[&str] = if has_no_data { &["binaryData"] } else { &["data", "binaryData"] };
    validate_immutable_data(errors, object, old, fields);
    validate_config_map(errors, object);
}

pub(super) fn validate_immutable_data(
    errors: &mut Errors,
    object: &Value,
    old: &Value,
    fields: &[&str],
) {
    if !old.flag("immutable") {
        return;
    }
    if !object.flag("immutable") {
        errors.push(Error::forbidden(&Path::new("immutable"), IMMUTABLE_DETAIL));
    }
    for field in fields {
        if object.member(field) != old.member(field) {
            errors.push(Error::forbidden(&Path::new(field), IMMUTABLE_DETAIL));
        }
    }
}

static CONFIG_MAP: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Data", "How many entries the ConfigMap has, texts and bytes together."),
        Column::AGE,
    ],
    |object, now| {
        let entries = count(object, "/data") + count(object, "/binaryData");
        vec![name(object), entries.into(), age_of(object, now)]
    },
);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::{cells, messages, some_cells};
    use crate::groups::core::secret::{SECRET, validate_secret_update};

    #[test]
    fn immutable_data_cannot_change() {
        let old = json!({"immutable": true, "data": {"a": "b"}});
        let new = json!({"data": {"a": "c"}});
        let expected = [
            "immutable: Forbidden: field is immutable when `immutable` is set",
            "data: Forbidden: field is immutable when `immutable` is set",
        ];
        assert_eq!(messages(|errors| validate_config_map_update(errors, &new, &old)), expected);
        assert_eq!(messages(|errors| validate_secret_update(errors, &new, &old)), expected);
        assert!(messages(|errors| validate_config_map_update(errors, &old, &old)).is_empty());
    }

    #[test]
    fn keys_must_be_valid_and_unique() {
        let object = json!({"data": {"a/b": "", "c": ""}, "binaryData": {"c": ""}});
        let texts = messages(|errors| validate_config_map(errors, &object));
        assert!(texts[0].starts_with("data[a/b]: Invalid value: \"a/b\": a valid config key"));
        assert_eq!(
            texts[1],
            "data[c]: Invalid value: \"c\": duplicate of key present in binaryData"
        );
    }

    #[test]
    fn oversized_data_is_rejected() {
        let object = json!({"data": {"a": "x".repeat(DATA_BYTES_MAX + 1)}});
        assert_eq!(messages(|errors| validate_config_map(errors, &object)).len(), 1);
    }

    #[test]
    fn entries_are_counted() {
        let object = json!({"metadata": {"name": "c"}, "data": {"a": ""}, "binaryData": null});
        assert_eq!(cells(&CONFIG_MAP, &object), json!(["c", 1, "<unknown>"]));
        let object = json!({"type": "kubernetes.io/tls", "data": {"tls.crt": "", "tls.key": ""}});
        assert_eq!(
            some_cells(&SECRET, &object, &["Type", "Data"]),
            json!(["kubernetes.io/tls", 2])
        );
    }
}
