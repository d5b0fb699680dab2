//! Finds the users who are better or worse off under the new configuration.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{Intent, Range, is_uncertain};
use crate::simulate::Outcomes;
use crate::simulate::summary::{ComparedRuns, group_classes_by};
use crate::simulate::tally::RunResults;

/// The p99 wait counts as changed only if it differs by more than `WAIT_SECONDS_MIN`, and also by
/// more than a factor of `WAIT_FACTOR_MIN`.
const WAIT_SECONDS_MIN: f64 = 0.05;
const WAIT_FACTOR_MIN: f64 = 1.5;
/// The rate of 429s counts as changed only if it differs by more than this factor.
const REJECTED_FACTOR_MIN: f64 = 1.1;

/// What the new configuration does to one user's requests in one flow.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Change {
    /// Whether the user gains or loses.
    pub verdict: Verdict,
    /// The user.
    pub user: String,
    /// The flow's name under the new configuration: `schema/distinguisher`, or only the FlowSchema
    /// if there is no distinguisher.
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
    /// The highest number of requests in any run of the range. Retries can raise it above
    /// `new.requests`.
    #[serde(skip)]
    pub(super) most_requests: u64,
    /// Whether the level seems to be a jail, made to limit this user. The verdict can still be
    /// `Gains`.
    #[serde(skip)]
    pub(crate) is_in_jail: bool,
    #[serde(skip)]
    has_wide_range: bool,
}

impl Change {
    /// Whether a trusted report may show the row's prediction. A report about a jail can be trusted
    /// even if the jailed user's range of 429s is wide, because only the other users' range counts.
    pub(super) fn is_certain(&self) -> bool {
        !(self.is_in_jail && self.has_wide_range)
    }

    /// A jail's queue turns 429s into waiting, which reports must not call a gain.
    pub(super) fn waits_longer_in_jail(&self) -> bool {
        self.is_in_jail && self.new.p99_wait_seconds > self.base.p99_wait_seconds
    }
}

#[derive(Default)]
pub(super) struct UserComparison {
    pub(super) changes: Vec<Change>,
    /// The classes outside a jail, if there is a jail from which other users gain.
    pub(super) outside_jail: Option<Vec<usize>>,
}

/// How the new configuration affects a user. It is judged by the rate of 429s, or by the p99 wait
/// if that rate hardly changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// The user is worse off.
    Loses,
    /// The user is better off.
    Gains,
    /// The user is worse off, but this seems to be intended. Either the configuration is a jail
    /// that was suggested for this user, or the user was moved to a new priority level that looks
    /// like one: the level has a borrowing limit and no other users, or it has fewer seats than the
    /// old level and other users benefit.
    Jailed,
}

/// Compares each user's outcomes under the two configurations. `alternatives` are the runs under
/// less likely assumptions, which give the range of 429s.
pub(super) fn compare_users(
    runs: &ComparedRuns<'_>,
    alternatives: &[RunResults],
    intent: Intent<'_>,
) -> UserComparison {
    let Some((plan, run)) = &runs.new else { return UserComparison::default() };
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
        Some((compare_outcomes(&row.base, &row.new?), row, *user, classes))
    });
    let judged: Vec<_> = judged.collect();
    let others_gain = judged
        .iter()
        .any(|(verdict, row, ..)| *verdict == Some(Verdict::Gains) && row.level == row.base_level);

    let mut changes = Vec::new();
    let mut outside_jail = Vec::new();
    for (verdict, row, user, classes) in judged {
        let [was, is] = [runs.base.0, plan].map(|it| it.routes[classes[0]].placed.allotment.limits);
        let is_custom =
            plan.configuration.objects.levels.get(&row.level).is_some_and(|it| !it.is_built_in);
        let is_capped =
            users[row.level.as_str()].len() == 1 && is.max < plan.configuration.server.seats;
        let pays_for_others =
            others_gain && is.nominal < was.nominal && verdict == Some(Verdict::Loses);
        let is_in_jail = is_custom
            && match intent {
                Intent::Jail(..) => intent.covers(&plan.classes[classes[0]]),
                Intent::Protect(_) => false,
                Intent::Unknown => {
                    !old_levels.contains(row.level.as_str()) && (is_capped || pays_for_others)
                }
            };
        if !is_in_jail {
            outside_jail.extend_from_slice(classes);
        }

        let Some((verdict, new)) = verdict.zip(row.new) else { continue };
        let requests = alternatives.iter().map(|run| run.requests_among(classes));
        let has_range = !alternatives.is_empty();
        changes.push(Change {
            verdict: if is_in_jail && verdict == Verdict::Loses {
                Verdict::Jailed
            } else {
                verdict
            },
            user: user.to_owned(),
            flow: row.name(),
            level: row.level,
            base: row.base,
            new,
            range: has_range.then(|| Range::of(classes, run, alternatives)),
            most_requests: requests.fold(new.requests, u64::max),
            is_in_jail,
            has_wide_range: has_range && is_uncertain(classes, run, alternatives),
        });
    }

    changes.sort_by_key(|it| (it.verdict, Reverse(it.base.rejected.abs_diff(it.new.rejected))));
    let has_jail = others_gain && outside_jail.len() < plan.classes.len();
    UserComparison { changes, outside_jail: has_jail.then_some(outside_jail) }
}

fn compare_outcomes(base: &Outcomes, new: &Outcomes) -> Option<Verdict> {
    let rate = |side: &Outcomes| side.rejected as f64 / side.requests.max(1) as f64;
    let compared = |base: f64, new: f64, factor: f64, least: f64| {
        let low = base.min(new);
        let high = base.max(new);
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
