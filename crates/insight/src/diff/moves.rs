//! Finds every pair of an old and a new FlowSchema between which a request moves.
//!
//! Such a request matches a selector of each, and no earlier FlowSchema on either side. So each
//! old selector is paired with each new one, and the real classifier is asked about the requests
//! that they share. Most pairs are ruled out beforehand by their [`Reach`].

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use api::flowcontrol::v1::FlowSchema;
use auth::User;
use indexmap::IndexSet;
use serde::Serialize;

use super::Location;
use super::samples::{Sample, search};
use super::selectors::{Selector, Side};
use crate::Configuration;
use crate::configuration::level_name;
use crate::lint::Witness;
use crate::lint::identity::name_unused_by_rules;
use crate::request::describe;

/// Requests that get another FlowSchema, or whose FlowSchema gets another priority level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Move {
    /// Where the old configuration sends the requests.
    pub from: Destination,
    /// Where the new configuration sends them.
    pub to: Destination,
    /// Who makes the move, such as `group dev`. Empty if it needs a user with a further group.
    pub subjects: Vec<String>,
    /// A request that moves, with its new FlowSchema and level.
    pub witness: Witness,
    /// The witness in words, such as `list pods, all namespaces`.
    pub example: String,
    /// The manifest of the new FlowSchema if it was edited, or else that of the old one.
    #[serde(flatten)]
    pub location: Option<Location>,
    /// Why the move fails the report, if it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// A FlowSchema and its priority level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Destination {
    /// The FlowSchema's name.
    pub schema: String,
    /// The level's name.
    pub level: String,
}

impl Destination {
    fn of(schema: &FlowSchema) -> Self {
        Self { schema: schema.metadata.name.clone(), level: level_name(schema).to_owned() }
    }
}

impl Move {
    pub(super) fn changes_level(&self) -> bool {
        self.from.level != self.to.level
    }

    pub(super) fn failure_for(&self, protected: &[String]) -> Option<String> {
        let crossings: Vec<String> = [("leave", &self.from.level), ("enter", &self.to.level)]
            .into_iter()
            .filter(|(_, level)| self.changes_level() && protected.contains(level))
            .map(|(verb, level)| format!("{verb} the protected level {level}"))
            .collect();
        (!crossings.is_empty()).then(|| format!("requests {}", crossings.join(" and ")))
    }
}

/// How far down the other side's matching order the requests of a selector can go.
struct Reach<'s> {
    selector: &'s Selector<'s>,
    /// No request that the selector wins gets a FlowSchema after this position on the other side.
    last: usize,
}

/// The positions of an old and a new FlowSchema.
#[derive(Clone, Copy)]
struct Pair {
    from: usize,
    to: usize,
}

struct Finder<'s> {
    old: &'s Side<'s>,
    new: &'s Side<'s>,
    unnamed: &'s str,
}

/// Returns all moves, in the matching order of the old FlowSchemas and then of the new ones.
pub(super) fn find(old: &Configuration, new: &Configuration) -> Vec<Move> {
    let unnamed = &name_unused_by_rules([&old.objects, &new.objects]);
    let old = &Side::new(old, unnamed);
    let new = &Side::new(new, unnamed);
    let finder = Finder { old, new, unnamed };
    let old_reaches = reaches(old, new, unnamed);
    let new_reaches = reaches(new, old, unnamed);

    let mut moves = Vec::new();
    for (from, leaving) in old_reaches.iter().enumerate() {
        for (to, entering) in new_reaches.iter().enumerate() {
            let leaving = selectors_that_reach(leaving, to);
            let entering = selectors_that_reach(entering, from);
            if !leaving.is_empty() && !entering.is_empty() {
                moves.extend(finder.find_move(Pair { from, to }, leaving, entering));
            }
        }
    }
    moves
}

fn selectors_that_reach<'r, 's>(reaches: &'r [Reach<'s>], position: usize) -> &'r [Reach<'s>] {
    &reaches[..reaches.partition_point(|reach| reach.last >= position)]
}

