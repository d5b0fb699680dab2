//! Finds FlowSchemas that probably match more or fewer requests than their author intended, such as
//! a rule that covers `list` but not `watch`.

use std::collections::BTreeSet;

use apf::classify::{is_all, list_matches};
use apf::config::EXEMPT;
use api::flowcontrol::v1::ResourcePolicyRule;
use auth::User;
use auth::request_info::RequestInfo;
use auth::user::ServiceAccountName;

use super::clause::{self, RuleClause};
use super::prober::{ActiveSchema, Probe, Prober};
use super::report::LEASES_IN_BULK;
use super::{Finding, Rule, Witness, identity};
use crate::configuration::LEADER_ELECTION;

/// A resource rule to check, with sample users for the subjects that it applies to.
struct ResourceRuleCheck<'a> {
    prober: &'a Prober<'a>,
    schema: ActiveSchema<'a>,
    users: &'a [User],
    rule: &'a ResourcePolicyRule,
    field: String,
}

pub(super) fn check_coverage(
    prober: &Prober<'_>,
    schema: ActiveSchema<'_>,
    findings: &mut Vec<Finding>,
) {
    let mut found = Vec::new();
    let rules = &schema.object.spec.rules;
    let has_paths = rules.iter().any(|rule| !rule.non_resource_rules.is_empty());
    for (number, rule) in rules.iter().enumerate() {
        let users = identity::sample_users_for_rule(rule, &prober.unnamed);
        for (index, rule) in rule.resource_rules.iter().enumerate() {
            let field = format!("spec.rules[{number}].resourceRules[{index}]");
            let check = ResourceRuleCheck { prober, schema, users: &users, rule, field };
            findings.extend(
                [check.check_missing_cluster_scope(), check.check_list_without_watch()]
                    .into_iter()
                    .flatten(),
            );
            let discovery_gap = (!has_paths).then(|| check.check_missing_discovery()).flatten();
            found.extend([
                check.check_all_resources_exempt(),
                check.check_leases_not_isolated(),
                discovery_gap,
            ]);
        }
    }

    // Report each kind of finding in `found` only once per FlowSchema.
    let mut seen = BTreeSet::new();
    findings.extend(found.into_iter().flatten().filter(|finding| seen.insert(finding.rule)));
    findings.extend(check_missing_distinguisher(prober, schema));
}

