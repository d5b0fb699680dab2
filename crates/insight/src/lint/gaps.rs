//! Finds requests that a FlowSchema matches, or fails to match, although its author probably
//! intended otherwise.

use std::collections::BTreeSet;

use apf::classify::{is_all, list_matches};
use apf::config::EXEMPT;
use api::flowcontrol::v1::ResourcePolicyRule;
use auth::User;
use auth::request_info::RequestInfo;
use auth::user::ServiceAccountName;

use super::clause::{self, Clause};
use super::prober::{Probe, Prober, Schema};
use super::{Finding, Rule, Witness, identity};
use crate::request::target;

const LEADER_ELECTION: &str = "leader-election";

/// A resource rule to check, with sample users for the subjects that it applies to.
struct Check<'a> {
    prober: &'a Prober<'a>,
    schema: Schema<'a>,
    users: &'a [User],
    rule: &'a ResourcePolicyRule,
    field: String,
}

pub(super) fn check(prober: &Prober<'_>, schema: Schema<'_>, findings: &mut Vec<Finding>) {
    let mut found = Vec::new();
    let rules = &schema.object.spec.rules;
    let has_paths = rules.iter().any(|rule| !rule.non_resource_rules.is_empty());
    for (number, rule) in rules.iter().enumerate() {
        let users = identity::of_rule(rule, &prober.unnamed);
        for (index, rule) in rule.resource_rules.iter().enumerate() {
            let field = format!("spec.rules[{number}].resourceRules[{index}]");
            let check = Check { prober, schema, users: &users, rule, field };
            findings.extend([check.scope_gap(), check.list_without_watch()].into_iter().flatten());
            let discovery_gap = (!has_paths).then(|| check.discovery_gap()).flatten();
            found.extend([check.wide_exempt(), check.leases_in_bulk(), discovery_gap]);
        }
    }
    // Each kind of finding is reported only once for a FlowSchema.
    let mut seen = BTreeSet::new();
    findings.extend(found.into_iter().flatten().filter(|finding| seen.insert(finding.rule)));
    findings.extend(one_flow(prober, schema));
}

impl Check<'_> {
    fn finding(&self, rule: Rule, what: &str, fix: &str, witness: Option<Witness>) -> Finding {
        let message = format!("schema {} {what}", self.schema.name());
        self.schema.about().finding(rule, &self.field, message, fix).shown_by(witness)
    }

    fn is_wide(&self) -> bool {
        is_all(&self.rule.api_groups) && is_all(&self.rule.resources)
    }

    /// Finds a request that falls through to another level although the FlowSchema matches a
    /// similar request. Starts from matching requests with one of `verbs`, and lets `vary` change
    /// their verb or namespace.
    fn escape(&self, verbs: &[&str], vary: fn(&RequestInfo) -> (&str, &str)) -> Option<Witness> {
        let verbs = verbs.iter().filter(|verb| list_matches(&self.rule.verbs, verb));
        let verbs = verbs.map(|verb| (*verb).to_owned()).collect();
        let clause = Clause::from(ResourcePolicyRule { verbs, ..self.rule.clone() });
        let probes = self.prober.probes(self.users, &clause);
        probes.filter(|probe| self.schema.takes(probe)).find_map(|probe| {
            let (info, (verb, namespace)) = (&probe.info, vary(&probe.info));
            let varied = clause::request(verb, &info.api_group, &info.resource, namespace);
            let varied = self.prober.send(probe.user(), varied)?;
            self.schema.misses(&varied).then(|| varied.witness())
        })
    }

    fn scope_gap(&self) -> Option<Finding> {
        if self.rule.cluster_scope {
            return None;
        }
        let witness = self.escape(&["list", "watch"], |info| (&info.verb, ""))?;
        let what = "misses lists and watches over all namespaces";
        Some(self.finding(Rule::ScopeGap, what, "add clusterScope: true", Some(witness)))
    }

    fn list_without_watch(&self) -> Option<Finding> {
        if list_matches(&self.rule.verbs, "watch") {
            return None;
        }
        let witness = self.escape(&["list"], |info| ("watch", &info.namespace))?;
        let what = "takes lists but misses streaming lists, whose verb is watch";
        Some(self.finding(Rule::ListWithoutWatch, what, "add the verb watch", Some(witness)))
    }

    fn wide_exempt(&self) -> Option<Finding> {
        if self.schema.level() != EXEMPT || !self.is_wide() {
            return None;
        }
        let clause = Clause::from(self.rule.clone());
        let taken = self.prober.probes(self.users, &clause).find(|probe| self.schema.takes(probe));
        let what = "exempts all resources: nothing limits these clients if they misbehave";
        let fix = "give them a level of their own, or name the few resources that must not wait";
        Some(self.finding(Rule::WideExempt, what, fix, taken.as_ref().map(Probe::witness)))
    }

    fn discovery_gap(&self) -> Option<Finding> {
        if !self.is_wide() || !list_matches(&self.rule.verbs, "get") {
            return None;
        }
        let discovery = |user| self.prober.send(user, ("GET", "/apis".to_owned()));
        let missed = self.users.iter().filter_map(discovery).find(|it| self.schema.misses(it))?;
        let what = "takes all resources, but not the discovery that clients start with";
        let fix = "add nonResourceRules for /api, /api/*, /apis and /apis/*";
        Some(self.finding(Rule::DiscoveryGap, what, fix, Some(missed.witness())))
    }

    fn leases_in_bulk(&self) -> Option<Finding> {
        if [EXEMPT, LEADER_ELECTION].contains(&self.schema.level()) {
            return None;
        }
        let clause = Clause::from(self.rule.clone());
        let mut all_rules = self.schema.object.spec.rules.iter().flat_map(|it| &it.resource_rules);
        let renewal = self.users.iter().find_map(|user| {
            let account = ServiceAccountName::from_user_name(&user.name)?;
            let renewal =
                clause::request("update", "coordination.k8s.io", "leases", account.namespace);
            let renewal = self.prober.send(user, renewal)?;
            (self.schema.takes(&renewal) && clause.matches(&target(&renewal.info)))
                .then_some(renewal)
        })?;
        all_rules.find(|rule| rule.resources.iter().any(|resource| resource != "leases"))?;
        let what = "puts lease renewals with all other work: under load the leader loses its lease";
        let fix =
            "send get, create and update of leases to level leader-election, in an earlier schema";
        Some(self.finding(Rule::LeasesInBulk, what, fix, Some(renewal.witness())))
    }
}

fn one_flow(prober: &Prober<'_>, schema: Schema<'_>) -> Option<Finding> {
    let queuing = prober.configuration.seating.levels().get(schema.level())?.spec.queuing()?;
    let (queues, hand) = (queuing.dealer.deck_size(), queuing.dealer.hand_size());
    (schema.object.spec.distinguisher_method.is_none() && queues > hand).then(|| {
        let (name, level) = (schema.name(), schema.level());
        let message = format!(
            "schema {name} is one flow: all its clients share {hand} of the {queues} queues of level {level}"
        );
        let fix = "set distinguisherMethod to ByUser or ByNamespace";
        schema.about().finding(Rule::OneFlow, "spec", message, fix)
    })
}
