//! Finds mismatches between handwritten and declarative errors.
//! Upstream: `gatherDeclarativeValidationMismatches`.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::field::{Error, ErrorList, ErrorType, Level, Origin};

/// A text replacement for field paths. It is needed when declarative and handwritten validation
/// report the same field under different paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Normalization {
    /// The text to replace in the field path of a declarative error.
    pub from: String,
    /// The replacement text, as it appears in the field path of a handwritten error.
    pub to: String,
}

/// The key by which errors are matched: type, origin and field path, but not value or detail. It is
/// `Ord` so that matching many errors does not take quadratic time.
type MatchKey<'e> = (ErrorType, Origin, Cow<'e, str>);

/// Returns the key for matching an error. An `Invalid` error that does not name its rule (`origin`)
/// has no key, and matches no other error.
fn match_key<'e>(error: &'e Error, normalizations: &[Normalization]) -> Option<MatchKey<'e>> {
    let unnamed = error.error_type == ErrorType::Invalid && error.origin.is_empty();
    let field = normalized_path(&error.field, normalizations);
    (!unnamed).then_some((error.error_type, error.origin, field))
}

/// Rewrites a field path with the first normalization that applies to it, if any.
fn normalized_path<'e>(field: &'e str, normalizations: &[Normalization]) -> Cow<'e, str> {
    let changes = |rule: &&Normalization| field.contains(&rule.from);
    match normalizations.iter().find(changes) {
        Some(rule) => Cow::Owned(field.replace(&rule.from, &rule.to)),
        None => Cow::Borrowed(field),
    }
}

/// A set of declarative errors, used to look up whether a handwritten error has an equivalent.
pub(super) struct MatchSet<'e>(BTreeSet<MatchKey<'e>>);

impl<'e> MatchSet<'e> {
    pub(super) fn of(
        declarative: impl Iterator<Item = &'e Error>,
        normalizations: &[Normalization],
    ) -> Self {
        Self(declarative.filter_map(|error| match_key(error, normalizations)).collect())
    }

    /// Whether a handwritten error matches one in the set.
    pub(super) fn contains_match_for(&self, handwritten: &Error) -> bool {
        match_key(handwritten, &[]).is_some_and(|match_key| self.0.contains(&match_key))
    }
}

pub(super) struct ErrorComparison<'a> {
    pub(super) normalizations: &'a [Normalization],
    pub(super) ancestors_match: bool,
    pub(super) enforce_beta: bool,
}

impl ErrorComparison<'_> {
    pub(super) fn mismatch_messages<'e>(
        &self,
        handwritten: impl Iterator<Item = &'e Error>,
        declarative: &ErrorList,
    ) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let covered: Vec<&Error> = handwritten
            .filter(|error| match_key(error, &[]).is_none_or(|match_key| seen.insert(match_key)))
            .filter(|error| error.covered)
            .collect();

        let compared: Vec<&Error> =
            declarative.iter().filter(|error| error.level != Level::Standard).collect();
        let keys = MatchSet::of(compared.iter().copied(), self.normalizations);
        let stopped = self.short_circuited_fields(&compared);

        let mut messages = Vec::new();
        for error in &covered {
            if !keys.contains_match_for(error) && !has_ancestor(&stopped, &error.field) {
                messages.push(self.mismatch_message("unmatched", error, &error.field));
            }
        }

        let covered: BTreeSet<MatchKey<'_>> =
            covered.into_iter().filter_map(|error| match_key(error, &[])).collect();
        for error in compared {
            let key = match_key(error, self.normalizations);
            if !key.is_some_and(|match_key| covered.contains(&match_key)) {
                let field = normalized_path(&error.field, self.normalizations);
                messages.push(self.mismatch_message("extra", error, &field));
            }
        }
        messages
    }

    /// The fields where a declarative error caused the remaining rules to be skipped. Empty unless
    /// `ancestors_match` is set.
    fn short_circuited_fields<'e>(&self, compared: &[&'e Error]) -> BTreeSet<Cow<'e, str>> {
        let stops = |error: &&&Error| self.ancestors_match && error.short_circuit;
        let fields = compared.iter().filter(stops);
        fields.map(|error| normalized_path(&error.field, self.normalizations)).collect()
    }

    fn mismatch_message(&self, what: &str, error: &Error, field: &str) -> String {
        let also = if field == error.field {
            String::new()
        } else {
            format!(" (aka \"{}\")", error.field)
        };
        let advice = if self.enforce_beta && error.level != Level::Alpha {
            "Consider disabling the DeclarativeValidationBeta feature gate to keep data persisted \
             in etcd consistent with prior versions of Kubernetes."
        } else {
            "This difference should not affect system operation since hand written validation is \
             authoritative."
        };
        format!(
            "Unexpected difference between hand written validation and declarative validation \
             error results, {what} error(s) found {{Type=\"{}\", Field=\"{field}\"{also}, \
             Origin=\"{}\"}}. This indicates an issue with declarative validation. {advice}",
            error.error_type.text(),
            error.origin
        )
    }
}

/// Whether `field` is nested in one of `fields`.
fn has_ancestor(fields: &BTreeSet<Cow<'_, str>>, field: &str) -> bool {
    let ends = field.match_indices(['.', '[']).map(|(at, _)| at);
    !fields.is_empty() && ends.into_iter().any(|end| fields.contains(&field[..end]))
}
