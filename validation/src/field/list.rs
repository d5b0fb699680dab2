//! A list of validation errors, in the order they were found.

use std::collections::BTreeSet;
use std::fmt;

use api::status::Cause;

use super::{Detail, Error, Path, Shown};

/// The memory limit for one error list. Without it, a small request could use a lot of memory: a
/// three-byte list item can cause kilobytes of errors, and building the Status response copies them
/// twice.
const BYTES_MAX: usize = 1 << 20;

/// A list of validation errors. Once the errors take up 1 MiB, a final "too many errors" entry is
/// added and further errors are dropped.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ErrorList {
    errors: Vec<Error>,
    bytes: usize,
    is_truncated: bool,
}

impl ErrorList {
    /// Adds an error.
    pub fn push(&mut self, error: Error) {
        if self.bytes < BYTES_MAX {
            self.bytes += error.size_bytes();
            self.errors.push(error);
        } else if !std::mem::replace(&mut self.is_truncated, true) {
            // Record the truncation as an error. The object is then still rejected if a caller
            // filters out all the errors that were kept.
            let detail = "too many errors; the rest are omitted";
            self.errors.push(Error::invalid(&Path::nil(), Shown::omitted(), detail));
        }
    }

    /// Whether errors were dropped, in which case the caller can stop validating.
    #[must_use]
    pub fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    pub(crate) fn for_each_mut(&mut self, change: impl FnMut(&mut Error)) {
        self.errors.iter_mut().for_each(change);
    }

    /// Adds an `Invalid value` error for each message that a format check returned for `text`.
    /// The log shows these messages, so they must not quote the object.
    pub fn push_invalid(&mut self, path: &impl fmt::Display, text: &str, messages: Vec<String>) {
        if !messages.is_empty() {
            let rules = messages.into_iter().map(Detail::rule);
            self.extend(rules.map(|rule| Error::invalid(path, text, rule)));
        }
    }

    /// Like [`Self::push_invalid`], for the `key` of a map. A key without a `value` may be what a
    /// comma has left of a password, as in `{a: pa,ss!}`, so its errors are private.
    pub fn push_invalid_key(
        &mut self,
        path: &impl fmt::Display,
        (key, value): (&str, &str),
        messages: Vec<String>,
    ) {
        let errors = messages.into_iter().map(|it| Error::invalid(path, key, Detail::rule(it)));
        self.extend(errors.map(|error| Error { is_private: value.is_empty(), ..error }));
    }

    /// Whether there are no errors.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.errors.is_empty()
    }

    /// Iterates over the errors.
    pub fn iter(&self) -> std::slice::Iter<'_, Error> {
        self.errors.iter()
    }

    /// Removes duplicate errors, keeping the first error with each message.
    #[must_use]
    pub fn without_repetitions(self) -> Self {
        let mut seen = BTreeSet::new();
        self.into_iter().filter(|error| seen.insert(error.to_string())).collect()
    }

    /// Returns the duplicate errors: every error that repeats an earlier error's message.
    #[must_use]
    pub fn repetitions(&self) -> Vec<&Error> {
        let mut seen = BTreeSet::new();
        self.errors.iter().filter(|error| !seen.insert(error.to_string())).collect()
    }

    /// Joins the distinct messages (Kubernetes' `ToAggregate`); `None` if there are no errors.
    #[must_use]
    pub fn aggregate(&self) -> Option<String> {
        let mut seen = BTreeSet::new();
        let texts = self.errors.iter().map(ToString::to_string);
        let mut texts: Vec<String> = texts.filter(|text| seen.insert(text.clone())).collect();
        match texts.len() {
            0 => None,
            1 => texts.pop(),
            _ => Some(format!("[{}]", texts.join(", "))),
        }
    }

    /// The errors as the causes of a Status.
    #[must_use]
    pub fn causes(&self) -> Vec<Cause> {
        self.errors.iter().map(Error::cause).collect()
    }
}

impl Extend<Error> for ErrorList {
    fn extend<I: IntoIterator<Item = Error>>(&mut self, errors: I) {
        errors.into_iter().for_each(|error| self.push(error));
    }
}

impl FromIterator<Error> for ErrorList {
    fn from_iter<I: IntoIterator<Item = Error>>(errors: I) -> Self {
        let mut list = Self::default();
        list.extend(errors);
        list
    }
}

impl IntoIterator for ErrorList {
    type Item = Error;
    type IntoIter = std::vec::IntoIter<Error>;

    fn into_iter(self) -> Self::IntoIter {
        self.errors.into_iter()
    }
}

impl<'a> IntoIterator for &'a ErrorList {
    type Item = &'a Error;
    type IntoIter = std::slice::Iter<'a, Error>;

    fn into_iter(self) -> Self::IntoIter {
        self.errors.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_past_its_limit_ends_with_a_truncation_error() {
        let error = |index| Error::required(&Path::new("a").index(index), "x".repeat(1000));
        let list: ErrorList = (0..10_000).map(error).collect();
        assert!(list.is_truncated() && (800..1100).contains(&list.iter().count()));
        let last = list.iter().last().unwrap().to_string();
        assert_eq!(last, "<nil>: Invalid value: too many errors; the rest are omitted");
        let whole: ErrorList = (0..800).map(error).collect();
        assert_eq!((whole.is_truncated(), whole.iter().count()), (false, 800));
    }

    #[test]
    fn aggregate_joins_distinct_messages_in_brackets() {
        let a = Error::required(&Path::new("a"), "");
        let b = Error::required(&Path::new("b"), "");
        let list: ErrorList = [a.clone(), b, a].into_iter().collect();
        assert_eq!(list.aggregate().unwrap(), "[a: Required value, b: Required value]");
        assert_eq!(list.causes().len(), 3);
        assert_eq!(list.repetitions().len(), 1);
        assert_eq!(list.without_repetitions().causes().len(), 2);
    }
}
