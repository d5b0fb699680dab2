//! Writes `observedGeneration` and the type-checking warnings of ValidatingAdmissionPolicies
//! (upstream: the validatingadmissionpolicy-status controller).

use std::collections::BTreeMap;
use std::sync::Arc;

use api::json::Fields as _;
use api::status::Status;
use expressions::admission::{CheckedKind, TypeWarning, type_warnings};
use serde_json::{Value, json};
use storage::Revision;
use storage::cache::Freshness;

use crate::Client;
use crate::authorization::check_write;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::hot_loops::HotLoops;
use crate::isolation::unless_rejected;
use crate::reviewed::back_off;
use crate::watched::{WatchSet, find_all};
use registry::Subresource;
use registry::blocking;
use registry::internal::serving::{self, Location};
use registry::objects::metadata;
use registry::resources::Resource;

const GROUP: &str = "admissionregistration.k8s.io";
const FIELD_MANAGER: &str = "validatingadmissionpolicy-status";
/// How many kinds one rule is checked against.
const KINDS_MAX: usize = 10;

/// Type-checks each policy when its spec changes.
pub(super) fn start(client: &Client) -> Result<(), Error> {
    let mut watches = WatchSet::new(find_all(client, GROUP, &["validatingadmissionpolicies"])?);
    client.spawn(async move {
        let hot_loops = HotLoops::of_optional("validatingadmissionpolicy-status");
        let mut checked = Revision(0);
        let mut failures = 0_u32;
        loop {
            for policies in &watches.clients {
                match pass(policies, &hot_loops, checked).await {
                    Ok(revision) => (checked, failures) = (revision, 0),
                    Err(error) => {
                        failures = failures.saturating_add(1);
                        tracing::error!(%error, "the types of policies could not be checked");
                    }
                }
            }
            tokio::select! {
                () = watches.changed() => {}
                () = tokio::time::sleep(back_off(failures)), if failures > 0 => {}
                () = hot_loops.any_due() => checked = Revision(0),
            }
        }
    });
    Ok(())
}

/// Checks the policies that changed after `checked`; returns the revision that it got to.
async fn pass(
    policies: &ResourceClient,
    hot_loops: &HotLoops,
    checked: Revision,
) -> Result<Revision, Error> {
    let list = policies.store.cache.list(Freshness::Consistent).await?;
    let mut result = Ok(());
    for entry in list.entries.iter().filter(|entry| entry.modified > checked) {
        let policy = entry.object.value(&policies.store.resource);
        if is_stale(&policy) {
            result = result.and(write(policies, hot_loops, &policy).await);
        }
    }
    result?;
    Ok(list.entries.iter().map(|entry| entry.modified).fold(checked, Revision::max))
}

fn is_stale(policy: &Value) -> bool {
    let observed = policy["status"]["observedGeneration"].as_i64().unwrap_or(0);
    policy["metadata"]["generation"].as_i64().unwrap_or(0) > observed
}

async fn write(
    policies: &ResourceClient,
    hot_loops: &HotLoops,
    policy: &Value,
) -> Result<(), Error> {
    let warnings = warnings(&policies.client, &policy["spec"]);
    let name = metadata::text(policy, "name");
    let mut type_checking = json!({});
    if !warnings.is_empty() {
        let warnings = warnings.into_iter().map(|TypeWarning { field_ref, warning }| {
            json!({ "fieldRef": field_ref, "warning": warning })
        });
        type_checking["expressionWarnings"] = warnings.collect();
    }
    let applied = json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingAdmissionPolicy",
        "metadata": { "name": name },
        "status": {
            "observedGeneration": policy["metadata"]["generation"],
            "typeChecking": type_checking,
        },
    });
    let context = policies.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    check_write(&policies.client, "patch", &context).await?;
    let apply = context.update(|live| context.applied(Some(live), &applied, true));
    match hot_loops.write(&context, applied.to_string(), apply).await {
        // Deleted meanwhile, or changed, which triggers another pass.
        Ok(_) | Err(Status { code: 404 | 409, .. }) => Ok(()),
        Err(status) => unless_rejected("validatingadmissionpolicies", name, Err(status)),
    }
}

fn warnings(client: &Client, spec: &Value) -> Vec<TypeWarning> {
    let kinds = kinds(client, &spec["matchConstraints"]["resourceRules"]);
    let (served, kind) = (client.served(), spec.member("paramKind"));
    let params = match serving::locate(&served, kind.text("apiVersion"), kind.text("kind")) {
        Location::Local(resource, _) => Some(Arc::clone(resource.type_def())),
        Location::Aggregated(_) | Location::Unserved => None,
    };
    // Blocks while another thread compiles the expressions.
    blocking::run(true, || type_warnings(spec, &kinds, params.as_deref()))
}

/// The kinds that the rules name without wildcards, sorted.
fn kinds(client: &Client, rules: &Value) -> Vec<CheckedKind> {
    let served = client.served();
    let mut found: BTreeMap<(String, String, String), CheckedKind> = BTreeMap::new();
    for rule in rules.as_array().into_iter().flatten() {
        let [groups, versions, mut plurals] =
            ["apiGroups", "apiVersions", "resources"].map(|field| sorted(&rule[field]));
        if groups.iter().chain(&versions).any(|name| name.contains('*')) {
            continue;
        }
        plurals.retain(|plural| !plural.contains(['*', '/']));
        let mut count = 0;
        // Only what is served is combined, because each of the three lists may be long.
        let groups = groups.iter().filter(|group| served.resources.has_group(group));
        let pairs = groups.flat_map(|group| versions.iter().map(move |version| (group, version)));
        for (group, version) in
            pairs.filter(|(group, version)| served.resources.has_version(group, version))
        {
            for plural in &plurals {
                let resource = served.resources.find(group, version, plural);
                let Some(resource) = resource.filter(|it| !serving::is_taken_over(&served, it))
                else {
                    continue;
                };
                let kind = &resource.kind;
                let key = (kind.group.clone(), kind.version.clone(), kind.kind.clone());
                found.insert(key, checked(resource));
                count += 1;
                if count == KINDS_MAX {
                    return found.into_values().collect();
                }
            }
        }
    }
    found.into_values().collect()
}

fn checked(resource: &Resource) -> CheckedKind {
    let kind = &resource.kind;
    CheckedKind {
        name: format!("{}/{}, Kind={}", kind.group, kind.version, kind.kind),
        type_def: Arc::clone(resource.type_def()),
    }
}

fn sorted(list: &Value) -> Vec<&str> {
    let list = list.as_array().into_iter().flatten();
    let mut list: Vec<&str> = list.filter_map(Value::as_str).collect();
    list.sort_unstable();
    list.dedup();
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_is_checked_once_per_generation() {
        let policy = |generation: i64, status: Value| json!({ "metadata": { "generation": generation }, "status": status });
        assert!(is_stale(&policy(1, json!({}))));
        assert!(is_stale(&policy(2, json!({ "observedGeneration": 1 }))));
        assert!(!is_stale(&policy(2, json!({ "observedGeneration": 2 }))));
    }
}