impl ResourceRuleCheck<'_> {
    fn finding(&self, rule: Rule, what: &str, fix: &str, witness: Option<Witness>) -> Finding {
        let message = format!("schema {} {what}", self.schema.name());
        self.schema.linted_object().finding(rule, &self.field, message, fix).with_witness(witness)
    }

    fn matches_all_resources(&self) -> bool {
        is_all(&self.rule.api_groups) && is_all(&self.rule.resources)
    }

    /// Looks for a gap in the rule. Takes the sample requests with one of `verbs` that this
    /// FlowSchema handles, and changes their verb or namespace with `vary` (for example `list` to
    /// `watch`). Returns the first changed request that falls through to another priority level.
    fn find_missed_variant(
        &self,
        verbs: &[&str],
        vary: fn(&RequestInfo) -> (&str, &str),
    ) -> Option<Witness> {
        let verbs = verbs.iter().filter(|verb| list_matches(&self.rule.verbs, verb));
        let verbs = verbs.map(|verb| (*verb).to_owned()).collect();
        let clause = RuleClause::from(ResourcePolicyRule { verbs, ..self.rule.clone() });
        let probes = self.prober.probe_clause(self.users, &clause);
        probes.filter(|probe| self.schema.is_first_match_for(probe)).find_map(|probe| {
            let (info, (verb, namespace)) = (&probe.info, vary(&probe.info));
            let varied = clause::resource_request(verb, &info.api_group, &info.resource, namespace);
            let varied = self.prober.classify_sample(probe.user(), varied)?;
            self.schema.lets_fall_to_other_level(&varied).then(|| varied.witness())
        })
    }

    fn check_missing_cluster_scope(&self) -> Option<Finding> {
        if self.rule.cluster_scope {
            return None;
        }
        let witness = self.find_missed_variant(&["list", "watch"], |info| (&info.verb, ""))?;
        let what = "misses lists and watches over all namespaces";
        Some(self.finding(Rule::ScopeGap, what, "add clusterScope: true", Some(witness)))
    }

    fn check_list_without_watch(&self) -> Option<Finding> {
        if list_matches(&self.rule.verbs, "watch") {
            return None;
        }
        let witness = self.find_missed_variant(&["list"], |info| ("watch", &info.namespace))?;
        let what = "takes lists but misses streaming lists, whose verb is watch";
        Some(self.finding(Rule::ListWithoutWatch, what, "add the verb watch", Some(witness)))
    }

    fn check_all_resources_exempt(&self) -> Option<Finding> {
        if self.schema.level() != EXEMPT || !self.matches_all_resources() {
            return None;
        }
        let clause = RuleClause::from(self.rule.clone());
        let taken = self
            .prober
            .probe_clause(self.users, &clause)
            .find(|probe| self.schema.is_first_match_for(probe));
        let what = "exempts all resources: nothing limits these clients if they misbehave";
        let fix = "give them a level of their own, or name the few resources that must not wait";
        Some(self.finding(Rule::WideExempt, what, fix, taken.as_ref().map(Probe::witness)))
    }

    /// Reports a rule that matches all resources but lets discovery (`GET /apis`) go to another
    /// priority level.
    fn check_missing_discovery(&self) -> Option<Finding> {
        if !self.matches_all_resources() || !list_matches(&self.rule.verbs, "get") {
            return None;
        }
        let discovery = |user| self.prober.classify_sample(user, ("GET", "/apis".to_owned()));
        let missed = self
            .users
            .iter()
            .filter_map(discovery)
            .find(|it| self.schema.lets_fall_to_other_level(it))?;
        let what = "takes all resources, but not the discovery that clients start with";
        let fix = "add nonResourceRules for /api, /api/*, /apis and /apis/*";
        Some(self.finding(Rule::DiscoveryGap, what, fix, Some(missed.witness())))
    }

    /// Reports a FlowSchema that handles a service account's Lease renewals together with its other
    /// requests. Under load, the client could then lose its leader election.
    fn check_leases_not_isolated(&self) -> Option<Finding> {
        if [EXEMPT, LEADER_ELECTION].contains(&self.schema.level()) {
            return None;
        }
        let clause = RuleClause::from(self.rule.clone());
        let mut all_rules = self.schema.object.spec.rules.iter().flat_map(|it| &it.resource_rules);
        let renewal = self.users.iter().find_map(|user| {
            let account = ServiceAccountName::from_user_name(&user.name)?;
            let renewal = clause::resource_request(
                "update",
                "coordination.k8s.io",
                "leases",
                account.namespace,
            );
            let renewal = self.prober.classify_sample(user, renewal)?;
            (self.schema.is_first_match_for(&renewal)
                && clause.matches(&renewal.info.flow_control_target()))
            .then_some(renewal)
        })?;
        all_rules.find(|rule| rule.resources.iter().any(|resource| resource != "leases"))?;
        let what = &format!("puts {LEASES_IN_BULK}");
        let fix =
            "send get, create and update of leases to level leader-election, in an earlier schema";
        Some(self.finding(Rule::LeasesInBulk, what, fix, Some(renewal.witness())))
    }
}

fn check_missing_distinguisher(prober: &Prober<'_>, schema: ActiveSchema<'_>) -> Option<Finding> {
    let queuing = prober.configuration.seating.levels().get(schema.level())?.spec.queuing()?;
    let queues = queuing.dealer.deck_size();
    let hand = queuing.dealer.hand_size();
    (schema.object.spec.distinguisher_method.is_none() && queues > hand).then(|| {
        let name = schema.name();
        let level = schema.level();
        let message = format!(
            "schema {name} is one flow: all its clients share {hand} of the {queues} queues of level {level}"
        );
        let fix = "set distinguisherMethod to ByUser or ByNamespace";
        schema.linted_object().finding(Rule::OneFlow, "spec", message, fix)
    })
}
