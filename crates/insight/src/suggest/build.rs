//! Puts a suggestion together: its place among the FlowSchemas, its size, its notes and its effect.

use features::Release;

use super::{Error, Goal, Suggestion, place, size};
use crate::flow_rules::is_known_user_name;
use crate::lint::{self, Policy};
use crate::simulate::{Forecast, LogReplayer, RoutingPlan, Simulation};
use crate::text::count_with_noun;
use crate::trace::Trace;
use crate::{Configuration, Subject, VerbSet};

/// The simulation starts from an idle server, so it does not see that the user's old level still
/// has the seats that the new level would borrow.
const BORROWED_SEATS_STAY: &str = "The user's old level keeps the seats that it has borrowed for \
    some minutes. Until then the new level may be unable to borrow, and the user can still get 429s.";

const WATCHES_WAIT_TOO: &str = "New watches wait in the jail too, because a client may stream its \
    lists. Open watches continue.";

/// The parts of a suggestion that the user chose.
#[derive(Debug, Clone, Copy, Default)]
pub struct Choices {
    /// Narrows a jail to these requests. It is not meant for [`Goal::Protect`].
    pub only: Option<VerbSet>,
    /// `nominalConcurrencyShares`
    pub shares: Option<u32>,
    /// `queueLengthLimit`
    pub queue_length: Option<u32>,
}

/// Suggests a priority level and FlowSchemas for `subject`, to be added to `simulation.new`, or to
/// `simulation.base` if that is `None`. With a log, shares that are not given are chosen by
/// simulation.
///
/// # Errors
///
/// [`Error`]
pub fn suggest(
    goal: Goal,
    subject: &Subject,
    given: Choices,
    simulation: &Simulation<'_>,
    trace: Option<&Trace>,
) -> Result<Suggestion, Error> {
    let name = subject.name();
    if name.trim().is_empty() || name.contains('*') {
        return Err(Error::Name(name.to_owned()));
    }
    if subject.is_group() && is_known_user_name(name) {
        return Err(Error::NotAGroup(name.to_owned()));
    }

    let before = simulation.new.unwrap_or(simulation.base);
    let mut notes = Vec::new();
    if goal == Goal::Protect {
        notes.push(BORROWED_SEATS_STAY.to_owned());
    }
    if given.only == Some(VerbSet::Lists) {
        notes.push(WATCHES_WAIT_TOO.to_owned());
    }

    let mut draft =
        place::choose_name_and_precedences(goal, subject, given.only, before, trace, &mut notes)?;
    draft.queue_length = given.queue_length;

    let replay = trace.map(|trace| {
        let base = RoutingPlan::new(simulation.base, simulation.metrics, &trace.classes);
        LogReplayer::new(trace, &base, simulation.seed).map(|replayer| (base, replayer))
    });
    let replay = replay.transpose()?;
    let shares = match (given.shares, &replay) {
        (Some(shares), _) => shares,
        (None, Some((base, replayer))) => size::best_shares_by_simulation(&draft, base, replayer)?,
        (None, None) => {
            notes.push(
                "The size is a guess: --audit sizes the level and predicts its effect.".into(),
            );
            size::default_shares(&draft)?
        }
    };
    let new = draft.resulting_configuration(shares)?;
    if let Some(level) = draft.lease_level() {
        let seats = count_with_noun(new.seating.levels()[&level].limits.nominal, "seat");
        notes.push(format!(
            "Its Lease requests get {seats} more, in level {level}, so that a leader can keep its Lease."
        ));
    }
    notes.extend(new_lint_findings(simulation.metrics.features.release(), before, &new)?);

    let simulation = Simulation { new: Some(&new), ..*simulation };
    let forecast = replay
        .map(|(base, replayer)| Forecast::of_replay(&simulation, &base, replayer, draft.intent()));
    let warning = (goal == Goal::Jail && subject.is_part_of_kubernetes()).then(|| {
        format!(
            "the cluster depends on {subject}. A jail can stall its controllers, nodes, DNS or \
             network. Raise the shares of its level instead, or use --protect for those who suffer."
        )
    });
    Ok(Suggestion {
        goal,
        subject: subject.clone(),
        only: given.only,
        objects: draft.manifests(shares),
        seats: draft.seats(&new),
        warning,
        notes,
        forecast: forecast.transpose()?,
    })
}

/// The lint findings that the suggestion causes, such as an older FlowSchema that is now shadowed.
fn new_lint_findings(
    release: Release,
    before: &Configuration,
    new: &Configuration,
) -> Result<Vec<String>, Error> {
    let findings = |configuration| {
        lint::lint(release, configuration, before, &Policy::default()).map(|it| it.findings)
    };
    let key = |finding: &lint::Finding| (finding.rule, finding.name.clone());
    let known: std::collections::BTreeSet<_> = findings(before)?.iter().map(key).collect();
    let added = findings(new)?.into_iter().filter(|finding| !known.contains(&key(finding)));
    Ok(added.map(|it| format!("lint will report {}: {}", it.rule.id(), it.message)).collect())
}
