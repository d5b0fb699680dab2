//! Lint checks for priority levels, and the report's table of their seats.

use std::collections::BTreeSet;

use apf::config::{LevelKind, LimitResponse};
use apf::seating::Allotment;

use super::report::{LEVEL, LintedObject};
use super::{Finding, LevelSeats, Rule};
use crate::Configuration;
use crate::amount::SeatAmounts;
use crate::configuration::{LEADER_ELECTION, NODE_HIGH};
use crate::text::count_with_noun;

const SHARES: &str = "spec.limited.nominalConcurrencyShares";
const LENDABLE: &str = "spec.limited.lendablePercent";

pub(super) fn seats_per_level(
    configuration: &Configuration,
    before: &Configuration,
) -> Vec<LevelSeats> {
    let row = |(name, level): (&String, &Allotment)| LevelSeats {
        name: name.clone(),
        shares: level.spec.nominal_concurrency_shares,
        least: level.limits.min,
        idle: level.current,
        nominal: level.limits.nominal,
        most: level.limits.max,
        nominal_before: before.seating.levels().get(name).map(|level| level.limits.nominal),
    };
    configuration.seating.levels().iter().map(row).collect()
}

/// Checks the user-defined priority levels. `used` names the levels that at least one request can
/// reach.
pub(super) fn check_levels(
    configuration: &Configuration,
    before: &Configuration,
    used: &BTreeSet<&str>,
) -> Vec<Finding> {
    let own = configuration.seating.levels().iter().filter_map(|(name, level)| {
        let entry = configuration.objects.levels.get(name).filter(|entry| !entry.is_built_in)?;
        Some((LintedObject { kind: LEVEL, name, origin: entry.origin.as_ref() }, level))
    });
    let own: Vec<_> = own.collect();
    let each = own.iter().flat_map(|(about, level)| {
        let unused = (!used.contains(about.name)).then(|| unused_level_finding(*about, level));
        [
            check_missing_borrowing_limit(*about, level),
            check_can_fall_to_zero_seats(*about, level),
            check_zero_seat_reject_level(*about, level),
            unused,
        ]
    });
    let diluted = check_built_in_levels_lose_seats(configuration, before, &own);
    let halved =
        [LEADER_ELECTION, NODE_HIGH].map(|name| check_halved(name, configuration, before, &own));
    each.chain([diluted]).chain(halved).flatten().collect()
}

fn check_missing_borrowing_limit(about: LintedObject<'_>, level: &Allotment) -> Option<Finding> {
    let unlimited =
        LevelKind::Limited { borrowing_limit_percent: None, response: LimitResponse::Reject };
    (level.spec.kind == unlimited).then(|| {
        let more = match level.current > level.limits.nominal {
            true => format!("{} on an idle server", level.current),
            false => "borrows all that others lend".to_owned(),
        };
        let seats = count_with_noun(level.limits.nominal, "seat");
        let message = format!("level {} has {seats}, but {more}", about.name);
        about.finding(Rule::CapBorrows, "spec.limited", message, "set borrowingLimitPercent: 0")
    })
}

fn check_can_fall_to_zero_seats(about: LintedObject<'_>, level: &Allotment) -> Option<Finding> {
    (level.spec.queuing().is_some() && level.limits.min == 0).then(|| {
        let (field, until, fix) = match level.limits.nominal {
            0 if level.limits.max == 0 => {
                (SHARES, "they time out", "give it at least one share".to_owned())
            }
            0 => (SHARES, "it can borrow", "give it at least one share".to_owned()),
            seats => (
                LENDABLE,
                "the next adjustment, up to 10s",
                format!("set lendablePercent to {} or less", (100 * seats - 51) / seats),
            ),
        };
        let message =
            format!("level {} can fall to 0 seats: requests then wait until {until}", about.name);
        about.finding(Rule::Starved, field, message, &fix)
    })
}

