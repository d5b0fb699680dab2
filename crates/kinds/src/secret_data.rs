//! Describes the mistakes in a Secret's `data` and `stringData` without quoting a value.
//!
//! kube-apiserver's errors quote a value of the wrong type, and an invalid key, which may be a value
//! too, as in `{password:text}`. They quote no value of a map from valid keys to strings. So if a
//! manifest's Secret is rejected and has such faults, these are shown in place of its errors.

use api::decode::Tree;

use crate::common::checks::config_key;

/// A part of `data` or `stringData` that is not a valid key with a string.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {message}")]
pub struct SecretDataFault {
    /// The field, with the key if that is valid.
    pub field: String,
    /// The cause.
    pub message: String,
    /// The field with any key, to find its line. It must not be shown.
    pub hidden_path: String,
}

/// The faults of an object; none if it is not a Secret.
#[must_use]
pub fn faults(object: &Tree) -> Vec<SecretDataFault> {
    let Tree::Object(fields) = object else { return Vec::new() };
    if ["apiVersion", "kind"].map(|name| object.text_member(name)) != [Some("v1"), Some("Secret")] {
        return Vec::new();
    }

    let mut faults = Vec::new();
    for (field, data) in fields.iter().filter(|(name, _)| name == "data" || name == "stringData") {
        match data {
            Tree::Null => {}
            Tree::Object(entries) => {
                faults
                    .extend(entries.iter().filter_map(|(key, value)| of_entry(field, key, value)));
            }
            other => faults.push(SecretDataFault {
                field: field.clone(),
                message: format!("must be of type object, not {}", other.kind()),
                hidden_path: field.clone(),
            }),
        }
    }
    faults
}

fn of_entry(field: &str, key: &str, value: &Tree) -> Option<SecretDataFault> {
    let hidden_path = format!("{field}[{key}]");
    let (field, message) = match (config_key(key).first(), value) {
        (None, Tree::String(_) | Tree::Null) => return None,
        (None, other) => {
            (hidden_path.clone(), format!("must be of type string, not {}", other.kind()))
        }
        (Some(why), _) => (field.to_owned(), format!("invalid key (not shown): {why}")),
    };
    Some(SecretDataFault { field, message, hidden_path })
}
