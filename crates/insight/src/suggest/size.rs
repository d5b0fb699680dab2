//! How many shares the suggested level gets.
//!
//! Each candidate is simulated with the longest service times that fit the log. Candidates are
//! ranked by the 429s and the p99 wait of those who should benefit: the protected user, or all
//! requests outside the jail. The remaining 429s break ties.

use super::{Error, Goal, SuggestionDraft};
use crate::Configuration;
use crate::simulate::{LogReplayer, Outcomes, RoutingPlan};

/// The values of `nominalConcurrencyShares` to try. A throttled user gets no more shares than the
/// level `catch-all` has.
const JAIL_SHARES: [u32; 4] = [1, 2, 3, 5];
const PROTECTED_SHARES: [u32; 5] = [5, 10, 15, 20, 25];
/// The index of the candidate that is chosen if there is no log to simulate.
const DEFAULT_CANDIDATE: usize = 1;
/// A candidate ties with the best candidate if its result is at most `best * TOLERANCE`. When waits
/// are compared, `WAIT_TOLERANCE_SECONDS` is added to that limit.
const TOLERANCE: f64 = 1.1;
const WAIT_TOLERANCE_SECONDS: f64 = 0.05;

/// Returns the values of `nominalConcurrencyShares` to try, each with the resulting configuration.
/// A value is skipped if another level would lose more than 10 % of its seats. If all are skipped,
/// the only candidate is 1.
fn candidate_shares(draft: &SuggestionDraft<'_>) -> Result<Vec<(u32, Configuration)>, Error> {
    let sizes: &[u32] = if draft.goal == Goal::Jail { &JAIL_SHARES } else { &PROTECTED_SHARES };
    let mut candidates = Vec::new();
    for shares in sizes.iter().copied() {
        let applied = draft.resulting_configuration(shares)?;
        let dilutes = draft.before.seating.levels().iter().any(|(name, was)| {
            *name != draft.name
                && applied.seating.levels()[name].limits.nominal * 10 < was.limits.nominal * 9
        });
        if !dilutes {
            candidates.push((shares, applied));
        }
    }
    if candidates.is_empty() {
        candidates.push((1, draft.resulting_configuration(1)?));
    }
    Ok(candidates)
}

pub(super) fn default_shares(draft: &SuggestionDraft<'_>) -> Result<u32, Error> {
    Ok(candidate_shares(draft)?
        .iter()
        .take(DEFAULT_CANDIDATE + 1)
        .next_back()
        .map_or(1, |(shares, _)| *shares))
}

/// Returns the fewest shares that give the best simulated result for the users who should benefit.
/// The other users' 429s break ties.
pub(super) fn best_shares_by_simulation(
    draft: &SuggestionDraft<'_>,
    base: &RoutingPlan<'_>,
    replayer: &LogReplayer<'_>,
) -> Result<u32, Error> {
    let mut tried = Vec::new();
    for (shares, applied) in candidate_shares(draft)? {
        let plan = base.under(&applied);
        let [own, others] = replayer.worst_case_outcomes(&plan, draft.intent());
        tried.push((shares, if draft.goal == Goal::Jail { [others, own] } else { [own, others] }));
    }
    let mut keep_best = |measure: fn(&[Outcomes; 2]) -> f64, slack: f64| {
        let best = tried.iter().map(|(_, sides)| measure(sides)).fold(f64::INFINITY, f64::min);
        tried.retain(|(_, sides)| measure(sides) <= best * TOLERANCE + slack);
    };
    keep_best(|[helped, _]| helped.rejected as f64, 0.0);
    keep_best(|[helped, _]| helped.p99_wait_seconds, WAIT_TOLERANCE_SECONDS);
    keep_best(|[_, rest]| rest.rejected as f64, 0.0);
    Ok(tried.first().map_or(1, |(shares, _)| *shares))
}
