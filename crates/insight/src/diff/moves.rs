//! Finds every pair of an old and a new FlowSchema between which a request moves.
//!
//! Such a request matches a selector of each, and no earlier FlowSchema on either side. So each
//! old selector is paired with each new one, and the real classifier is asked about the requests
//! that they share. Most pairs are ruled out beforehand by their [`Reach`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use apf::classify::SubjectMatcher;
use api::flowcontrol::v1::FlowSchema;
use auth::User;
use indexmap::IndexSet;
use serde::Serialize;

use super::Location;
use super::samples::{Sample, search};
use super::selectors::{Selector, Selectors, Side};
use crate::Configuration;
use crate::configuration::level_name;
use crate::lint::Witness;
use crate::lint::identity::name_unused_by_rules;
use crate::request::describe;

/// Requests that get another FlowSchema, or whose FlowSchema gets another level or distinguisher.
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

/// A FlowSchema, its priority level, and how it divides its requests into flows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Destination {
    /// The FlowSchema's name.
    pub schema: String,
    /// The level's name.
    pub level: String,
    /// `ByUser` or `ByNamespace`; `None` if all requests are one flow.
    pub distinguisher_method: Option<String>,
}

impl Destination {
    /// Where `schema` sends its requests.
    #[must_use]
    pub fn of(schema: &FlowSchema) -> Self {
        let method = schema.spec.distinguisher_method.as_ref();
        Self {
            schema: schema.metadata.name.clone(),
            level: level_name(schema).to_owned(),
            distinguisher_method: method.map(|method| method.method_type.clone()),
        }
    }

    pub(super) fn describe_distinguisher(&self) -> &str {
        self.distinguisher_method.as_deref().unwrap_or("none")
    }
}

impl Move {
    pub(super) fn changes_level(&self) -> bool {
        self.from.level != self.to.level
    }

    /// `sides` are the old and the new configuration.
    pub(super) fn failure_for(
        &self,
        protected: &[String],
        sides: [&Configuration; 2],
    ) -> Option<String> {
        if !self.changes_level() {
            return self.describe_lost_flows(sides).filter(|_| protected.contains(&self.to.level));
        }
        let crossings: Vec<String> = [("leave", &self.from.level), ("enter", &self.to.level)]
            .into_iter()
            .filter(|(_, level)| protected.contains(level))
            .map(|(verb, level)| format!("{verb} the protected level {level}"))
            .collect();
        (!crossings.is_empty()).then(|| format!("requests {}", crossings.join(" and ")))
    }

    /// A distinguisher keeps clients apart only in a level that queues.
    fn describe_lost_flows(&self, sides: [&Configuration; 2]) -> Option<String> {
        let level = &self.to.level;
        let old = self.from.distinguisher_method.as_deref()?;
        let new = self.to.describe_distinguisher();
        let queues = sides.iter().all(|side| {
            side.seating.levels().get(level).is_some_and(|it| it.spec.queuing().is_some())
        });
        (queues && old != new).then(|| {
            format!(
                "requests in the protected level {level} lose their distinguisher ({old} -> {new})"
            )
        })
    }
}

/// How far down the other side's matching order the requests of a FlowSchema's selectors can go.
struct Reach<'s> {
    selectors: &'s Selectors<'s>,
    /// For each selector, the last position on the other side that a request which it wins can get.
    /// `None` if the selector is known to win no request.
    last: Vec<Option<usize>>,
    furthest: Option<usize>,
}

/// The selectors of a FlowSchema whose requests can get the other side's FlowSchema at `position`.
#[derive(Clone, Copy)]
struct Candidates<'s> {
    reach: &'s Reach<'s>,
    position: usize,
}

impl<'s> Candidates<'s> {
    fn contains(self, index: usize) -> bool {
        self.reach.last[index] >= Some(self.position)
    }

    fn indexes(self) -> impl Iterator<Item = usize> {
        (0..self.reach.last.len()).filter(move |index| self.contains(*index))
    }

    fn selector(self, index: usize) -> &'s Selector<'s> {
        &self.reach.selectors.all[index]
    }

