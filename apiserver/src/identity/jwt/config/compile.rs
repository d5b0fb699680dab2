//! The expressions of a configuration, each of which is compiled once.

use std::cell::RefCell;
use std::collections::BTreeMap;

use expressions::authentication::{Expression, Subject, Wanted};
use features::Release;

/// A cache of compilation results, by expression.
#[derive(Debug)]
pub(super) struct Expressions {
    release: Release,
    known: RefCell<BTreeMap<(Subject, Wanted, String), Compiled>>,
}

/// A compiled expression, or its compilation error.
pub(super) type Compiled = Result<Expression, String>;

impl Expressions {
    pub(super) fn new(release: Release) -> Self {
        Self { release, known: RefCell::default() }
    }

    /// Compiles a validation rule on the claims or the user.
    pub(super) fn condition(&self, text: &str, subject: Subject) -> Compiled {
        self.get(text, subject, Wanted::Condition)
    }

    /// Compiles a claim mapping, which evaluates to strings.
    pub(super) fn mapping(&self, text: &str) -> Compiled {
        self.get(text, Subject::Claims, Wanted::Texts)
    }

    fn get(&self, text: &str, subject: Subject, wanted: Wanted) -> Compiled {
        let mut known = self.known.borrow_mut();
        let compile = || Expression::compile_as(text, subject, wanted, self.release);
        known.entry((subject, wanted, text.to_owned())).or_insert_with(compile).clone()
    }
}
