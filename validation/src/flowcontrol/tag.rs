//! The `apf:` tags: how each is written, what it checks, and how it is explained.

use api::json::Fields as _;
use api::schema::tag::Literal::{self, Int, Text};
use api::schema::tag::Tag;
use serde_json::{Value, json};

use crate::field::{Detail, Error, ErrorList, PathRef, Shown};
use crate::format::{Unit, dns_label};
use crate::value_checks;
use crate::view::StringList;

/// A parsed `apf:` tag. A field's tags run in the order in which they are written, until one fails
/// or skips the rest. The rules inside the field run only after all its tags.
#[derive(Debug)]
pub enum ApfTag {
    /// `required` or `required("detail")`: must not be absent or empty.
    Required(String),
    /// `atLeast(N, "detail")`
    AtLeast(i64, String),
    /// `atMost(N)`
    AtMost(i64),
    /// `between(MIN, MAX)`, inclusive.
    Between(i64, i64),
    /// `oneOf("A", "B")`. With `goField: "F"`, the error shows the value as `{"F":"value"}`.
    OneOf(Vec<String>, Option<String>),
    /// `subsetOf("A", "B")`: a list may have only these items.
    SubsetOf(Vec<String>),
    /// `label`: a DNS-1123 label.
    Label,
    /// `subdomain`: a DNS-1123 subdomain.
    Subdomain,
    /// `eachLabel`: a list of DNS-1123 labels.
    EachLabel,
    /// `eachUrlPath`: a list of URL paths, which may end in `/*`.
    EachUrlPath,
    /// `wildcardAlone("noun")`: a list with `*` may have no other item. The field's remaining rules
    /// are skipped for such a list.
    WildcardAlone(String),
    /// `skipIf("value")`: skips the rest if the field has this value.
    SkipIf(String),
    /// `skipUnless(sibling: "value")`: skips the rest unless that field has this value.
    SkipUnless(String, String),
    /// `order("a", "b")`, on a struct: the order in which its fields are checked. Reordering the
    /// struct's fields instead is not possible, because that would change their order in the JSON.
    Order(Vec<String>),
}

impl ApfTag {
    /// Returns `None` if the name is unknown, or the arguments do not fit.
    #[must_use]
    pub fn parse(tag: &Tag) -> Option<Self> {
        let mut positional = Vec::new();
        let mut named = None;
        for argument in &tag.arguments {
            match (&argument.name, &argument.value) {
                (Some(name), Text(text)) => named = Some((name.as_str(), text.clone())),
                (_, value) => positional.push(value),
            }
        }

        Some(match (tag.name.strip_prefix("apf:")?, &positional[..], named) {
            ("required", [], None) => Self::Required(String::new()),
            ("required", [Text(detail)], None) => Self::Required(detail.clone()),
            ("atLeast", [Int(min), Text(detail)], None) => {
                Self::AtLeast(min.parse().ok()?, detail.clone())
            }
            ("atMost", [Int(max)], None) => Self::AtMost(max.parse().ok()?),
            ("between", [Int(min), Int(max)], None) => {
                Self::Between(min.parse().ok()?, max.parse().ok()?)
            }
            ("oneOf", all, None) => Self::OneOf(texts(all)?, None),
            ("oneOf", all, Some(("goField", field))) => Self::OneOf(texts(all)?, Some(field)),
            ("subsetOf", all, None) => Self::SubsetOf(texts(all)?),
            ("label", [], None) => Self::Label,
            ("subdomain", [], None) => Self::Subdomain,
            ("eachLabel", [], None) => Self::EachLabel,
            ("eachUrlPath", [], None) => Self::EachUrlPath,
            ("wildcardAlone", [Text(noun)], None) => Self::WildcardAlone(noun.clone()),
            ("skipIf", [Text(value)], None) => Self::SkipIf(value.clone()),
            ("skipUnless", [], Some((field, value))) => Self::SkipUnless(field.to_owned(), value),
            ("order", all, None) => Self::Order(texts(all)?),
            _ => return None,
        })
    }

    /// Whether the field's remaining rules do not apply to `value`, which is a field of `parent`.
    pub(super) fn skips_rest(&self, value: &Value, parent: &Value) -> bool {
        match self {
            Self::WildcardAlone(_) => StringList::of(value).contains("*"),
            Self::SkipIf(skipped) => value.as_text() == skipped,
            Self::SkipUnless(sibling, wanted) => parent.text(sibling) != wanted,
            _ => false,
        }
    }

