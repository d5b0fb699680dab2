//! A validation error for one field.

use std::borrow::Cow;
use std::fmt;

use serde::Serialize;

use api::loggable::{ends_in_hidden_key, may_hold_password};
use api::quote::go_quote;
use api::status::Cause;

use super::Detail;

/// The type of a field error, as `field.ErrorType` in Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorType {
    /// The value is not allowed.
    Invalid,
    /// The value has the wrong type.
    TypeInvalid,
    /// A required value is missing.
    Required,
    /// The value is not one of the listed ones.
    NotSupported,
    /// The field must not be set.
    Forbidden,
    /// The value must be unique, but appears more than once.
    Duplicate,
    /// The value refers to something that does not exist.
    NotFound,
    /// The string is too long.
    TooLong,
    /// The string is too short.
    TooShort,
    /// The list has too many items.
    TooMany,
    /// The list has too few items.
    TooFew,
    /// Validation itself failed.
    Internal,
}

impl ErrorType {
    /// Returns the `reason` that this error type has in the `details.causes` of a Status response.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Invalid => "FieldValueInvalid",
            Self::TypeInvalid => "FieldValueTypeInvalid",
            Self::Required => "FieldValueRequired",
            Self::NotSupported => "FieldValueNotSupported",
            Self::Forbidden => "FieldValueForbidden",
            Self::Duplicate => "FieldValueDuplicate",
            Self::NotFound => "FieldValueNotFound",
            Self::TooLong => "FieldValueTooLong",
            Self::TooShort => "FieldValueTooShort",
            Self::TooMany => "FieldValueTooMany",
            Self::TooFew => "FieldValueTooFew",
            Self::Internal => "InternalError",
        }
    }

    /// The prefix of the error message, such as `Invalid value`.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::Invalid | Self::TypeInvalid => "Invalid value",
            Self::Required => "Required value",
            Self::NotSupported => "Unsupported value",
            Self::Forbidden => "Forbidden",
            Self::Duplicate => "Duplicate value",
            Self::NotFound => "Not found",
            Self::TooLong => "Too long",
            Self::TooShort => "Too short",
            Self::TooMany => "Too many",
            Self::TooFew => "Too few",
            Self::Internal => "Internal error",
        }
    }

    fn message_includes_value(self) -> bool {
        match self {
            Self::Invalid
            | Self::TypeInvalid
            | Self::NotSupported
            | Self::Duplicate
            | Self::NotFound
            | Self::TooMany
            | Self::TooFew => true,
            Self::Required | Self::Forbidden | Self::TooLong | Self::TooShort | Self::Internal => {
                false
            }
        }
    }
}

/// The rejected value as it appears in an error message. The format depends on the Go type that the
/// value has in kube-apiserver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown(String);

impl Shown {
    /// Formats the value as JSON. kube-apiserver does this for structs, lists, maps, nil, and Go
    /// types defined as strings, such as `type Protocol string`.
    #[must_use]
    pub fn json(value: &impl Serialize) -> Self {
        Self(api::json::to_string(value))
    }

    /// The value `null`.
    #[must_use]
    pub fn null() -> Self {
        Self("null".to_owned())
    }

    /// Uses `text` verbatim and unquoted, for a value that the caller has already formatted.
    #[must_use]
    pub fn plain(text: String) -> Self {
        Self(text)
    }

    /// Leaves the value out of the message. Use it for large values that would not help the reader.
    #[must_use]
    pub fn omitted() -> Self {
        Self(String::new())
    }

    /// The value as it appears in the error message.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.0
    }

    /// Also true of Go's own syntax, which older releases print, such as `[]string{"a"}`.
    fn is_object_or_list(&self) -> bool {
        !self.0.starts_with('"') && self.0.contains(['{', '['])
    }
}

impl From<&str> for Shown {
    /// Quotes a plain string as Go's `%q` does.
    fn from(text: &str) -> Self {
        Self(go_quote(text))
    }
}

impl From<&String> for Shown {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

macro_rules! plain {
    ($($type:ty),*) => {$(
        impl From<$type> for Shown {
            fn from(value: $type) -> Self {
                Self(value.to_string())
            }
        }
    )*};
}

plain!(i32, i64, u64, usize, f64, bool);

/// The name of the rule that produced an error, used to match handwritten errors with declarative
/// ones. Never sent to clients.
pub type Origin = &'static str;

/// The stability level of the validation tag that produced an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Level {
    /// Always enforced. Handwritten rules have this level too.
    #[default]
    Standard,
    /// The error is not returned to the client, unless it is an internal error. It is only compared
    /// with the errors of handwritten validation, to detect mismatches.
    Alpha,
    /// Enforced if `DeclarativeValidationBeta` is on.
    Beta,
}

