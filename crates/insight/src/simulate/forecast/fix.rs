//! Searches for a dedicated priority level in which one user gets no 429s, under all assumptions
//! that fit the log.

use std::fmt;
use std::iter::successors;

use api::text::shell_quote;
use serde::Serialize;
use serde_json::json;

use crate::simulate::LogReplayer;
use crate::simulate::plan::RoutingPlan;
use crate::simulate::slowdown::ServiceTimeEstimate;
use crate::simulate::summary::group_classes_by;
use crate::simulate::tally::RunResults;
use crate::text::count_with_noun;
use crate::{Configuration, Objects};

/// The name of the temporary FlowSchema and priority level used in the search. It is not a valid
/// object name, so it cannot collide with an existing object.
const NAME: &str = "%trial-level";
/// Kubernetes' default `queueLengthLimit`.
const QUEUE_LENGTH_MIN: usize = 50;
/// The maximum number of level sizes to try. The shares double with each try.
const CANDIDATE_COUNT: usize = 6;

/// Whether a forecast searches for a level in which the user with the most 429s would get none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FixSearch {
    /// It does, which can take more simulations than the rest of the forecast.
    Run,
    /// It does not. The text of a suggestion is the same, but its JSON lacks `fix`.
    Skip,
}

/// A proposed priority level that is reserved for one user. It has a single queue, and neither
/// lends nor borrows seats.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DedicatedLevel {
    user: String,
    seats: u64,
    shares: u64,
    queue_length: usize,
    /// The command-line arguments that describe the cluster and its log. `command` appends them.
    #[serde(skip)]
    pub(super) input_flags: Vec<String>,
}

impl DedicatedLevel {
    /// Finds a level for the user with the most 429s in any of the runs. The level must not raise
    /// the 429s of the other users.
    pub(super) fn find(
        replayer: &LogReplayer<'_>,
        plan: &RoutingPlan<'_>,
        runs: &[&RunResults],
    ) -> Option<Self> {
        let most_rejected =
            |classes: &[usize]| runs.iter().map(|run| run.outcomes(classes).rejected).max();
        let users = group_classes_by(plan, |class| plan.classes[class].user.name.as_str());
        let (user, classes) = users.iter().max_by_key(|(_, classes)| most_rejected(classes))?;
        if most_rejected(classes)? == 0 {
            return None;
        }
        let of_others =
            runs.iter().map(|run| run.rejected() - run.outcomes(classes).rejected).max()?;
        let holds = |run: &RunResults| {
            !run.exceeded_request_limit()
                && run.outcomes(classes).rejected == 0
                && run.rejected() <= of_others
        };

        let in_flight = replayer.habits.max_concurrent_calls(&classes.iter().copied().collect());
        let queue_length = in_flight.max(QUEUE_LENGTH_MIN);
        // Start from the seats that the user can use now, because a smaller level would reduce its
        // throughput.
        let worst_class = classes.iter().max_by_key(|class| most_rejected(&[**class]))?;
        let present = plan.routes[*worst_class].placed.allotment.limits.nominal;
        candidate_shares(plan.configuration, present.min(in_flight as u64)).find_map(|shares| {
            let configuration =
                with_dedicated_level(plan.configuration, user, shares, queue_length).ok()?;
            let seats = configuration.seating.levels().get(NAME)?.limits.nominal;
            let trial = plan.under(&configuration);
            let likely = replayer.run(&trial, ServiceTimeEstimate::LIKELY);
            let always_holds = holds(&likely)
                && replayer.run_extreme_service_times(&trial).all(|run| holds(&run))
                && replayer
                    .run_alternative_assumptions(&trial, &likely)
                    .all(|(_, run)| holds(&run));
            always_holds.then(|| Self {
                user: (*user).to_owned(),
                seats,
                shares,
                queue_length,
                input_flags: Vec::new(),
            })
        })
    }

    /// The command that writes this level, with the FlowSchemas that send the user there.
    pub(crate) fn command(&self) -> String {
        let Self { user, shares, queue_length, .. } = self;
        let inputs: String =
            self.input_flags.iter().map(|word| format!(" {}", shell_quote(word))).collect();
        format!(
            "apiserver apf suggest --jail {} --shares {shares} --queue-length {queue_length}{inputs}",
            shell_quote(user)
        )
    }
}

/// Returns the values of `nominalConcurrencyShares` to try. They start at about `seats` seats and
/// double, up to a third of the server.
fn candidate_shares(configuration: &Configuration, seats: u64) -> impl Iterator<Item = u64> {
    let sum =
        apf::config::share_sum(configuration.seating.levels().values().map(|level| &level.spec));
    let first = (seats * sum / configuration.server.seats.max(1)).max(1);
    successors(Some(first), |shares| Some(2 * shares))
        .take(CANDIDATE_COUNT)
        .take_while(move |shares| 2 * shares <= sum)
}

fn with_dedicated_level(
    before: &Configuration,
    user: &str,
    shares: u64,
    queue_length: usize,
) -> serde_json::Result<Configuration> {
    let queuing = json!({ "queues": 1, "handSize": 1, "queueLengthLimit": queue_length });
    let level = json!({ "metadata": { "name": NAME }, "spec": { "type": "Limited", "limited": {
        "nominalConcurrencyShares": shares, "lendablePercent": 0, "borrowingLimitPercent": 0,
        "limitResponse": { "type": "Queue", "queuing": queuing },
    } } });

    let all = ["*"];
    let schema = json!({ "metadata": { "name": NAME }, "spec": {
        "matchingPrecedence": 2,
        "priorityLevelConfiguration": { "name": NAME },
        "rules": [{
            "subjects": [{ "kind": "User", "user": { "name": user } }],
            "resourceRules": [{
                "verbs": all, "apiGroups": all, "resources": all,
                "namespaces": all, "clusterScope": true,
            }],
            "nonResourceRules": [{ "verbs": all, "nonResourceURLs": all }],
        }],
    } });

    let mut objects = Objects::default();
    objects.add_level(serde_json::from_value(level)?, None);
    objects.add_schema(serde_json::from_value(schema)?, None);
    Ok(Configuration::new(before.objects.with(&objects), before.server))
}

impl fmt::Display for DedicatedLevel {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "In every reading of the log, {} gets no 429 in a level of its own with {} ({}) and \
             a queue of {}. This command writes it:",
            self.user,
            count_with_noun(self.seats, "seat"),
            count_with_noun(self.shares, "share"),
            self.queue_length
        )
    }
}
