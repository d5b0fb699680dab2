//! Extension points: `customValidation` functions and user-defined validation tags.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use api::schema::tag::Tag;
use serde_json::Value;

use crate::field::{ErrorList, PathRef};

/// A function called by a `customValidation` tag. It receives the field path, the new value and, on
/// update, the old value if there is one.
pub type CustomRule = fn(&PathRef<'_>, &Value, Option<&Value>) -> ErrorList;

/// A user-defined validation tag.
///
/// A custom tag can be used on fields and types, also inside `alpha`, `beta` and `eachVal`. It is
/// ratcheted like the built-in tags: an update normally skips it for an unchanged value.
pub trait CustomTag: Send + Sync + 'static {
    /// The prefixed name, such as `example:even`. In attributes it is written `example::even`.
    fn name(&self) -> &'static str;

    /// Validates the value `new`. `tag` holds the tag's arguments and the value after its `=`. In
    /// an update, `old` is the previous value, if there was one.
    fn check(&self, tag: &Tag, path: &PathRef<'_>, new: &Value, old: Option<&Value>) -> ErrorList;
}

/// The user-defined tags and `customValidation` functions available to a validator. A function's
/// registered name says what it validates: `Widget` for that type, or `Widget_Size` for its field
/// `size`.
#[derive(Clone, Default)]
pub struct CustomRules {
    functions: BTreeMap<&'static str, CustomRule>,
    tags: BTreeMap<&'static str, Arc<dyn CustomTag>>,
}

impl CustomRules {
    /// Registers a `customValidation` function.
    #[must_use]
    pub fn with(mut self, name: &'static str, function: CustomRule) -> Self {
        self.functions.insert(name, function);
        self
    }

    /// Registers a user-defined tag.
    #[must_use]
    pub fn with_tag(mut self, tag: impl CustomTag) -> Self {
        self.tags.insert(tag.name(), Arc::new(tag));
        self
    }

    pub(super) fn has_function_or_tag(&self, name: &str) -> bool {
        self.functions.contains_key(name) || self.tag(name).is_some()
    }

    pub(super) fn tag(&self, name: &str) -> Option<&dyn CustomTag> {
        self.tags.get(name).map(AsRef::as_ref)
    }

    pub(super) fn find_function(&self, owner: &str, field: Option<&str>) -> Option<CustomRule> {
        let wanted = |name: &&str| match (name.strip_prefix(owner), field) {
            (Some(""), None) => true,
            (Some(rest), Some(field)) => rest.strip_prefix('_').is_some_and(|rest| {
                let mut a = rest.chars();
                let mut b = field.chars();
                let first = b.next().map(|letter| letter.to_ascii_uppercase());
                a.next() == first && a.as_str() == b.as_str()
            }),
            _ => false,
        };
        self.functions.iter().find(|(name, _)| wanted(name)).map(|(_, function)| *function)
    }
}

impl fmt::Debug for CustomRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.functions.keys()).entries(self.tags.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use api::Schema;
    use api::schema::tag::{Literal, Payload};
    use api::schema::{Described, TypeDef};
    use serde::Serialize;
    use serde_json::json;

    use super::super::{Request, Validator};
    use super::*;
    use crate::field::Error;

    /// A box of eggs.
    #[derive(Serialize, Schema)]
    #[k8s(package = "example.v1")]
    struct Eggs {
        /// The number of eggs in each row.
        #[k8s(validate(alpha(since: "1.0") = eachVal = test::multipleOf(offset: 1) = 2, required))]
        rows: Vec<i32>,
    }

    /// The test tag `test::multipleOf(offset: M) = N`: the value minus M must be a multiple of N.
    struct MultipleOf;

    fn number(literal: &Literal) -> i64 {
        literal.to_string().parse().unwrap()
    }

    impl CustomTag for MultipleOf {
        fn name(&self) -> &'static str {
            "test:multipleOf"
        }

        fn check(
            &self,
            tag: &Tag,
            path: &PathRef<'_>,
            new: &Value,
            old: Option<&Value>,
        ) -> ErrorList {
            let Payload::Literal(of) = &tag.payload else { panic!("{tag}") };
            let offset = number(&tag.arguments[0].value);
            let wrong = (new.as_i64().unwrap() - offset) % number(of) != 0;
            let detail = format!("was {old:?}");
            let mut errors = ErrorList::default();
            if wrong {
                errors.push(Error::invalid(path, new.as_i64().unwrap(), detail));
            }
            errors
        }
    }

    fn type_def() -> &'static TypeDef {
        Eggs::type_def().unwrap()
    }

    #[test]
    fn a_custom_tag_works_inside_other_tags_and_is_ratcheted() {
        let custom = CustomRules::default().with_tag(MultipleOf);
        let validator = Validator::new(type_def(), custom).unwrap();
        let validate = |object: &Value, old: Option<&Value>| {
            let options = BTreeMap::new();
            let errors =
                validator.validate(Request { object, old, subresource: "", options: &options });
            errors.iter().map(|error| (error.to_string(), error.level)).collect::<Vec<_>>()
        };
        let level = crate::field::Level::Alpha;
        let object = json!({"rows": [3, 4]});
        let same = json!({"rows": [3, 4]});
        assert_eq!(
            validate(&object, None),
            [("rows[1]: Invalid value: 4: was None".to_owned(), level)]
        );
        assert_eq!(validate(&object, Some(&same)), []);
    }

    #[test]
    fn an_unregistered_custom_tag_is_rejected() {
        let error = Validator::new(type_def(), CustomRules::default()).unwrap_err();
        assert!(
            error.to_string().contains("tag \"test:multipleOf\": there is no code for it"),
            "{error}"
        );
    }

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
                options: &BTreeMap::new(),
            });
            assert_eq!(errors.aggregate().unwrap(), expected);
        }
    }
}
