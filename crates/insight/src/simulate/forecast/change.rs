//! Finds the users who are better or worse off under the new configuration.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::Range;
use crate::simulate::Outcomes;
use crate::simulate::summary::{ComparedRuns, group_classes_by};
use crate::simulate::tally::RunResults;

/// The p99 wait counts as changed only if it differs by more than `WAIT_SECONDS_MIN`, and also by
/// more than a factor of `WAIT_FACTOR_MIN`.
const WAIT_SECONDS_MIN: f64 = 0.05;
const WAIT_FACTOR_MIN: f64 = 1.5;
/// The rate of 429s counts as changed only if it differs by this factor.
const REJECTED_FACTOR_MIN: f64 = 1.1;

/// What the new configuration does to one user's requests in one flow.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Change {
    /// Whether the user gains or loses.
    pub verdict: Verdict,
    /// The user.
    pub user: String,
    /// The flow's name under the new configuration, in the form `schema/distinguisher`.
    pub flow: String,
    /// The flow's level under the new configuration.
    pub level: String,
    /// The outcomes under the base configuration.
    pub base: Outcomes,
    /// The outcomes under the new configuration.
    pub new: Outcomes,
    /// The range of 429s under the new configuration; `None` for a workload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub range: Option<Range>,
}

/// How the new configuration affects a user. It is judged by the rate of 429s, or by the p99 wait
/// if that rate hardly changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Verdict {
    /// The user is worse off.
    Loses,
    /// The user is better off.
    Gains,
    /// The user is worse off, but this seems to be intended. The user was moved to a new priority
    /// level, and either that level has a borrowing limit and no other users, or it has fewer seats
    /// than the old level and other users benefit.
    Jailed,
}

/// Compares each user's outcomes under the two configurations. `alternatives` are the runs under
/// less likely assumptions, which give the range of 429s.
pub(super) fn changes_by_user(runs: &ComparedRuns<'_>, alternatives: &[RunResults]) -> Vec<Change> {
    let Some((plan, run)) = &runs.new else { return Vec::new() };
    let flows = group_classes_by(plan, |class| {
        (runs.flow_key(class), plan.classes[class].user.name.as_str())
    });
    let mut users = BTreeMap::<&str, BTreeSet<&str>>::new();
    for ([_, _, level, _], user) in flows.keys() {
        users.entry(level).or_default().insert(user);
    }
    let old_levels: BTreeSet<&str> = flows.keys().map(|([.., was], _)| *was).collect();
    let judged = flows.iter().filter_map(|((key, user), classes)| {
        let row = runs.flow_row(*key, classes, None);
        Some((compare_outcomes(&row.base, &row.new?)?, row, user, classes))
    });
    let judged: Vec<_> = judged.collect();
    let others_gain = judged
        .iter()
        .any(|(verdict, row, ..)| *verdict == Verdict::Gains && row.level == row.base_level);
    let changes = judged.into_iter().filter_map(|(verdict, row, user, classes)| {
        let (base, new) = (row.base, row.new?);
        let [was, is] = [runs.base.0, plan].map(|it| it.routes[classes[0]].placed.allotment.limits);
        let is_capped =
            users[row.level.as_str()].len() == 1 && is.max < plan.configuration.server.seats;
        let is_jail = !old_levels.contains(row.level.as_str())
            && plan.configuration.objects.levels.get(&row.level).is_some_and(|it| !it.is_built_in)
            && (is_capped || (others_gain && is.nominal < was.nominal));
        let pays = verdict == Verdict::Loses || new.p99_wait_seconds > base.p99_wait_seconds;
        let verdict = if is_jail && pays { Verdict::Jailed } else { verdict };
        let counts = alternatives.iter().chain([run]).map(|run| run.outcomes(classes).rejected);
        let range = (!alternatives.is_empty()).then(|| Range::of(counts));
        Some(Change {
            verdict,
            user: (*user).to_owned(),
            flow: row.name(),
            level: row.level,
            base,
            new,
            range,
        })
    });
    let mut changes: Vec<_> = changes.collect();
    changes.sort_by_key(|it| (it.verdict, Reverse(it.base.rejected.abs_diff(it.new.rejected))));
    changes
}

fn compare_outcomes(base: &Outcomes, new: &Outcomes) -> Option<Verdict> {
    let rate = |side: &Outcomes| side.rejected as f64 / side.requests.max(1) as f64;
    let compared = |base: f64, new: f64, factor: f64, least: f64| {
        let (low, high) = (base.min(new), base.max(new));
        (high > low * factor && high - low > least).then_some(if new < base {
            Verdict::Gains
        } else {
            Verdict::Loses
        })
    };
    compared(rate(base), rate(new), REJECTED_FACTOR_MIN, 0.0).or_else(|| {
        compared(base.p99_wait_seconds, new.p99_wait_seconds, WAIT_FACTOR_MIN, WAIT_SECONDS_MIN)
    })
}
