//! Finds the requests that a change is meant to help: those outside a jail, or those of a protected
//! user. The prediction then counts the 429s of these requests, and not the total.

use super::Range;
use crate::simulate::summary::ComparedRuns;
use crate::simulate::tally::RunResults;
use crate::trace::RequestClass;
use crate::{Subject, VerbSet};

/// What the new configuration is meant to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intent<'a> {
    /// The user wrote the configuration, so a jail has to be recognised by its effect.
    Unknown,
    /// It throttles this user's requests, or only some of them.
    Jail(&'a Subject, Option<VerbSet>),
    /// It shields this user from the others.
    Protect(&'a Subject),
}

impl Intent<'_> {
    /// Whether these requests are meant to be throttled or shielded.
    pub(crate) fn covers(self, class: &RequestClass) -> bool {
        match self {
            Self::Unknown => false,
            Self::Jail(subject, only) => {
                subject.includes(&class.user)
                    && only.is_none_or(|only| only.contains(&class.shape.verb))
            }
            Self::Protect(subject) => subject.includes(&class.user),
        }
    }
}

/// The 429s of the requests that the new configuration is meant to help.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Focus {
    /// Whom the change protects. `None` if the change throttles someone instead; the focus
    /// is then on all other requests.
    pub(super) protected: Option<Subject>,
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
        let (covered, others): (Vec<_>, Vec<_>) =
            (0..plan.classes.len()).partition(|class| intent.covers(&plan.classes[*class]));
        let (protected, classes) = match intent {
            Intent::Unknown => (None, outside_jail?),
            Intent::Jail(..) => (None, others),
            Intent::Protect(subject) => (Some(subject.clone()), covered),
        };

        Some(Self {
            protected,
            base: runs.base.1.rejected_among(&classes),
            new: run.rejected_among(&classes),
            range: (!alternatives.is_empty()).then(|| Range::of(&classes, run, alternatives)),
            classes,
        })
    }
}