/// A validation error for one field, as `field.Error` in Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    /// The type of the error.
    pub error_type: ErrorType,
    /// The field path.
    pub field: String,
    /// The bad value, formatted for the message.
    pub value: Shown,
    /// The human-readable explanation; may be empty.
    pub detail: String,
    /// The broken rule in words that quote no value, for the log. Empty if there are none.
    pub rule: Cow<'static, str>,
    /// Whether the message may quote a secret, although its form does not show that.
    pub is_private: bool,
    /// The name of the rule that produced the error; may be empty.
    pub origin: Origin,
    /// Set on a handwritten error if a declarative validation tag reports the same error.
    pub covered: bool,
    /// The stability level of the validation tag that produced the error.
    pub level: Level,
    /// Whether the error caused the field's remaining rules to be skipped.
    pub short_circuit: bool,
}

impl Error {
    fn new(
        error_type: ErrorType,
        path: &impl fmt::Display,
        value: Shown,
        detail: impl Into<Detail>,
    ) -> Self {
        let Detail { text, rule } = detail.into();
        Self {
            error_type,
            field: path.to_string(),
            value,
            detail: text,
            rule,
            is_private: false,
            origin: "",
            covered: false,
            level: Level::Standard,
            short_circuit: false,
        }
    }

    /// An `Invalid value` error.
    pub fn invalid(
        path: &impl fmt::Display,
        value: impl Into<Shown>,
        detail: impl Into<Detail>,
    ) -> Self {
        Self::new(ErrorType::Invalid, path, value.into(), detail)
    }

    /// A `Required value` error.
    pub fn required(path: &impl fmt::Display, detail: impl Into<Detail>) -> Self {
        Self::new(ErrorType::Required, path, Shown::null(), detail)
    }

    /// A `Forbidden` error.
    pub fn forbidden(path: &impl fmt::Display, detail: impl Into<Detail>) -> Self {
        Self::new(ErrorType::Forbidden, path, Shown::null(), detail)
    }

    /// An `Invalid value` error for a value of the wrong type.
    pub fn type_invalid(
        path: &impl fmt::Display,
        value: impl Into<Shown>,
        detail: impl Into<Detail>,
    ) -> Self {
        Self::new(ErrorType::TypeInvalid, path, value.into(), detail)
    }

    /// A `Duplicate value` error.
    pub fn duplicate(path: &impl fmt::Display, value: impl Into<Shown>) -> Self {
        let detail = Detail::with_rule(String::new(), "repeats an earlier item");
        Self::new(ErrorType::Duplicate, path, value.into(), detail)
    }

    /// An `Unsupported value` error that lists the `supported` values.
    pub fn not_supported(
        path: &impl fmt::Display,
        value: impl Into<Shown>,
        supported: &[&str],
    ) -> Self {
        let quoted: Vec<String> = supported.iter().map(|value| go_quote(value)).collect();
        let detail = if quoted.is_empty() {
            String::new()
        } else {
            format!("supported values: {}", quoted.join(", "))
        };
        Self::new(ErrorType::NotSupported, path, value.into(), Detail::rule(detail))
    }

    /// A `Too long` error for a string of more than `bytes_max` bytes.
    #[must_use]
    pub fn too_long(path: &impl fmt::Display, bytes_max: usize) -> Self {
        let detail = format!("may not be more than {}", count_with_unit(bytes_max, "byte"));
        Self::new(ErrorType::TooLong, path, Shown::null(), Detail::rule(detail))
    }

    /// A `Too long` error for a string of more than `characters_max` characters.
    #[must_use]
    pub fn too_many_characters(path: &impl fmt::Display, characters_max: usize) -> Self {
        let detail =
            format!("may not be more than {}", count_with_unit(characters_max, "character"));
        Self::new(ErrorType::TooLong, path, Shown::null(), Detail::rule(detail))
    }

    /// A `Too short` error for a string of fewer than `characters_min` characters.
    #[must_use]
    pub fn too_short(path: &impl fmt::Display, characters_min: usize) -> Self {
        let detail = format!("must be at least {}", count_with_unit(characters_min, "character"));
        Self::new(ErrorType::TooShort, path, Shown::null(), Detail::rule(detail))
    }

    /// A `Too many` error for a collection of more than `items_max` items.
    #[must_use]
    pub fn too_many(path: &impl fmt::Display, count: usize, items_max: usize) -> Self {
        let detail = format!("must have at most {}", count_with_unit(items_max, "item"));
        Self::new(ErrorType::TooMany, path, count.into(), Detail::rule(detail))
    }