    /// Adds an error for each way in which `value` violates the tag.
    pub(super) fn check(&self, errors: &mut ErrorList, value: &Value, path: &PathRef<'_>) {
        let text = value.as_text();
        let list = StringList::of(value);
        match (self, value.as_i64()) {
            (Self::Required(detail), _) if is_empty(value) => {
                errors.push(Error::required(path, detail));
            }
            (Self::AtLeast(min, detail), _) => {
                value_checks::at_least(errors, path, value, *min, detail);
            }
            (Self::AtMost(max), Some(number)) if number > *max => {
                let detail = format!("must not be greater than {max}");
                errors.push(Error::invalid(path, number, detail));
            }
            (Self::Between(min, max), Some(number)) if !(*min..=*max).contains(&number) => {
                let detail = format!("must be between {min} and {max}, inclusive");
                errors.push(Error::invalid(path, number, detail));
            }
            (Self::OneOf(values, go_field), _) => {
                let shown = || match go_field {
                    Some(field) => json!({ field: text }),
                    None => json!(text),
                };
                value_checks::one_of(errors, path, text, values.iter().map(String::as_str), shown);
            }
            (Self::SubsetOf(values), _) if !list.iter().all(|item| contains(values, item)) => {
                errors.push(not_supported(path, value, values));
            }
            (Self::Label, _) => value_checks::label(errors, path, text),
            (Self::Subdomain, _) => value_checks::subdomain(errors, path, text),
            (Self::EachLabel, _) => check_labels(errors, list, path),
            (Self::EachUrlPath, _) => check_url_paths(errors, list, path),
            (Self::WildcardAlone(noun), _) if list.len() > 1 && list.contains("*") => {
                let detail =
                    Detail::rule(format!("if '*' is present, must not specify other {noun}"));
                errors.push(Error::invalid(path, Shown::json(value), detail));
            }
            _ => {}
        }
    }

    /// What the tag asks of a field, for `apiserver explain-validation`.
    #[must_use]
    pub fn meaning(&self) -> String {
        match self {
            Self::Required(_) => "must be set and not empty".to_owned(),
            Self::AtLeast(min, _) => format!("must be at least {min}"),
            Self::AtMost(max) => format!("must be at most {max}"),
            Self::Between(min, max) => format!("must be from {min} to {max}"),
            Self::OneOf(values, _) => format!("must be one of {}", values.join(", ")),
            Self::SubsetOf(values) => format!("each item must be one of {}", values.join(", ")),
            Self::Label => "must be a DNS-1123 label".to_owned(),
            Self::Subdomain => "must be a DNS-1123 subdomain".to_owned(),
            Self::EachLabel => "each item must be a DNS-1123 label".to_owned(),
            Self::EachUrlPath => "each item must be a URL path, which may end in /*".to_owned(),
            Self::WildcardAlone(_) => "may have \"*\", but only as its single item".to_owned(),
            Self::SkipIf(value) => format!("the tags below do not apply to {value:?}"),
            Self::SkipUnless(sibling, value) => {
                format!("the rules below apply only if {sibling} is {value:?}")
            }
            Self::Order(fields) => format!("errors come in the order {}", fields.join(", ")),
        }
    }
}

fn texts(literals: &[&Literal]) -> Option<Vec<String>> {
    literals
        .iter()
        .map(|literal| if let Text(text) = literal { Some(text.clone()) } else { None })
        .collect()
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_str() == Some("") || value.as_array().is_some_and(Vec::is_empty)
}

fn contains(values: &[String], text: &str) -> bool {
    values.iter().any(|value| value == text)
}

fn not_supported(path: &PathRef<'_>, value: &Value, supported: &[String]) -> Error {
    let supported: Vec<&str> = supported.iter().map(String::as_str).collect();
    Error::not_supported(path, Shown::json(value), &supported)
}

fn check_labels(errors: &mut ErrorList, labels: StringList<'_>, path: &PathRef<'_>) {
    for (index, label) in labels.iter().enumerate() {
        for detail in dns_label(label, Unit::Characters) {
            let detail =
                format!("each member of this list must be '*' or a DNS-1123 label; {detail}");
            errors.push(Error::invalid(&path.index(index), label, detail));
        }
    }
}

fn check_url_paths(errors: &mut ErrorList, urls: StringList<'_>, path: &PathRef<'_>) {
    for (index, url) in urls.iter().enumerate() {
        let detail = match url {
            "" => "must not be empty",
            _ if !url.starts_with('/') => "must start with slash",
            _ if url.contains(' ') => "must not contain white-space",
            _ if url.contains("//") => "must not contain double slash",
            _ if url.strip_suffix("/*").unwrap_or(url).contains('*') => {
                "wildcard can only do suffix matching"
            }
            _ => continue,
        };
        errors.push(Error::invalid(&path.index(index), url, detail));
    }
}
