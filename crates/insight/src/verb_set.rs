//! The kinds of requests to which a jail can be narrowed.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

/// The verbs that a narrow jail takes. `Display` names such requests in a sentence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum VerbSet {
    /// `list`, and also `watch`, which is the verb of a streaming list.
    Lists,
    /// The verbs that change objects.
    Writes,
}

/// A text is not the name of a [`VerbSet`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("use lists or writes")]
pub struct UnknownVerbSet;

impl VerbSet {
    pub(crate) const ALL: [Self; 2] = [Self::Lists, Self::Writes];

    pub(crate) fn verbs(self) -> &'static [&'static str] {
        match self {
            Self::Lists => &["list", "watch"],
            Self::Writes => &["create", "update", "patch", "delete", "deletecollection"],
        }
    }

    pub(crate) fn contains(self, verb: &str) -> bool {
        self.verbs().contains(&verb)
    }

    /// The value of `--only`.
    pub(crate) fn keyword(self) -> &'static str {
        match self {
            Self::Lists => "lists",
            Self::Writes => "writes",
        }
    }
}

impl FromStr for VerbSet {
    type Err = UnknownVerbSet;

    fn from_str(text: &str) -> Result<Self, UnknownVerbSet> {
        Self::ALL.into_iter().find(|set| set.keyword() == text).ok_or(UnknownVerbSet)
    }
}

impl fmt::Display for VerbSet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Lists => "lists and watches",
            Self::Writes => "writes",
        })
    }
}
