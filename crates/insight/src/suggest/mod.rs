//! Generates a dedicated priority level and FlowSchemas for a user or a group, to throttle
//! ("jail") or to protect it.

pub(crate) mod build;
mod draft;
mod place;
mod size;

use std::fmt;

use serde::Serialize;
use serde_json::Value;

use self::draft::SuggestionDraft;
use crate::simulate::{self, Forecast};
use crate::text::{count_with_noun, write_line, write_paragraph};
use crate::{Subject, VerbSet, lint};

pub use self::build::{Choices, suggest};

/// The first word in the names of a jail's objects.
pub(crate) const JAIL_PREFIX: &str = "jail";

/// The purpose of giving a user or a group a dedicated priority level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Goal {
    /// Keeps the user from harming others: its level is small and borrows nothing.
    Jail,
    /// Keeps others from harming the user: its level lends nothing and may borrow.
    Protect,
}

/// The suggested manifests and their predicted effect. `Display` prints a description for the user.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Suggestion {
    /// Whether the objects throttle or protect the user.
    pub goal: Goal,
    /// Whom the objects are for; `user` or `group` in JSON.
    #[serde(flatten)]
    pub subject: Subject,
    /// The requests to which a jail is narrowed; `None` if the objects take all requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<VerbSet>,
    /// The manifests: the level, any level for Leases, and then the FlowSchemas.
    pub objects: Vec<Value>,
    /// The level's nominal seats on each server.
    pub seats: u64,
    /// Set if the objects would harm the cluster itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// Remarks to read before the objects are applied.
    pub notes: Vec<String>,
    /// The objects' effect on the logged traffic; `None` without a log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Forecast>,
}

/// Why there is no suggestion.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The name is blank or contains `*`.
    #[error("{0:?} is not the name of one user or group, such as system:serviceaccount:ci:bot")]
    Name(String),
    /// The name of a user was given as a group.
    #[error("{0:?} is a user, not a group")]
    NotAGroup(String),
    /// The log has no request from a member of this group.
    #[error("the log has no request of a member of group {0:?}")]
    GroupNotInLog(String),
    /// The log has no request from this user. The second field is a similar user name from the log,
    /// if any.
    #[error("the log has no request of {0:?}: {hint}", hint = similar_user_hint(.1.as_deref()))]
    NotInLog(String, Option<String>),
    /// The user, or each member of the group, is in `system:masters`.
    #[error("{0:?} is in system:masters, which flow control never limits")]
    Exempt(String),
    /// The suggested FlowSchemas need a lower `matchingPrecedence` than the named FlowSchema, but
    /// not enough unused values are left below it.
    #[error(
        "no precedence is free before FlowSchema {0:?}, which matches the user: raise its matchingPrecedence"
    )]
    NoPrecedence(String),
    /// The generated manifests cannot be deserialized into the API types.
    #[error(transparent)]
    Manifest(#[from] serde_json::Error),
    /// The log cannot be simulated.
    #[error(transparent)]
    Simulation(#[from] simulate::Error),
    /// The configuration cannot be linted.
    #[error(transparent)]
    Lint(#[from] lint::TooLarge),
}

fn similar_user_hint(similar: Option<&str>) -> String {
    similar.map_or("`apiserver apf top` lists its users".to_owned(), |it| {
        format!("did you mean {it:?}?")
    })
}

impl fmt::Display for Suggestion {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(warning) = &self.warning {
            write_line(out, &format!("WARNING: {warning}"))?;
        }

        let subject = &self.subject;
        let seats = count_with_noun(self.seats, "seat");
        let title = match (self.goal, self.only) {
            (Goal::Jail, None) => format!("Limits {subject} to {seats} on each server."),
            (Goal::Jail, Some(only)) => {
                format!("Limits the {only} of {subject} to {seats} on each server.")
            }
            (Goal::Protect, _) => format!("Keeps {seats} on each server for {subject}."),
        };
        let Some(forecast) = &self.forecast else {
            return [&title].into_iter().chain(&self.notes).try_for_each(|it| write_line(out, it));
        };

        write_paragraph(out, &forecast.answer_after(title))?;
        write_paragraph(out, &self.notes)?;
        forecast.write_summary(out)?;
        let mut remarks = forecast.report.log.iter().flat_map(|log| log.notes_on_input());
        remarks.try_for_each(|remark| write_line(out, &remark))
    }
}
