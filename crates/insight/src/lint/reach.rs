//! The lint rule `shadowed`: finds FlowSchemas and rules that get no requests, because earlier
//! FlowSchemas match them all.

use std::collections::BTreeSet;

use apf::classify::DistinguisherMethod;
use api::flowcontrol::v1::FlowSchema;

use super::prober::{ActiveSchema, Prober};
use super::{Finding, Rule, Severity, Witness, clause, identity};
use crate::configuration::level_name;

/// A finding's message lists at most this many shadowing FlowSchemas.
const LISTED_SCHEMAS_MAX: usize = 3;

/// A rule that gets no requests, because earlier FlowSchemas match them all.
struct ShadowedRule {
    number: usize,
    /// The positions of the earlier FlowSchemas.
    by: BTreeSet<usize>,
    witness: Witness,
}

/// Adds findings if the FlowSchema or any of its rules is shadowed. Returns whether a request may
/// reach the FlowSchema.
pub(super) fn check_reachable(
    prober: &Prober<'_>,
    schema: ActiveSchema<'_>,
    findings: &mut Vec<Finding>,
) -> bool {
    let mut is_reached = false;
    let mut shadowed = Vec::new();
    'rules: for (number, rule) in schema.object.spec.rules.iter().enumerate() {
        if rule.subjects.iter().any(identity::has_unknown_kind) {
            is_reached = true;
            continue;
        }

        let users = identity::sample_users_for_rule(rule, &prober.unnamed);
        let mut by = BTreeSet::new();
        let mut witness = None;
        for (_, clause) in clause::clauses_of_rule(rule) {
            for probe in prober.probe_clause(&users, &clause) {
                if schema.is_first_match_for(&probe) {
                    is_reached = true;
                    continue 'rules;
                }
                by.insert(probe.placed.route.position);
                witness.get_or_insert_with(|| probe.witness());
            }
        }
        shadowed.extend(witness.map(|witness| ShadowedRule { number, by, witness }));
    }

    if is_reached {
        findings.extend(shadowed.into_iter().map(|ShadowedRule { number, by, witness }| {
            let what = format!("rules[{number}] of schema {}", schema.name());
            shadowed_finding(prober, schema, &format!("spec.rules[{number}]"), &what, &by)
                .with_witness(witness)
        }));
    } else if let Some(first) = shadowed.first() {
        let by = shadowed.iter().flat_map(|rule| &rule.by).copied().collect();
        let what = format!("schema {}", schema.name());
        let finding = shadowed_finding(prober, schema, "spec.matchingPrecedence", &what, &by);
        findings.push(finding.with_witness(first.witness.clone()));
    }

    is_reached
}

fn shadowed_finding(
    prober: &Prober<'_>,
    schema: ActiveSchema<'_>,
    field: &str,
    what: &str,
    by: &BTreeSet<usize>,
) -> Finding {
    let earlier = || by.iter().map(|position| &prober.configuration.schemas()[*position]);
    let names =
        earlier().map(|it| format!("{} ({})", it.metadata.name, it.spec.matching_precedence));
    let mut names = names.take(LISTED_SCHEMAS_MAX).collect::<Vec<_>>().join(", ");
    if by.len() > LISTED_SCHEMAS_MAX {
        names += &format!(" and {} more", by.len() - LISTED_SCHEMAS_MAX);
    }

    if earlier().all(|it| has_equivalent_level_and_flows(prober, it, schema)) {
        let message =
            format!("{what} is redundant: its requests reach level {} by {names}", schema.level());
        let finding =
            schema.linted_object().finding(Rule::Shadowed, field, message, "none is needed");
        return Finding { severity: Severity::Note, ..finding };
    }

    let fix = match earlier().next().map(|first| first.spec.matching_precedence) {
        Some(precedence @ 3..) => {
            format!("set matchingPrecedence below {precedence}, or remove it")
        }
        _ => "remove it, or narrow the earlier schema if that is your own".to_owned(),
    };
    let message = format!("{what} gets no request: all go to {names}");
    schema.linted_object().finding(Rule::Shadowed, field, message, &fix)
}

/// Whether it is harmless that `earlier` shadows `schema`. Both must use the same priority level.
/// If that level has queues, `earlier` must also have the same distinguisher method, or `ByUser`
/// where `schema` has none, so that no flows are merged.
fn has_equivalent_level_and_flows(
    prober: &Prober<'_>,
    earlier: &FlowSchema,
    schema: ActiveSchema<'_>,
) -> bool {
    let level = prober.configuration.seating.levels().get(schema.level());
    let has_flows = level.is_some_and(|level| level.spec.queuing().is_some());
    let [theirs, own] = [earlier, schema.object]
        .map(|it| DistinguisherMethod::from_api(it.spec.distinguisher_method.as_ref()));
    let is_finer = (theirs, own) == (DistinguisherMethod::ByUser, DistinguisherMethod::None);
    level_name(earlier) == schema.level() && (!has_flows || theirs == own || is_finer)
}