/// Reports a `Reject` level with 0 seats. Such a level looks as if it blocked all requests, but it
/// does not: an idle level always lets one request run, however many seats that request needs.
fn check_zero_seat_reject_level(about: LintedObject<'_>, level: &Allotment) -> Option<Finding> {
    let rejects =
        matches!(level.spec.kind, LevelKind::Limited { response: LimitResponse::Reject, .. });
    (rejects && level.limits.nominal == 0).then(|| {
        let message =
            format!("level {} has no seats, but still serves one request at a time", about.name);
        about.finding(
            Rule::NoBlock,
            SHARES,
            message,
            "to block a client, take away its permissions",
        )
    })
}

fn unused_level_finding(about: LintedObject<'_>, level: &Allotment) -> Finding {
    let seats = count_with_noun(level.limits.min, "seat");
    let message =
        format!("no request reaches level {}, which keeps {seats} from others", about.name);
    about.finding(
        Rule::UnusedLevel,
        "metadata.name",
        message,
        "refer to it in a FlowSchema, or remove it",
    )
}

/// Reports a built-in level that loses more than 10 % of its seats because shares were added to
/// other levels. The finding is attached to the level that adds the most shares.
fn check_built_in_levels_lose_seats(
    configuration: &Configuration,
    before: &Configuration,
    own: &[(LintedObject<'_>, &Allotment)],
) -> Option<Finding> {
    let [old_rate, new_rate] = [before, configuration].map(Configuration::seats_per_share);
    let losses = configuration.seating.levels().iter().filter_map(|(name, level)| {
        configuration.objects.levels.get(name).filter(|entry| entry.is_built_in)?;
        let old = before.seating.levels().get(name)?;
        let nominal = SeatAmounts::of(level, new_rate).nominal;
        let is_diluted = SeatAmounts::of(old, old_rate).nominal.falls_by_over_a_tenth_to(nominal);
        let was = old.limits.nominal;
        let is = level.limits.nominal;
        is_diluted.then(|| (was - is, name, was, is))
    });
    let (_, name, was, is) = losses.max()?;
    let (about, _) = own.iter().max_by_key(|level| added_shares(level, before))?;
    let sum: i64 = own.iter().map(|level| added_shares(level, before)).sum();
    let message = format!(
        "{sum} more shares take over a tenth of the built-in levels' seats: {name} falls from {was} to {is}"
    );
    let fix = "add fewer shares and let the levels borrow, or raise --max-requests-inflight";
    Some(about.finding(Rule::Dilution, SHARES, message, fix))
}

fn added_shares((about, level): &(LintedObject<'_>, &Allotment), before: &Configuration) -> i64 {
    let was = before.seating.levels().get(about.name);
    i64::from(level.spec.nominal_concurrency_shares)
        - was.map_or(0, |was| i64::from(was.spec.nominal_concurrency_shares))
}

/// Reports that the level `name` has under half of the seats that it had, or keeps under half of
/// them when it lends. The finding is attached to that level if its spec was changed, and otherwise
/// to the level that adds the most shares.
fn check_halved(
    name: &str,
    configuration: &Configuration,
    before: &Configuration,
    own: &[(LintedObject<'_>, &Allotment)],
) -> Option<Finding> {
    let was = before.seating.levels().get(name)?;
    let is = configuration.seating.levels().get(name)?;
    let (loss, field, fix) = if 2 * is.limits.nominal < was.limits.nominal {
        let loss = format!("falls from {} seats to {}", was.limits.nominal, is.limits.nominal);
        (loss, SHARES, "give it more shares")
    } else if 2 * is.limits.min < was.limits.min {
        let kept = count_with_noun(is.limits.min, "seat");
        let loss = format!("keeps {kept} when it lends, instead of {}", was.limits.min);
        (loss, LENDABLE, "lower its lendablePercent, or give it more shares")
    } else {
        return None;
    };

    let work = if name == LEADER_ELECTION { "leaders' renewals" } else { "nodes' heartbeats" };
    let message = format!("level {name} {loss}: under load, {work} can be late");
    if let Some((about, _)) =
        own.iter().find(|(about, _)| about.name == name && is.spec != was.spec)
    {
        return Some(about.finding(Rule::HalvedLevel, field, message, fix));
    }
    let (about, _) = own.iter().max_by_key(|level| added_shares(level, before))?;
    let fix = format!("add fewer shares, or raise those of {name} too");
    Some(about.finding(Rule::HalvedLevel, SHARES, message, &fix))
}
