//! The explanation in a validation error, and what a log may show of it.

use std::borrow::Cow;

const HIDDEN_COMPILE_ERROR: &str =
    "does not compile (the error may quote a password, so only a client such as kubectl gets it)";

/// The explanation of an error. A constant cannot quote a value, so the log shows it as the broken
/// rule. A `String` can, and is left out of the log unless [`Detail::rule`] marks it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Detail {
    pub(super) text: String,
    pub(super) rule: Cow<'static, str>,
}

impl Detail {
    /// A text that is made of the rule alone, such as its limit, and of nothing in the object.
    #[must_use]
    pub fn rule(text: String) -> Self {
        Self { rule: text.clone().into(), text }
    }

    /// A `text` that may quote the object, with the `rule` that the log shows in its place.
    #[must_use]
    pub fn with_rule(text: String, rule: impl Into<Cow<'static, str>>) -> Self {
        Self { text, rule: rule.into() }
    }

    /// The `error` of compiling a pattern or a CEL expression. The error can quote any part of
    /// `source`, so the log does not show it if the source has a URL that may hold a password.
    #[must_use]
    pub fn of_compile_error(source: &str, error: String) -> Self {
        // A pattern may escape its slashes, as in `amqp:\/\/`.
        let source = source.replace('\\', "");
        // A URL also ends at `|`, so that the common `^(https://|git@)` does not count as one.
        let mut urls = source.split([' ', '\n', '|']).filter_map(|word| word.split_once("://"));
        let has_user = urls.any(|(_, rest)| rest.contains('@'));
        if has_user { Self::with_rule(error, HIDDEN_COMPILE_ERROR) } else { Self::rule(error) }
    }
}

impl From<&'static str> for Detail {
    fn from(text: &'static str) -> Self {
        Self::with_rule(text.to_owned(), text)
    }
}

impl From<String> for Detail {
    fn from(text: String) -> Self {
        Self::with_rule(text, "")
    }
}

impl From<&String> for Detail {
    fn from(text: &String) -> Self {
        text.clone().into()
    }
}

impl From<Cow<'_, str>> for Detail {
    fn from(text: Cow<'_, str>) -> Self {
        text.into_owned().into()
    }
}
