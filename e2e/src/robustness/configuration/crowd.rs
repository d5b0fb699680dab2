//! The crowd: ClusterRoles, CRDs, policies and FlowSchemas that affect no client, and only make the
//! server's configuration large.

use serde_json::{Value, json};

use super::{LEVELS, RBAC, definition, flow_schema, level, manifest, policy, writes_of};
use crate::case::Call;
use crate::rng::SeededRng;
use crate::robustness::session::{Session, apply, path_of};
use crate::robustness::stage::Shared;
use crate::robustness::tally::Count;

const RULES_PER_ROLE: usize = 3;

#[derive(Debug, Default)]
pub(in crate::robustness) struct Crowd {
    /// The number of ClusterRoles. Half of them have rules and a `team` label. Each of the rest
    /// aggregates the roles of one team.
    pub(in crate::robustness) roles: usize,
    pub(in crate::robustness) teams: usize,
    /// How many CRDs, ValidatingAdmissionPolicies and FlowSchemas there are, of each.
    pub(in crate::robustness) others: usize,
}

impl Crowd {
    pub(super) fn manifests(&self) -> impl Iterator<Item = Value> {
        (0..self.roles).map(|number| self.role(number)).chain((0..self.others).flat_map(others))
    }

    /// Estimates the memory of one copy of all these objects. The aggregated rules are most of it.
    pub(super) fn bytes(&self) -> usize {
        (self.roles / 2).pow(2) / self.teams.max(1) * RULES_PER_ROLE * 300 + self.others * 20_000
    }

    fn role(&self, number: usize) -> Value {
        let team = json!({ "team": (number % self.teams).to_string() });
        let rule = |at| {
            json!({
                "verbs": ["get"], "apiGroups": ["crowd"], "resources": [format!("r{number}-{at}")],
            })
        };
        let fields = if number < self.roles / 2 {
            json!({
                "metadata": { "labels": team },
                "rules": (0..RULES_PER_ROLE).map(rule).collect::<Value>(),
            })
        } else {
            json!({ "aggregationRule": { "clusterRoleSelectors": [{ "matchLabels": team }] } })
        };
        manifest(RBAC, "ClusterRole", &format!("crowd-{number}"), fields)
    }
}

fn others(number: usize) -> [Value; 4] {
    let name = format!("crowd-{number}");
    let constraints = json!({
        "resourceRules": writes_of(if number.is_multiple_of(8) { "secrets" } else { "services" }),
    });
    let [policy, binding] =
        policy(&name, &constraints, &format!("object.metadata.name != '{name}'"));
    let nobody = json!({ "kind": "User", "user": { "name": name } });
    let flow_schema = flow_schema(&name, 300, LEVELS[0], &nobody, &json!(["*"]));
    [policy, binding, flow_schema, definition(&format!("Crowd{number}"), &json!({}), false)]
}

/// Resizes one of the users' priority levels, or deletes and recreates an object of the crowd.
pub(in crate::robustness) fn churn(shared: &Shared, rng: &mut SeededRng) {
    let crowd = &shared.scenario.configuration.crowd;
    let mut admin = Session::admin(shared);
    let (manifest, is_deleted) = match rng.below(3) {
        0 if crowd.roles > 0 => (crowd.role(rng.index(crowd.roles)), true),
        1 if crowd.others > 0 => {
            let others = others(rng.index(crowd.others));
            (rng.pick(&others).clone(), true)
        }
        _ => (level(rng.pick::<&str>(&LEVELS), 10 + rng.below(90), 8 << rng.below(4)), false),
    };
    if is_deleted {
        let _either_way = admin.send(&Call::of("DELETE", path_of(&manifest)), &[200, 404, 409]);
    }
    if admin.send(&apply(&manifest), &[200, 201, 409]).is_ok() {
        shared.tally.add(Count::Changes, 1);
    }
}
