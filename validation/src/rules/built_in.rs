//! The `k8s:` tags that are implemented through the [`CustomTag`] trait. They are available to
//! every validator without being registered.

use serde_json::Value;
use validation_tags::{Literal, Payload, Tag};

use super::CustomTag;
use crate::field::{Error, ErrorList, PathRef, Shown};
use crate::format;

/// The built-in implementations. Each `name()` must match an entry of [`validation_tags::TAGS`].
const BUILT_IN: &[&dyn CustomTag] = &[&EqualTag, &LaterFormatTag];

pub(super) fn find(name: &str) -> Option<&'static dyn CustomTag> {
    BUILT_IN.iter().copied().find(|tag| tag.name() == name)
}

/// The value after a tag's `=`, without quotation marks.
fn payload_text(tag: &Tag) -> String {
    match &tag.payload {
        Payload::Literal(Literal::Text(text)) => text.clone(),
        Payload::Literal(other) => other.to_string(),
        Payload::None | Payload::Tag(_) => String::new(),
    }
}

struct EqualTag;

impl CustomTag for EqualTag {
    fn name(&self) -> &'static str {
        "eq"
    }

    fn check(&self, tag: &Tag, path: &PathRef<'_>, new: &Value, _: Option<&Value>) -> ErrorList {
        let wanted = payload_text(tag);
        let given = new.as_str().map_or_else(|| new.to_string(), str::to_owned);
        let mut errors = ErrorList::default();
        if given != wanted {
            errors.push(Error::not_supported(path, Shown::json(new), &[wanted.as_str()]));
        }
        errors
    }
}

/// Implements the `format` tag for formats that are not variants of [`validation_tags::Format`].
struct LaterFormatTag;

impl CustomTag for LaterFormatTag {
    fn name(&self) -> &'static str {
        "format"
    }

    fn check(&self, tag: &Tag, path: &PathRef<'_>, new: &Value, _: Option<&Value>) -> ErrorList {
        let text = new.as_str().unwrap_or_default();
        let (messages, origin) = match payload_text(tag).as_str() {
            "k8s-condition-reason" => {
                (format::condition_reason(text), "format=k8s-condition-reason")
            }
            other => (vec![format!("unsupported validation format {other:?}")], ""),
        };
        let error = |message| Error::invalid(path, text, message).with_origin(origin);
        messages.into_iter().map(error).collect()
    }
}

#[cfg(test)]
mod tests {
    use api::Schema;
    use api::schema::Described;
    use serde::Serialize;
    use serde_json::json;

    use super::super::{CustomRules, Request, Validator};
    use super::*;

    /// A counter.
    #[derive(Serialize, Schema)]
    #[k8s(package = "example.v1alpha1")]
    struct Counter {
        /// Its value.
        #[k8s(validate(optional, minimum = 0, monotonic))]
        count: i32,
        /// What is added each time.
        #[k8s(validate(optional, eq = 1))]
        step: i32,
    }

    #[test]
    fn each_built_in_tag_is_in_the_tag_table_and_known_to_every_validator() {
        for name in BUILT_IN.iter().map(|tag| tag.name()) {
            assert!(validation_tags::info(name).is_some(), "{name}");
            assert!(CustomRules::default().has_function_or_tag(name), "{name}");
        }
    }

    #[test]
    fn a_built_in_tag_runs_without_being_registered() {
        let validator =
            Validator::new(Counter::type_def().unwrap(), CustomRules::default()).unwrap();
        for (object, expected) in [
            (json!({"count": 2}), "count: Invalid value: 2: may not be decreased from 3"),
            (json!({"count": 3, "step": 2}), "step: Unsupported value: 2: supported values: \"1\""),
        ] {
            let errors = validator.validate(Request {
                object: &object,
                old: Some(&json!({"count": 3})),
                subresource: "",
                options: &Default::default(),
            });
            assert_eq!(errors.aggregate().unwrap(), expected);
        }
    }
}