    /// The indexes of an own and an `other` selector, if the subject of one may be within that of
    /// the other. The cost grows only with the number of own selectors and of results.
    fn nested_pairs(self, other: Self) -> impl Iterator<Item = (usize, usize)> {
        self.indexes().flat_map(move |own| {
            let nested = other.reach.selectors.nested_with(self.selector(own));
            nested.filter(move |index| other.contains(*index)).map(move |index| (own, index))
        })
    }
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
            if leaving.furthest >= Some(to) && entering.furthest >= Some(from) {
                let leaving = Candidates { reach: leaving, position: to };
                let entering = Candidates { reach: entering, position: from };
                moves.extend(finder.find_move(Pair { from, to }, leaving, entering));
            }
        }
    }
    moves
}

/// The reach of each FlowSchema of `own`.
fn reaches<'s>(own: &'s Side<'s>, other: &Side<'_>, unnamed: &str) -> Vec<Reach<'s>> {
    let others = other.configuration.schemas();
    let positions: BTreeMap<&String, usize> =
        others.iter().map(|schema| &schema.metadata.name).zip(0..).collect();

    let mut all = Vec::new();
    for (position, schema) in own.configuration.schemas().iter().enumerate() {
        // If the other side has the same rules, no request gets past them there.
        let twin = positions.get(&schema.metadata.name).copied();
        let twin = twin.filter(|at| others[*at].spec.rules == schema.spec.rules);

        let selectors = &own.selectors[position];
        let last = Vec::from_iter(selectors.all.iter().map(|selector| {
            selector.users.first()?;
            match twin {
                // Without this test, all selectors of a hidden FlowSchema would be paired in vain.
                Some(_) => twin.filter(|_| wins_any(selector, position, own, unnamed)),
                None => last_position(selector, position, own, other, unnamed),
            }
        }));
        all.push(Reach { selectors, furthest: last.iter().copied().max().flatten(), last });
    }
    all
}

/// Whether `selector` wins a request for the FlowSchema at `position` in `own`.
fn wins_any(selector: &Selector<'_>, position: usize, own: &Side<'_>, unnamed: &str) -> bool {
    selector.users_shared_with(selector, unnamed).iter().any(|user| {
        let won =
            search(selector.clause.clone(), unnamed, |sample| match own.classify(user, &sample) {
                (found, _) if found == position => ControlFlow::Break(()),
                (_, clause) => ControlFlow::Continue(clause),
            });
        won.is_some()
    })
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
    fn find_move<'c>(
        &self,
        pair: Pair,
        leaving: Candidates<'c>,
        entering: Candidates<'c>,
    ) -> Option<Move> {
        let from = Destination::of(&self.old.configuration.schemas()[pair.from]);
        let to = Destination::of(&self.new.configuration.schemas()[pair.to]);
        if from == to {
            return None;
        }

        // Without further groups, two subjects share users only if one is within the other.
        let nested: BTreeSet<_> = match leaving.reach.last.len() <= entering.reach.last.len() {
            true => leaving.nested_pairs(entering).collect(),
            false => entering.nested_pairs(leaving).map(|(new, old)| (old, new)).collect(),
        };
        let mut subjects = IndexSet::new();
        let mut first = None;
        for (old, new) in nested {
            let old = leaving.selector(old);
            let new = entering.selector(new);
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

        let (user, Sample { method, uri, info }) =
            first.or_else(|| self.request_with_further_group(pair, leaving, entering))?;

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

    /// A further group helps only if one of the two subjects is a group.
    fn request_with_further_group(
        &self,
        pair: Pair,
        leaving: Candidates<'_>,
        entering: Candidates<'_>,
    ) -> Option<(User, Sample)> {
        let is_group = |it: &&Selector<'_>| matches!(it.subject, SubjectMatcher::Group(_));
        let all = Vec::from_iter(entering.indexes().map(|index| entering.selector(index)));
        let groups = Vec::from_iter(all.iter().copied().filter(is_group));

        leaving.indexes().map(|index| leaving.selector(index)).find_map(|old| {
            let partners = if is_group(&old) { &all } else { &groups };
            partners.iter().filter(|new| old.clause.intersection(&new.clause).is_some()).find_map(
                |new| {
                    self.moving_request(pair, old, new, &old.users_shared_with(new, self.unnamed))
                },
            )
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
