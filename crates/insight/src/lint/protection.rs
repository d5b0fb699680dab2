//! Checks what keeps a cluster alive in an overload: leader election and node heartbeats have
//! levels of their own, and nobody can exempt themselves from flow control.

use std::collections::{BTreeMap, BTreeSet};

use apf::bootstrap;
use apf::classify::SubjectMatcher;
use apf::config::EXEMPT;
use api::flowcontrol::v1::{FlowSchema, FlowSchemaSpec};
use auth::User;
use auth::user::{ANONYMOUS, AUTHENTICATED_GROUP};
use features::Release;

use super::clause::{self, RuleClause};
use super::prober::{ActiveSchema, Probe, Prober};
use super::report::{LintedObject, SCHEMA};
use super::{Finding, Rule, identity};
use crate::configuration::{LEADER_ELECTION, LEASE_VERBS, NODE_HIGH};
use crate::request::describe;

const COORDINATION: &str = "coordination.k8s.io";

/// Requests that a built-in FlowSchema sends to a level of their own.
struct VitalTraffic {
    rule: Rule,
    what: &'static str,
    schema: &'static str,
    level: &'static str,
    /// The verb, API group, resource and namespace of each request.
    requests: &'static [[&'static str; 4]],
    harm: &'static str,
}

const VITAL_TRAFFIC: [VitalTraffic; 2] = [
    VitalTraffic {
        rule: Rule::MovedLeaderElection,
        what: "leader election",
        schema: "system-leader-election",
        level: LEADER_ELECTION,
        requests: &[
            ["update", COORDINATION, "leases", "kube-system"],
            ["get", COORDINATION, "leases", "kube-system"],
            ["create", COORDINATION, "leases", "kube-system"],
        ],
        harm: "a leader stops if its renewals are late",
    },
    VitalTraffic {
        rule: Rule::MovedHeartbeats,
        what: "heartbeats",
        schema: "system-node-high",
        level: NODE_HIGH,
        requests: &[
            ["update", COORDINATION, "leases", "kube-node-lease"],
            ["get", COORDINATION, "leases", "kube-node-lease"],
            ["create", COORDINATION, "leases", "kube-node-lease"],
            ["patch", "", "nodes/status", ""],
            ["update", "", "nodes/status", ""],
        ],
        harm: "a node loses its pods if they are late",
    },
];

/// Reports each FlowSchema that moves built-in leader election or node heartbeats to another level.
pub(super) fn check_vital_traffic(prober: &Prober<'_>, release: Release) -> Vec<Finding> {
    let mut findings = Vec::new();
    for original in bootstrap::flow_schemas(release) {
        if let Some(traffic) = VITAL_TRAFFIC.iter().find(|traffic| traffic.schema == original.name)
            && prober.configuration.objects.schemas.contains_key(original.name)
        {
            findings.extend(traffic.check(prober, original.spec));
        }
    }
    findings
}

impl VitalTraffic {
    /// `original` is the built-in FlowSchema as Kubernetes ships it.
    fn check(&self, prober: &Prober<'_>, original: &FlowSchemaSpec) -> Vec<Finding> {
        let mut by_schema = BTreeMap::new();
        for user in &sample_senders(prober, original) {
            for &[verb, group, resource, namespace] in self.requests {
                let request = clause::resource_request(verb, group, resource, namespace);
                let probe = prober.classify_sample(user, request);
                let moved = probe.filter(|probe| probe.placed.level_name() != self.level);
                if let Some(finding) = moved.and_then(|it| self.finding(prober, original, &it)) {
                    by_schema.entry(finding.name.clone()).or_insert(finding);
                }
            }
        }
        by_schema.into_values().collect()
    }

