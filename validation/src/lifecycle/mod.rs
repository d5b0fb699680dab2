//! Combines handwritten and declarative validation while rules migrate to validation tags.
//! Upstream: `ValidateDeclarativelyWithMigrationChecks`.
//!
//! Both kinds of validation run regardless of the feature gates. If beta tags are enforced, an
//! error from a beta tag replaces the equivalent handwritten error. Errors from alpha tags are used
//! only to detect mismatches, and do not reach the client unless they are internal errors.
//! Mismatches and panics are reported to an [`Observer`].

mod compare;
mod observer;

use std::any::Any;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::field::{Error, ErrorList, ErrorType, Level, PathRef};

pub use compare::Normalization;
pub use observer::{Identifier, Observer, Silent};

use compare::{ErrorComparison, MatchSet};

/// The settings for merging the handwritten and declarative validation errors of one request.
#[derive(Clone, Copy)]
pub struct Lifecycle<'a> {
    /// Whether to report mismatches between handwritten and declarative errors. Both validations
    /// run either way. kube-apiserver takes this from the feature gate `DeclarativeValidation`, but
    /// this server always compares.
    pub compare: bool,
    /// `DeclarativeValidationBeta`: whether beta validation tags are enforced.
    pub enforce_beta: bool,
    /// Replacements that convert the field paths of declarative errors to the paths that
    /// handwritten validation uses.
    pub normalizations: &'a [Normalization],
    /// Whether to tolerate handwritten errors in fields that declarative validation skipped because
    /// of an error in a parent field. For example, if a `required` tag fails on `spec`, a
    /// handwritten error in `spec.type` is then not reported as a mismatch.
    pub ancestors_match: bool,
    /// Identifies the request in metrics.
    pub identifier: Identifier<'a>,
    /// Receives mismatches and panics.
    pub observer: &'a dyn Observer,
}

impl Lifecycle<'_> {
    /// Runs `declarative` and merges its errors with `handwritten`. A panic becomes an error.
    #[must_use]
    pub fn combine(
        &self,
        handwritten: ErrorList,
        declarative: impl FnOnce() -> ErrorList,
    ) -> ErrorList {
        self.merge(handwritten, self.run_catching_panics(declarative), |_| true)
    }

    /// Merges both lists into the errors that the client sees, and reports mismatches between them.
    /// Only handwritten errors for which `is_compared` is true take part in that comparison.
    fn merge(
        &self,
        handwritten: ErrorList,
        declarative: ErrorList,
        is_compared: fn(&Error) -> bool,
    ) -> ErrorList {
        if handwritten.is_empty() && declarative.is_empty() {
            return handwritten;
        }

        // Do not compare truncated lists: they can differ even if all rules agree.
        if self.compare && !handwritten.is_truncated() && !declarative.is_truncated() {
            let comparison = ErrorComparison {
                normalizations: self.normalizations,
                ancestors_match: self.ancestors_match,
                enforce_beta: self.enforce_beta,
            };
            let compared = handwritten.iter().filter(|error| is_compared(error));
            for message in comparison.mismatch_messages(compared, &declarative) {
                self.observer.mismatch(&self.identifier.to_string(), &message);
            }
        }

        let replacing = declarative
            .iter()
            .filter(|error| error.level == Level::Beta && self.is_enforced(error));
        let keys = MatchSet::of(replacing, self.normalizations);
        let replaced = |error: &Error| error.covered && keys.contains_match_for(error);

        let handwritten = handwritten.without_repetitions();
        let mut errors: ErrorList =
            handwritten.into_iter().filter(|error| !replaced(error)).collect();
        errors.extend(declarative.into_iter().filter(|error| self.is_enforced(error)));
        errors
    }

    /// Like [`Self::combine`], for handwritten rules that do not set `covered` on their errors.
    /// Each alpha or beta declarative error is paired with the handwritten error of the same type
    /// and field path. If there are several, the error with the same detail is preferred.
    #[must_use]
    pub fn combine_by_field(
        &self,
        handwritten: ErrorList,
        declarative: impl FnOnce() -> ErrorList,
    ) -> ErrorList {
        let declarative = self.run_catching_panics(declarative);
        let mut handwritten: Vec<Error> = handwritten.without_repetitions().into_iter().collect();

        let mut by_field: BTreeMap<(ErrorType, String), Vec<usize>> = BTreeMap::new();
        for (index, error) in handwritten.iter_mut().enumerate() {
            error.covered = false;
            by_field.entry((error.error_type, error.field.clone())).or_default().push(index);
        }

        for declared in declarative.iter().filter(|error| error.level != Level::Standard) {
            let Some(found) = by_field.get(&(declared.error_type, declared.field.clone())) else {
                continue;
            };
            let same = found.iter().find(|index| handwritten[**index].detail == declared.detail);
            let matched = &mut handwritten[*same.unwrap_or(&found[0])];
            matched.covered = true;
            matched.origin = declared.origin;
        }

        // Compare only the handwritten errors that were paired above. The comparison removes
        // duplicates, so an earlier unpaired error with the same type and field could otherwise
        // hide a paired error.
        self.merge(handwritten.into_iter().collect(), declarative, |error| error.covered)
    }

    fn is_enforced(&self, error: &Error) -> bool {
        error.error_type == ErrorType::Internal
            || match error.level {
                Level::Standard => true,
                Level::Beta => self.enforce_beta,
                Level::Alpha => false,
            }
    }

    fn run_catching_panics(&self, declarative: impl FnOnce() -> ErrorList) -> ErrorList {
        // Unwind safety: a panic drops the closure's partial results, so no caller sees them.
        catch_unwind(AssertUnwindSafe(declarative)).unwrap_or_else(|panic| {
            let value = panic_message(&*panic);
            self.observer.panic(&self.identifier.to_string(), value);
            let detail = format!("panic during declarative validation: {value}");
            [Error::internal(&PathRef::nil(), detail)].into_iter().collect()
        })
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("unknown panic")
}

#[cfg(test)]
mod tests;
