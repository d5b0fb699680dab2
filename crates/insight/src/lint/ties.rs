//! The lint rule `tie`: finds FlowSchemas that have equal precedence and match the same request,
//! but have different levels.
//!
//! Thousands of FlowSchemas may share the default precedence, so they are indexed instead of being
//! compared pair by pair.

use std::collections::{BTreeMap, BTreeSet};

use apf::classify::{ALL, SubjectMatcher};
use auth::User;

use super::clause::{self, RuleClause};
use super::prober::{ActiveSchema, Prober};
use super::{Finding, Rule, identity};

pub(super) struct PrecedenceTieFinder<'c> {
    prober: &'c Prober<'c>,
    peers: BTreeMap<(i32, SubjectMatcher), ClauseIndex<'c>>,
    /// The pairs of FlowSchemas that were already reported, as positions in the matching order.
    reported: BTreeSet<(usize, usize)>,
}

/// An index of all resource and non-resource rules that have the same precedence and subject.
#[derive(Default)]
struct ClauseIndex<'c> {
    clauses: Vec<(ActiveSchema<'c>, RuleClause<'c>)>,
    levels: BTreeSet<&'c str>,
    /// One map for each of the four lists that [`index_keys`] returns. It maps a value to the
    /// clauses that contain the value.
    by_key: [BTreeMap<String, Vec<usize>>; 4],
}

impl<'c> PrecedenceTieFinder<'c> {
    pub(super) fn new(prober: &'c Prober<'c>) -> Self {
        let mut peers: BTreeMap<_, ClauseIndex<'c>> = BTreeMap::new();
        for schema in prober.schemas() {
            for rule in &schema.object.spec.rules {
                for subject in rule.subjects.iter().take_while(|_| !prober.is_over_budget()) {
                    let key =
                        (schema.object.spec.matching_precedence, SubjectMatcher::new(subject));
                    let peers = peers.entry(key).or_default();
                    let clauses =
                        clause::clauses_of_rule(rule).take_while(|_| prober.spend_probe_budget(1));
                    clauses.for_each(|(_, clause)| peers.add(schema, clause));
                }
            }
        }
        Self { prober, peers, reported: BTreeSet::new() }
    }

    /// Finds the first FlowSchema that ties with `schema`. Returns `None` if there is none, or if
    /// the pair was already reported.
    pub(super) fn check(&mut self, schema: ActiveSchema<'c>) -> Option<Finding> {
        let (pair, finding) = schema.object.spec.rules.iter().find_map(|rule| {
            identity::sample_users_for_rule(rule, &self.prober.unnamed).iter().find_map(|user| {
                let precedence = schema.object.spec.matching_precedence;
                let peers = identity::subjects_matching(user)
                    .filter_map(|it| self.peers.get(&(precedence, it)));
                let mut peers = peers.filter(|it| it.levels.iter().any(|it| *it != schema.level()));
                peers.find_map(|peers| {
                    clause::clauses_of_rule(rule)
                        .find_map(|(_, clause)| self.find_tie(schema, user, &clause, peers))
                })
            })
        })?;
        self.reported.insert(pair).then_some(finding)
    }

    fn find_tie(
        &self,
        schema: ActiveSchema<'c>,
        user: &User,
        clause: &RuleClause<'c>,
        peers: &ClauseIndex<'c>,
    ) -> Option<((usize, usize), Finding)> {
        let others =
            peers.overlap_candidates(clause).take_while(|_| self.prober.spend_probe_budget(1));
        let mut others = others.filter(|(other, _)| {
            other.level() != schema.level() && !(other.is_built_in() && schema.is_built_in())
        });

        others.find_map(|(other, other_clause)| {
            let mut pair = [schema, *other];
            pair.sort_by_key(|schema| schema.position);
            let [winner, loser] = pair;

            let both = clause.intersection(other_clause)?;
            let probe =
                self.prober.probe_clause(std::slice::from_ref(user), &both).find(|probe| {
                    let target = probe.info.flow_control_target();
                    winner.is_first_match_for(probe)
                        && clause.matches(&target)
                        && other_clause.matches(&target)
                })?;

            let finding = tie_finding(winner, loser).with_witness(probe.witness());
            Some(((winner.position, loser.position), finding))
        })
    }
}

fn tie_finding(winner: ActiveSchema<'_>, loser: ActiveSchema<'_>) -> Finding {
    let precedence = winner.object.spec.matching_precedence;
    let message = format!(
        "schema {} (level {}) loses requests to {} (level {}) by its name alone: both have precedence {precedence}",
        loser.name(),
        loser.level(),
        winner.name(),
        winner.level(),
    );
    let about = if loser.is_built_in() { winner.linted_object() } else { loser.linted_object() };
    let fix = "give the one that should win a lower matchingPrecedence than the other";
    about.finding(Rule::Tie, "spec.matchingPrecedence", message, fix)
}

/// The four lists by which a clause is indexed. Two clauses overlap only if, in every list, they
/// share a value or one has `*`.
fn index_keys<'a>(clause: &'a RuleClause<'_>) -> [Vec<&'a str>; 4] {
    let all = |list: &'a [String]| list.iter().map(String::as_str).collect::<Vec<_>>();
    match clause {
        RuleClause::Resource(rule) => {
            let mut scopes = all(&rule.namespaces);
            scopes.extend(rule.cluster_scope.then_some(""));
            [all(&rule.verbs), all(&rule.api_groups), all(&rule.resources), scopes]
        }
        RuleClause::Path(rule) => {
            let segment = |number| {
                let of = |url: &'a String| url.split('/').nth(number).filter(|it| !it.is_empty());
                rule.non_resource_urls.iter().map(|url| of(url).unwrap_or(ALL)).collect()
            };
            [all(&rule.verbs), vec!["/"], segment(1), segment(2)]
        }
    }
}

impl<'c> ClauseIndex<'c> {
    fn add(&mut self, schema: ActiveSchema<'c>, clause: RuleClause<'c>) {
        for (lists, keys) in self.by_key.iter_mut().zip(index_keys(&clause)) {
            for key in keys {
                lists.entry(key.to_owned()).or_default().push(self.clauses.len());
            }
        }
        self.levels.insert(schema.level());
        self.clauses.push((schema, clause));
    }

    /// Returns the clauses that may overlap `clause`, from the most selective of the four indexes.
    fn overlap_candidates(
        &self,
        clause: &RuleClause<'_>,
    ) -> Box<dyn Iterator<Item = &(ActiveSchema<'c>, RuleClause<'c>)> + '_> {
        let named =
            self.by_key.iter().zip(index_keys(clause)).filter(|(_, keys)| !keys.contains(&ALL));
        let lists = named.map(|(lists, keys)| {
            keys.into_iter().chain([ALL]).filter_map(|key| lists.get(key)).collect::<Vec<_>>()
        });
        match lists.min_by_key(|lists| lists.iter().map(|list| list.len()).sum::<usize>()) {
            Some(lists) => Box::new(lists.into_iter().flatten().map(|at| &self.clauses[*at])),
            None => Box::new(self.clauses.iter()),
        }
    }
}
