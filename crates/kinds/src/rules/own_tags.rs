//! The `own:` validation tags. They express checks that kube-apiserver writes by hand for many
//! fields, with messages that no Kubernetes tag produces.

use api::json::Fields as _;
use api::schema::tag::{Literal, Tag};
use serde_json::Value;
use validation::field::{Error, ErrorList, PathRef};
use validation::rules::{CustomRules, CustomTag};
use validation::value_checks::{at_least, one_of};

use crate::common::checks;

#[derive(Clone, Copy)]
struct OwnTag {
    name: &'static str,
    meaning: &'static str,
    check: fn(&mut ErrorList, &PathRef<'_>, &Value, &Tag),
}

const TAGS: &[OwnTag] = &[
    OwnTag {
        name: "own:atLeast",
        meaning: "Must be at least this number. The second argument is the error's detail.",
        check: |errors, path, value, tag| {
            let min = tag.arguments.iter().find_map(|argument| match &argument.value {
                Literal::Int(min) => min.parse::<i64>().ok(),
                Literal::Text(_) | Literal::Bool(_) => None,
            });
            if let Some(min) = min {
                at_least(errors, path, value, min, strings(tag).next().unwrap_or_default());
            }
        },
    },
    OwnTag {
        name: "own:id",
        meaning: "Must be a user or group ID, from 0 to 2147483647.",
        check: |errors, path, value, _| {
            if let Some(id) = value.as_i64().filter(|id| !(0..=i64::from(i32::MAX)).contains(id)) {
                errors.push(Error::invalid(
                    path,
                    id,
                    "must be between 0 and 2147483647, inclusive",
                ));
            }
        },
    },
    OwnTag {
        name: "own:label",
        meaning: "Must be a DNS-1123 label.",
        check: |errors, path, value, _| checks::label(errors, path, value.as_text()),
    },
    OwnTag {
        name: "own:oneOf",
        meaning: "Must be one of these values.",
        check: |errors, path, value, tag| {
            one_of(errors, path, value.as_text(), strings(tag), || value.clone());
        },
    },
    OwnTag {
        name: "own:port",
        meaning: "Must be a port number, or a port name if the field accepts strings.",
        check: |errors, path, value, _| checks::port(errors, path, value),
    },
    OwnTag {
        name: "own:qualifiedName",
        meaning: "Must be a name with an optional DNS prefix, like the key of a label.",
        check: |errors, path, value, _| checks::qualified_name(errors, path, value.as_text()),
    },
    OwnTag {
        name: "own:subdomain",
        meaning: "Must be a DNS-1123 subdomain.",
        check: |errors, path, value, _| checks::subdomain(errors, path, value.as_text()),
    },
];

/// The tag's string arguments.
fn strings(tag: &Tag) -> impl Iterator<Item = &str> + Clone {
    tag.arguments.iter().filter_map(|argument| match &argument.value {
        Literal::Text(text) => Some(text.as_str()),
        Literal::Int(_) | Literal::Bool(_) => None,
    })
}

impl CustomTag for OwnTag {
    fn name(&self) -> &'static str {
        self.name
    }

    fn check(&self, tag: &Tag, path: &PathRef<'_>, new: &Value, _old: Option<&Value>) -> ErrorList {
        let mut errors = ErrorList::default();
        (self.check)(&mut errors, path, new, tag);
        errors
    }
}

pub(super) fn all() -> CustomRules {
    TAGS.iter().fold(CustomRules::default(), |rules, tag| rules.with_tag(*tag))
}

/// The description of an `own:` tag.
#[must_use]
pub fn meaning_of_own_tag(name: &str) -> Option<&'static str> {
    TAGS.iter().find(|tag| tag.name == name).map(|tag| tag.meaning)
}
