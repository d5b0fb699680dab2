//! Finds the requests that a change is meant to help: those outside a jail, or those of a protected
//! user. The prediction then counts the 429s of these requests, and not the total.

use super::Range;
use crate::simulate::summary::ComparedRuns;
use crate::simulate::tally::RunResults;

/// What the new configuration is meant to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent<'a> {
    /// The user wrote the configuration, so a jail has to be recognised by its effect.
    Unknown,
    Jail(&'a str),
    Protect(&'a str),
}

/// The 429s of the requests that the new configuration is meant to help.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Focus {
    /// The user that the change protects. `None` if the change throttles someone instead; the focus
    /// is then on all other requests.
    pub(super) protected_user: Option<String>,
    pub(super) classes: Vec<usize>,
    pub(crate) base: u64,
    pub(crate) new: u64,
    /// `None` for a workload.
    pub(super) range: Option<Range>,
}

impl Focus {
    /// `outside_jail` has the classes outside a jail that was recognised by its effect.
    pub(super) fn find(
        intent: Intent<'_>,
        outside_jail: Option<Vec<usize>>,
        runs: &ComparedRuns<'_>,
        alternatives: &[RunResults],
    ) -> Option<Self> {
        let (plan, run) = runs.new.as_ref()?;
        let all = 0..plan.classes.len();
        let user_of = |class: &usize| plan.classes[*class].user.name.as_str();
        let (protected_user, classes): (_, Vec<usize>) = match intent {
            Intent::Unknown => (None, outside_jail?),
            Intent::Jail(user) => (None, all.filter(|it| user_of(it) != user).collect()),
            Intent::Protect(user) => {
                (Some(user.to_owned()), all.filter(|it| user_of(it) == user).collect())
            }
        };

        Some(Self {
            protected_user,
            base: runs.base.1.rejected_among(&classes),
            new: run.rejected_among(&classes),
            range: (!alternatives.is_empty()).then(|| Range::of(&classes, run, alternatives)),
            classes,
        })
    }
}
