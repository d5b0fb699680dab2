//! The checks that both the `apf:` tags and the server's `own:` tags have.

use std::fmt::Display;

use serde_json::Value;

use crate::field::{Detail, Error, ErrorList, Shown};
use crate::format::{Unit, dns_label, dns_subdomain};

/// Rejects an integer below `min`, with the error detail `detail`, which a tag has given.
pub fn at_least(
    errors: &mut ErrorList,
    path: &impl Display,
    value: &Value,
    min: i64,
    detail: &str,
) {
    if let Some(number) = value.as_i64().filter(|number| *number < min) {
        errors.push(Error::invalid(path, number, Detail::rule(detail.to_owned())));
    }
}

/// Rejects `text` unless it is `supported`. The error shows the value as `shown` returns it.
pub fn one_of<'a>(
    errors: &mut ErrorList,
    path: &impl Display,
    text: &str,
    supported: impl Iterator<Item = &'a str> + Clone,
    shown: impl FnOnce() -> Value,
) {
    if !supported.clone().any(|value| value == text) {
        let supported: Vec<&str> = supported.collect();
        errors.push(Error::not_supported(path, Shown::json(&shown()), &supported));
    }
}

/// Upstream: `ValidateDNS1123Label`.
pub fn label(errors: &mut ErrorList, path: &impl Display, text: &str) {
    errors.push_invalid(path, text, dns_label(text, Unit::Characters));
}

/// Upstream: `ValidateDNS1123Subdomain`.
pub fn subdomain(errors: &mut ErrorList, path: &impl Display, text: &str) {
    errors.push_invalid(path, text, dns_subdomain(text, Unit::Characters));
}
