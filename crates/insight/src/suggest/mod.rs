//! Generates a dedicated priority level and FlowSchemas for one user, to throttle ("jail") or to
//! protect that user.

mod draft;
mod place;
mod size;

use std::fmt;

use features::Release;
use serde::Serialize;
use serde_json::Value;

use self::draft::SuggestionDraft;
use crate::Configuration;
use crate::lint::{self, Policy};
use crate::simulate::{self, Forecast, Simulation};
use crate::text::{count_with_noun, write_line};
use crate::trace::Trace;

/// The purpose of giving a user a dedicated priority level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Goal {
    /// Keeps the user from harming others: its level is small and borrows nothing.
    Jail,
    /// Keeps others from harming the user: its level lends nothing and may borrow.
    Protect,
}

/// The suggested manifests and their predicted effect. `Display` prints a description for the user.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Suggestion {
    /// Whether the objects throttle or protect the user.
    pub goal: Goal,
    /// The user's name.
    pub user: String,
    /// The manifests: the level, then the FlowSchemas.
    pub objects: Vec<Value>,
    /// The level's nominal seats on each server.
    pub seats: u64,
    /// Warnings to read before the objects are applied.
    pub notes: Vec<String>,
    /// The objects' effect on the logged traffic; `None` without a log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Forecast>,
}

/// Why there is no suggestion.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The user name is empty or contains `*`.
    #[error("{0:?} is not the name of one user, such as system:serviceaccount:ci:bot")]
    Name(String),
    /// The log has no request from this user. The second field is a similar user name from the log,
    /// if any.
    #[error("the log has no request of {0:?}: {hint}", hint = similar_user_hint(.1.as_deref()))]
    NotInLog(String, Option<String>),
    /// The user is in `system:masters`.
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

/// Suggests a priority level and FlowSchemas for `user`, to be added to `simulation.new`, or to
/// `simulation.base` if that is `None`. With a log, the level's size is chosen by simulation.
///
/// # Errors
///
/// [`Error`]
pub fn suggest(
    goal: Goal,
    user: &str,
    simulation: &Simulation<'_>,
    trace: Option<&Trace>,
) -> Result<Suggestion, Error> {
    if user.trim().is_empty() || user.contains('*') {
        return Err(Error::Name(user.to_owned()));
    }
    let before = simulation.new.unwrap_or(simulation.base);
    let mut notes = Vec::new();
    let draft = place::choose_name_and_precedences(goal, user, before, trace, &mut notes)?;
    let shares = match trace {
        Some(trace) => size::best_shares_by_simulation(&draft, simulation, trace)?,
        None => {
            notes.push(
                "The size is a guess: --audit sizes the level and predicts its effect.".into(),
            );
            size::default_shares(&draft)?
        }
    };
    let new = draft.resulting_configuration(shares)?;
    notes.extend(new_lint_findings(simulation.metrics.release, before, &new)?);
    let simulation = Simulation { new: Some(&new), ..*simulation };
    Ok(Suggestion {
        goal,
        user: user.to_owned(),
        objects: draft.manifests(shares),
        seats: draft.seats(&new),
        notes,
        forecast: trace.map(|trace| Forecast::of_log(&simulation, trace)).transpose()?,
    })
}

/// The lint findings that the suggestion causes, such as an older FlowSchema that is now shadowed.
fn new_lint_findings(
    release: Release,
    before: &Configuration,
    new: &Configuration,
) -> Result<Vec<String>, Error> {
    let findings = |configuration| {
        lint::run::lint_in(release, configuration, before, &Policy::default()).map(|it| it.findings)
    };
    let key = |finding: &lint::Finding| (finding.rule, finding.name.clone());
    let known: std::collections::BTreeSet<_> = findings(before)?.iter().map(key).collect();
    let added = findings(new)?.into_iter().filter(|finding| !known.contains(&key(finding)));
    Ok(added.map(|it| format!("lint will report {}: {}", it.rule.id(), it.message)).collect())
}

impl fmt::Display for Suggestion {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (user, seats) = (&self.user, count_with_noun(self.seats, "seat"));
        let title = match self.goal {
            Goal::Jail => format!("Limits {user} to {seats} on each server."),
            Goal::Protect => format!("Keeps {seats} on each server for {user}."),
        };
        [&title].into_iter().chain(&self.notes).try_for_each(|text| write_line(out, text))?;
        let Some(forecast) = &self.forecast else { return Ok(()) };
        writeln!(out)?;
        forecast.write_summary(out)?;
        let mut remarks = forecast.report.log.iter().flat_map(|log| log.notes_on_input());
        remarks.try_for_each(|remark| write_line(out, &remark))
    }
}