    /// Blames the FlowSchema that takes the request ahead of the built-in one, or else the changes
    /// to the built-in one. Returns `None` if the user wrote neither.
    fn finding(
        &self,
        prober: &Prober<'_>,
        original: &FlowSchemaSpec,
        moved: &Probe<'_>,
    ) -> Option<Finding> {
        let FlowSchema { metadata, spec, .. } = moved.placed.schema;
        let precedence = original.matching_precedence;
        let (name, field, fix) =
            if metadata.name != self.schema && spec.matching_precedence <= precedence {
                let fix = format!("set matchingPrecedence above {precedence}, or narrow the rule");
                (metadata.name.as_str(), "spec.matchingPrecedence", fix)
            } else {
                (self.schema, "spec", "restore its built-in level, precedence and rules".to_owned())
            };
        let entry = prober.configuration.objects.schemas.get(name).filter(|it| !it.is_built_in)?;

        let Self { what, level, harm, .. } = self;
        let user = &moved.user().name;
        let message =
            format!("schema {name} moves the {what} of {user} out of level {level}: {harm}");
        let about = LintedObject { kind: SCHEMA, name, origin: entry.origin.as_ref() };
        Some(about.finding(self.rule, field, message, &fix).with_witness(moved.witness()))
    }
}

/// Sample users for the subjects of `original`, and each of its users that another rule singles out.
fn sample_senders(prober: &Prober<'_>, original: &FlowSchemaSpec) -> Vec<User> {
    let subjects = original.rules.iter().flat_map(|rule| &rule.subjects);
    let matchers = Vec::from_iter(subjects.map(SubjectMatcher::new));

    let other_rules = prober.schemas().flat_map(|schema| &schema.object.spec.rules);
    let rules = original.rules.iter().chain(other_rules);
    let mut seen = BTreeSet::new();
    rules
        .flat_map(|rule| identity::sample_users_for_rule(rule, &prober.unnamed))
        .filter(|user| matchers.iter().any(|matcher| matcher.matches(&user.name, &user.groups)))
        .filter(|user| seen.insert(user.name.clone()))
        .collect()
}

/// Reports a FlowSchema that sends requests to `leader-election` or `exempt` that do not belong there.
pub(super) fn check_schema(prober: &Prober<'_>, schema: ActiveSchema<'_>) -> Option<Finding> {
    let check = match schema.level() {
        LEADER_ELECTION => check_only_leases,
        EXEMPT => check_exempt_for_anyone,
        _ => return None,
    };
    schema.object.spec.rules.iter().enumerate().find_map(|(number, rule)| {
        let users = identity::sample_users_for_rule(rule, &prober.unnamed);
        clause::clauses_of_rule(rule).find_map(|(path, clause)| {
            check(prober, schema, &users, &clause, &format!("spec.rules[{number}].{path}"))
        })
    })
}

fn check_only_leases(
    prober: &Prober<'_>,
    schema: ActiveSchema<'_>,
    users: &[User],
    clause: &RuleClause<'_>,
    field: &str,
) -> Option<Finding> {
    let other = prober.probe_clause(users, clause).find(|probe| {
        let info = &probe.info;
        let is_election = info.resource == "leases" && LEASE_VERBS.contains(&info.verb.as_str());
        !is_election && schema.is_first_match_for(probe)
    })?;

    let message = format!(
        "schema {} sends other work to level {LEADER_ELECTION}, where it delays every leader's \
         renewals ({})",
        schema.name(),
        describe(&other.info)
    );
    let fix = "match only get, create and update of leases, or use another level";
    let finding = schema.linted_object().finding(Rule::CrowdedLeaderElection, field, message, fix);
    Some(finding.with_witness(other.witness()))
}

fn check_exempt_for_anyone(
    prober: &Prober<'_>,
    schema: ActiveSchema<'_>,
    users: &[User],
    clause: &RuleClause<'_>,
    field: &str,
) -> Option<Finding> {
    if !matches!(clause, RuleClause::Resource(_)) {
        return None;
    }
    let anyone = users.iter().filter(|user| {
        user.name == ANONYMOUS
            || (user.name == prober.unnamed && user.groups == [AUTHENTICATED_GROUP])
    });
    let anyone = Vec::from_iter(anyone.cloned());
    let exempt = prober.probe_clause(&anyone, clause).find(|it| schema.is_first_match_for(it))?;

    let who = if exempt.user().name == ANONYMOUS { "anonymous users" } else { "every user" };
    let message = format!(
        "schema {} exempts {who} for resources: any client can then overload the server",
        schema.name()
    );
    let fix = "name the few clients that must not wait, or use a level that is limited";
    let finding = schema.linted_object().finding(Rule::OpenExempt, field, message, fix);
    Some(finding.with_witness(exempt.witness()))
}
