//! A reason why a report cannot be trusted, and what the user can do about it.

use std::fmt;

/// `Display` gives all parts in one line, as `Report::distrust` has them.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Doubt {
    /// The reason for the doubt. It starts in lower case, because it follows a label.
    pub(crate) cause: String,
    /// Further sentences about the cause.
    pub(crate) details: Vec<String>,
    /// What to try or record next. May be empty.
    pub(crate) advice: String,
}

impl Doubt {
    pub(crate) fn new(cause: String, advice: &str) -> Self {
        Self { cause, details: Vec::new(), advice: advice.to_owned() }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.cause)?;
        let rest = self.details.iter().chain([&self.advice]);
        rest.filter(|text| !text.is_empty()).try_for_each(|text| write!(out, " {text}"))
    }
}
