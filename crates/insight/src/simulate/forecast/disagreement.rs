//! Explains a wide range of predicted 429s, by naming the uncertain assumption that causes it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::simulate::Doubt;
use crate::simulate::caveats::REJECTION_TOLERANCE;
use crate::simulate::habits::{ClientAssumptions, InferredClients};
use crate::simulate::plan::RoutingPlan;
use crate::simulate::tally::RunResults;
use crate::text::join_first_names;

/// Whether two counts of 429s differ by enough to be worth reporting.
fn differ_significantly(least: u64, most: u64) -> bool {
    most.saturating_sub(least) > REJECTION_TOLERANCE.max(most / 5)
}

/// Adds to `cause` why the range of the 429s of `classes` is wide, and what would narrow it.
/// `readings` are the runs under each set of assumptions about clients. `extremes` must be the run
/// with the longest service times, then the run with the shortest.
pub(super) fn explain(
    cause: String,
    habits: &InferredClients,
    plan: &RoutingPlan<'_>,
    classes: &[usize],
    readings: &[(ClientAssumptions, &RunResults)],
    extremes: &[RunResults],
) -> Doubt {
    let clients = explain_client_uncertainty(habits, plan, classes, readings);
    let depends_on_speed = matches!(extremes, [long, short]
        if differ_significantly(short.rejected_among(classes), long.rejected_among(classes)));
    let speed = depends_on_speed.then(|| {
        "The log does not show well enough how long requests would take: there are fewer 429s with \
         the shortest service times that fit it, and more with the longest."
            .to_owned()
    });

    let alternative = match clients {
        Some(_) => "describe the clients in a file for `apf simulate --workload`",
        None => "use a longer log that has both quiet and busy periods",
    };
    let advice =
        format!("Try it on the cluster and check with `apf top --after`, or {alternative}.");
    Doubt { cause, details: clients.into_iter().chain(speed).collect(), advice }
}

/// Returns a sentence about how the number of 429s depends on the assumptions about clients, or
/// `None` if the effect is small. `runs` must start with the run under the default assumptions, and
/// be sorted by the number of changed assumptions.
fn explain_client_uncertainty(
    habits: &InferredClients,
    plan: &RoutingPlan<'_>,
    classes: &[usize],
    runs: &[(ClientAssumptions, &RunResults)],
) -> Option<String> {
    let counts = || runs.iter().map(|(_, run)| run.rejected_among(classes));
    let least = counts().min()?;
    let most = counts().max()?;
    if !differ_significantly(least, most) {
        return None;
    }
    // Pick one run from each end of the range of 429s. Prefer the pair whose assumptions differ
    // least, because the message has to list the differences.
    let near = |end: u64| {
        runs.iter().filter(move |(_, run)| {
            run.rejected_among(classes).abs_diff(end) <= end.min(most - least) / 10
        })
    };
    let pairs = near(least).flat_map(|low| near(most).map(move |high| (*low, *high)));
    let ((low_assumptions, low), (high_assumptions, high)) =
        pairs.min_by_key(|(low, high)| low.0.count_differences(high.0))?;

    let clients =
        habits.behaviour_differences([low_assumptions, high_assumptions]).map(|contrast| {
            let classes = Vec::from_iter(contrast.classes.iter().copied());
            let [low, high] = [low, high].map(|run| run.outcomes(&classes));
            let effect =
                (low.rejected.abs_diff(high.rejected), low.requests.abs_diff(high.requests));
            (effect, plan.classes[classes[0]].user.name.as_str(), contrast.phrases)
        });
    let mut clients: Vec<_> = clients.collect();
    clients.sort_by_key(|(effect, ..)| Reverse(*effect));
    let (greatest, user, [if_low, if_high]) = clients.first()?;
    let others =
        clients.iter().filter(|(effect, other, _)| other != user && 2 * effect.0 > greatest.0);
    let others: BTreeSet<_> = others.map(|(_, other, _)| *other).collect();

    let mut text = format!("There are fewer 429s if {user} {if_low}, and more if it {if_high}.");
    if !others.is_empty() {
        text += &format!(
            " The log is also unclear about {}.",
            join_first_names(&Vec::from_iter(others))
        );
    }
    Some(text)
}
