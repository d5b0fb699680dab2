//! Compiles and caches the CEL expressions of an authentication configuration.

use std::cell::RefCell;
use std::collections::BTreeMap;

use expressions::authentication::{Expression, Subject, Wanted};
use features::Release;

/// A cache of compilation results, by expression.
#[derive(Debug)]
pub(super) struct ExpressionCache {
    release: Release,
    known: RefCell<BTreeMap<(Subject, Wanted, String), CompileResult>>,
}

/// A compiled expression, or its compilation error.
pub(super) type CompileResult = Result<Expression, String>;

impl ExpressionCache {
    pub(super) fn new(release: Release) -> Self {
        Self { release, known: RefCell::default() }
    }

    /// Compiles a validation rule on the claims or the user.
    pub(super) fn condition(&self, text: &str, subject: Subject) -> CompileResult {
        self.get(text, subject, Wanted::Condition)
    }

    /// Compiles a claim mapping, which evaluates to strings.
    pub(super) fn mapping(&self, text: &str) -> CompileResult {
        self.get(text, Subject::Claims, Wanted::Texts)
    }

    fn get(&self, text: &str, subject: Subject, wanted: Wanted) -> CompileResult {
        let mut known = self.known.borrow_mut();
        let compile = || Expression::compile(text, subject, wanted, self.release);
        known.entry((subject, wanted, text.to_owned())).or_insert_with(compile).clone()
    }
}
