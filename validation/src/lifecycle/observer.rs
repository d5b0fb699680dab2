//! The observer of mismatches between handwritten and declarative validation.

use std::fmt;

/// Counts and logs bugs in the validation rules: mismatches, panics and duplicate errors.
pub trait Observer: Send + Sync {
    /// Called once for each mismatch between handwritten and declarative errors. Counted in
    /// `apiserver_validation_declarative_validation_mismatch_total` and, by identifier, in
    /// `apiserver_validation_declarative_validation_parity_discrepancies_total`; the message is
    /// logged as an error.
    fn mismatch(&self, identifier: &str, message: &str);

    /// Declarative validation panicked with the message `value`. Counted in
    /// `apiserver_validation_declarative_validation_panic_total` and, by identifier, in
    /// `apiserver_validation_declarative_validation_panics_total`.
    fn panic(&self, identifier: &str, value: &str);

    /// Called once for each repeated error message in a failed update of a FlowSchema or
    /// PriorityLevelConfiguration. Counted in
    /// `apiserver_validation_duplicate_validation_error_total`, and logged as `Found duplicate
    /// validation error` with the keys `kind` and `error`.
    fn duplicate(&self, kind: &str, error: &str);
}

/// An [`Observer`] that ignores everything.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Silent;

impl Observer for Silent {
    fn mismatch(&self, _identifier: &str, _message: &str) {}

    fn panic(&self, _identifier: &str, _value: &str) {}

    fn duplicate(&self, _kind: &str, _error: &str) {}
}

/// The metric label for a request, such as `flowschema_status_update` (kube-apiserver's
/// `metricIdentifier`). It is formatted only when a metric is incremented.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identifier<'a> {
    /// The kind; empty if it is not known.
    pub kind: &'a str,
    /// The subresource; empty for the object itself.
    pub subresource: &'a str,
    /// Whether it is an update.
    pub is_update: bool,
}

impl fmt::Display for Identifier<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            "" => f.write_str("unknown_resource")?,
            kind => f.write_str(&kind.to_lowercase())?,
        }
        if !self.subresource.is_empty() {
            write!(f, "_{}", self.subresource.replace('/', "_"))?;
        }
        f.write_str(if self.is_update { "_update" } else { "_create" })
    }
}