/// For each FlowSchema of `own`, the reach of its selectors, furthest first. A selector that is
/// known to win no request is left out.
fn reaches<'s>(own: &'s Side<'s>, other: &Side<'_>, unnamed: &str) -> Vec<Vec<Reach<'s>>> {
    let others = other.configuration.schemas();
    let positions: BTreeMap<&String, usize> =
        others.iter().map(|schema| &schema.metadata.name).zip(0..).collect();

    let mut all = Vec::new();
    for (position, schema) in own.configuration.schemas().iter().enumerate() {
        // If the other side has the same rules, no request gets past them there.
        let unchanged = positions.get(&schema.metadata.name).copied();
        let unchanged = unchanged.filter(|at| others[*at].spec.rules == schema.spec.rules);

        let mut reaches = Vec::new();
        for selector in own.selectors[position].iter().filter(|it| !it.users.is_empty()) {
            let last = unchanged.or_else(|| last_position(selector, position, own, other, unnamed));
            reaches.extend(last.map(|last| Reach { selector, last }));
        }
        reaches.sort_by_key(|reach| std::cmp::Reverse(reach.last));
        all.push(reaches);
    }
    all
}

/// The last position in `other` of the requests that `selector` wins for the FlowSchema at
/// `position` in `own`. Further groups can only move a request up.
fn last_position(
    selector: &Selector<'_>,
    position: usize,
    own: &Side<'_>,
    other: &Side<'_>,
    unnamed: &str,
) -> Option<usize> {
    let mut last = None;
    for user in &selector.users_shared_with(selector, unnamed) {
        search::<()>(selector.clause.clone(), unnamed, |sample| {
            let (own_position, own_clause) = own.classify(user, &sample);
            if own_position != position {
                return ControlFlow::Continue(own_clause);
            }
            let (other_position, other_clause) = other.classify(user, &sample);
            last = last.max(Some(other_position));
            ControlFlow::Continue(other_clause)
        });
    }
    last
}

impl Finder<'_> {
    fn find_move(&self, pair: Pair, leaving: &[Reach<'_>], entering: &[Reach<'_>]) -> Option<Move> {
        let from = Destination::of(&self.old.configuration.schemas()[pair.from]);
        let to = Destination::of(&self.new.configuration.schemas()[pair.to]);
        if from == to {
            return None;
        }
        let mut selector_pairs =
            leaving.iter().flat_map(|old| entering.iter().map(|new| (old.selector, new.selector)));

        // Without further groups, two subjects share users only if one is within the other.
        let mut subjects = IndexSet::new();
        let mut first = None;
        for (old, new) in selector_pairs.clone() {
            let narrower = if new.has_subject_within(old) {
                new
            } else if old.has_subject_within(new) {
                old
            } else {
                continue;
            };
            let subject = narrower.describe_subject();
            if !subjects.contains(&subject)
                && let Some(request) = self.moving_request(pair, old, new, &narrower.users)
            {
                subjects.insert(subject);
                first.get_or_insert(request);
            }
        }

        let (user, Sample { method, uri, info }) = first.or_else(|| {
            selector_pairs.find_map(|(old, new)| {
                self.moving_request(pair, old, new, &old.users_shared_with(new, self.unnamed))
            })
        })?;

        let witness = Witness {
            user: user.name,
            groups: user.groups,
            method,
            uri,
            schema: Some(to.schema.clone()),
            level: Some(to.level.clone()),
        };
        Some(Move {
            location: self.edited_schema(&to.schema).or_else(|| self.edited_schema(&from.schema)),
            from,
            to,
            subjects: subjects.into_iter().collect(),
            witness,
            example: describe(&info),
            failure: None,
        })
    }

    /// Finds a request of one of the users that both selectors match, and that makes the move.
    fn moving_request(
        &self,
        pair: Pair,
        old: &Selector<'_>,
        new: &Selector<'_>,
        users: &[User],
    ) -> Option<(User, Sample)> {
        let shared = old.clause.intersection(&new.clause)?;
        users.iter().find_map(|user| {
            search(shared.clone(), self.unnamed, |sample| {
                for (side, wanted) in [(self.old, pair.from), (self.new, pair.to)] {
                    let (position, clause) = side.classify(user, &sample);
                    if position != wanted {
                        return ControlFlow::Continue(clause);
                    }
                }
                ControlFlow::Break((user.clone(), sample))
            })
        })
    }

    fn edited_schema(&self, name: &str) -> Option<Location> {
        Location::of_edited(
            self.old.configuration.objects.schemas.get(name),
            self.new.configuration.objects.schemas.get(name),
            |schema| &schema.spec,
        )
    }
}
