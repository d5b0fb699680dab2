//! Why a document is not an object of a resource.

use api::decode::{Mismatch, check};
use api::loggable::{HIDDEN_MESSAGE, expectation, may_hold_password, shown_mismatch, shown_path};
use api::schema::TypeDef;
use serde_json::Value;
use validation::field::Error;

/// The error of decoding an object. The messages match kube-apiserver's.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// A value does not fit its type.
    #[error(transparent)]
    Mismatch(#[from] Mismatch),
    /// A custom resource is not a JSON object. Holds the JSON that was sent.
    #[error("an object is needed, not {0}")]
    NotAnObject(String),
    /// A resource that is embedded in a custom resource has invalid type or object metadata.
    #[error("{0}")]
    Embedded(Box<Error>),
    /// A built-in kind cannot read a part that its type leaves untyped, such as a nested schema or
    /// an annotation that holds a field.
    #[error("{0}")]
    Untyped(String),
}

impl DecodeError {
    /// The error about `object` in the words of the log, which quote no value.
    #[must_use]
    pub fn without_values(&self, type_def: &TypeDef, object: &Value) -> String {
        match self {
            Self::Mismatch(own) => shown_mismatch(type_def, object).unwrap_or(expectation(own)),
            Self::Embedded(error) => {
                format!("{}: {}", shown_path(&error.field, object), error.rule)
            }
            // The type does not describe this part, so only the message can name its field.
            Self::Untyped(message) if !may_hold_password(message) => message.clone(),
            Self::Untyped(_) | Self::NotAnObject(_) => HIDDEN_MESSAGE.to_owned(),
        }
    }

    /// The path of the value in `object` that does not fit its type. Its keys may be values.
    #[must_use]
    pub fn path(&self, type_def: &TypeDef, object: &Value) -> Option<String> {
        let Self::Mismatch(_) = self else { return None };
        check(type_def, object.clone().into()).err().map(|(path, _)| path)
    }

    /// Whether decoding failed because of `mismatch`.
    #[must_use]
    pub fn is_caused_by(&self, mismatch: &Mismatch) -> bool {
        match self {
            Self::Mismatch(own) => own == mismatch,
            // A field error keeps only the text of its cause.
            Self::Embedded(error) => error.detail.contains(&mismatch.to_string()),
            Self::NotAnObject(_) | Self::Untyped(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use api::decode::parse_json;

    use super::*;
    use crate::resources::custom::testing::widgets;

    #[test]
    fn an_error_knows_the_mismatch_that_caused_it() {
        let document = parse_json(br#"{"metadata": {"creationTimestamp": "soon"}}"#).unwrap();
        let error = widgets().decode(document).unwrap_err();
        let cause = api::time::Timestamp::from_object("soon").unwrap_err();
        assert!(error.is_caused_by(&Mismatch::Time(cause)), "{error}");
        assert!(!error.is_caused_by(&Mismatch::Bytes(0)), "{error}");
    }
}