    /// A `Too few` error for a collection of fewer than `items_min` items.
    #[must_use]
    pub fn too_few(path: &impl fmt::Display, count: usize, items_min: usize) -> Self {
        let detail = format!("must have at least {}", count_with_unit(items_min, "item"));
        Self::new(ErrorType::TooFew, path, count.into(), Detail::rule(detail))
    }

    /// An `Internal error`: validation itself failed.
    pub fn internal(path: &impl fmt::Display, detail: impl Into<Detail>) -> Self {
        Self::new(ErrorType::Internal, path, Shown::null(), detail)
    }

    /// Sets the name of the rule that produced the error.
    #[must_use]
    pub fn with_origin(mut self, origin: Origin) -> Self {
        self.origin = origin;
        self
    }

    /// Declares that the message may quote a secret, so that commands print only the rule.
    #[must_use]
    pub fn private(self) -> Self {
        Self { is_private: true, ..self }
    }

    /// Marks this handwritten error as covered, meaning that a declarative validation tag reports
    /// the same error.
    #[must_use]
    pub fn covered(mut self) -> Self {
        self.covered = true;
        self
    }

    /// Sets the stability level.
    #[must_use]
    pub fn with_level(mut self, level: Level) -> Self {
        self.level = level;
        self
    }

    /// The memory used by the error, including its strings.
    pub(super) fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.field.len() + self.value.0.len() + self.detail.len()
    }

    /// The message without the field path, as used in a Status cause (Kubernetes' `ErrorBody`).
    #[must_use]
    pub fn body(&self) -> String {
        let mut text = self.error_type.text().to_owned();
        if self.error_type.message_includes_value() && !self.value.0.is_empty() {
            text.extend([": ", &self.value.0]);
        }
        if !self.detail.is_empty() {
            text.extend([": ", &self.detail]);
        }
        text
    }

    /// The error as the cause of a Status.
    #[must_use]
    pub fn cause(&self) -> Cause {
        let message = self.body();
        // An object, a list or a diff has values that have nothing to do with the mistake.
        let is_private = self.is_private
            || self.value.is_object_or_list()
            || self.detail.contains('\n')
            || may_hold_password(&message)
            || may_hold_password(&self.field)
            || ends_in_hidden_key(&self.field);
        Cause {
            reason: self.error_type.reason().to_owned(),
            message,
            field: self.field.clone(),
            rule: self.rule.clone(),
            is_private,
        }
    }
}

fn count_with_unit(count: usize, unit: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {unit}{plural}")
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.body())
    }
}

#[cfg(test)]
mod tests {
    use super::super::Path;
    use super::*;

    #[test]
    fn an_error_without_detail_ends_with_its_type_or_value() {
        let spec = Path::new("spec");
        let path = spec.child("type");
        assert_eq!(Error::required(&path, "").to_string(), "spec.type: Required value");
        assert_eq!(Error::duplicate(&path, "a").to_string(), "spec.type: Duplicate value: \"a\"");
    }

    #[test]
    fn plain_strings_are_quoted_and_named_string_types_are_json() {
        let path = Path::new("a");
        assert_eq!(Error::invalid(&path, "x<y", "").body(), "Invalid value: \"x<y\"");
        let named = Error::invalid(&path, Shown::json(&"x<y"), "");
        assert_eq!(named.body(), "Invalid value: \"x\\u003cy\"");
    }

    #[test]
    fn only_a_constant_or_marked_detail_is_a_rule() {
        let rule = |detail: Detail| Error::invalid(&"a", "é", detail).cause().rule;
        assert_eq!(rule("must be short".into()), "must be short");
        assert_eq!(rule("é is too long".to_owned().into()), "");
        assert_eq!(rule(Detail::rule("at most 3".to_owned())), "at most 3");
    }

    #[test]
    fn a_message_with_an_object_a_list_a_diff_or_a_url_is_private() {
        let is_private =
            |value: Shown, detail| Error::invalid(&"a", value, detail).cause().is_private;
        assert!(!is_private("{é}".into(), "must be short"));
        assert!(is_private(Shown::json(&["é"]), ""));
        assert!(is_private(Shown::plain("core.Probe{Port:1}".to_owned()), ""));
        assert!(is_private(Shown::null(), "is immutable\n- a\n+ b"));
        assert!(is_private("é@host".into(), "") && is_private("amqp://u:é".into(), ""));
    }

    #[test]
    fn supported_values_are_listed_as_given() {
        let error = Error::not_supported(&Path::new("a"), "z", &["B", "A"]);
        assert_eq!(error.body(), "Unsupported value: \"z\": supported values: \"B\", \"A\"");
    }
}
