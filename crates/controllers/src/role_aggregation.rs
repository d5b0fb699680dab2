//! Writes the rules of aggregated ClusterRoles (upstream: the clusterrole-aggregation controller).
//! Authorization seldom depends on it: see `rbac::aggregated`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::json::Fields as _;
use api::status::Status;
use auth::authorize::rbac::{AggregationRule, LabelSelector, Role};
use futures_util::{StreamExt as _, stream};
use serde::Deserialize as _;
use serde_json::{Value, json};
use storage::cache::Freshness;
use tokio::time::Instant;
use tuning::Tunable;

use crate::Client;
use crate::client::ResourceClient;
use crate::disputes::Disputes;
use crate::error::Error;
use crate::informer::{Informer, InformerEvent};
use crate::isolation::unless_rejected;
use crate::pause::pause_after;
use crate::reviewed::ReviewedWrites;
use registry::internal::mentions;
use registry::internal::own_writes::is_write_reviewed;
use registry::objects::{ObjectEntry, ObjectStore};
use registry::write::WriteContext;
use registry::{Registry, Subresource};

const GROUP: &str = "rbac.authorization.k8s.io";
const FIELD_MANAGER: &str = "clusterrole-aggregation-controller";
/// Concurrent writes share a disk sync, but each holds a whole role in memory.
const CONCURRENCY: Tunable = Tunable::new(16);

/// Syncs now and after every change of an aggregated role or of a role that one selects.
pub(super) async fn start(client: &Client) -> Result<(), Error> {
    let cluster_roles = ResourceClient::find(client, GROUP, "clusterroles")?;
    let mut informer = Informer::new(client, |store| {
        store.resource.is_typed() && store.resource.kind.kind == "ClusterRole"
    });
    informer.catch_up();
    let disputes = Arc::new(Disputes::of_optional("clusterrole-aggregation").with_short_pauses());
    let writes = ReviewedWrites::new(client, "clusterroles");
    let mut selectors = None;
    if client.held_until.is_none() {
        selectors = logged(pass(&cluster_roles, &disputes, &writes).await);
    }
    client.spawn(async move {
        if selectors.is_none() {
            selectors = logged(pass(&cluster_roles, &disputes, &writes).await);
        }
        loop {
            tokio::select! {
                event = informer.next() => {
                    if selectors.as_ref().is_some_and(|selectors| !matters(&event, selectors)) {
                        continue;
                    }
                }
                () = disputes.any_due() => {}
                _ = writes.due() => {}
            }
            while informer.next_ready().is_some() {}
            let begin = Instant::now();
            selectors = logged(pass(&cluster_roles, &disputes, &writes).await);
            tokio::time::sleep(pause_after(begin.elapsed())).await;
        }
    });
    Ok(())
}

/// After a failed pass there are no selectors, so that any event causes another.
fn logged(passed: Result<Vec<LabelSelector>, Error>) -> Option<Vec<LabelSelector>> {
    passed
        .inspect_err(|error| {
            tracing::error!(error = error.to_string(), "ClusterRoles could not be aggregated");
        })
        .ok()
}

fn matters(event: &InformerEvent, selectors: &[LabelSelector]) -> bool {
    let InformerEvent::Changed(_, event) = event else { return true };
    event.previous.iter().chain([&event.current]).any(|role| is_concerned(role, selectors))
}

/// Few roles have one, so the others are not parsed.
fn aggregation_rule(entry: &ObjectEntry) -> Option<AggregationRule> {
    mentions(&entry.object, r#""aggregationRule":"#).then_some(())?;
    entry.object.parse::<Role>().ok()?.aggregation_rule
}

fn is_concerned(role: &ObjectEntry, selectors: &[LabelSelector]) -> bool {
    let labels = &role.object.metadata.labels;
    selectors.iter().any(|selector| selector.matches(labels)) || aggregation_rule(role).is_some()
}

/// Writes the aggregated roles; returns their selectors.
async fn pass(
    cluster_roles: &ResourceClient,
    disputes: &Arc<Disputes>,
    writes: &ReviewedWrites,
) -> Result<Vec<LabelSelector>, Error> {
    let list = cluster_roles.store.cache.list(Freshness::Consistent).await?;
    let rules = list.entries.iter().filter_map(aggregation_rule);
    let selectors: Vec<_> = rules.flat_map(|rule| rule.cluster_role_selectors).collect();
    let concerned = list.entries.iter().filter(|role| is_concerned(role, &selectors));
    let concerned =
        concerned.map(|role| role.object.value(&cluster_roles.store.resource)).collect();
    let written = stream::iter(stale(concerned)).map(|(name, rules)| async move {
        let write = write(cluster_roles.clone(), Arc::clone(disputes), name.clone(), rules);
        let is_reviewed = || is_reviewed(&cluster_roles.client, &cluster_roles.store, &name);
        unless_rejected(
            "clusterroles",
            &name,
            writes.run(&name, is_reviewed, Box::pin(write)).await,
        )
    });
    let written: Vec<_> = written.buffer_unordered(CONCURRENCY.get()).collect().await;
    written.into_iter().collect::<Result<(), _>>()?;
    Ok(selectors)
}

/// Whether a webhook or policy may deny the write to a role.
pub(crate) fn is_reviewed(registry: &Registry, roles: &Arc<ObjectStore>, name: &str) -> bool {
    is_write_reviewed(&WriteContext::internal(registry, roles, "", ("", name), Subresource::NONE))
}

/// Whether a role's rules stay when it has no parts, because the controller is not their only manager.
pub(crate) fn has_own_rules(role: &Value) -> bool {
    let entries = role.member("metadata").items("managedFields").iter();
    let managers = entries.filter(|entry| entry["fieldsV1"].get("f:rules").is_some());
    !managers.map(|entry| entry.text("manager")).eq([FIELD_MANAGER])
}

async fn write(
    cluster_roles: ResourceClient,
    disputes: Arc<Disputes>,
    name: String,
    rules: Vec<Value>,
) -> Result<(), Status> {
    let mut context = cluster_roles.context(FIELD_MANAGER, "", &name, Subresource::NONE);
    context.options.names_manager = true;
    let mut applied = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": { "name": name },
    });
    if !rules.is_empty() {
        applied["rules"] = rules.into();
    }
    let apply = context.update(|live| context.applied(Some(live), &applied, true));
    match disputes.write(&context, applied.to_string(), apply).await {
        // Deleted meanwhile, or changed, which triggers another pass.
        Ok(_) | Err(Status { code: 404 | 409, .. }) => Ok(()),
        Err(status) => Err(status),
    }
}

/// A role, as JSON and decoded.
struct Stored {
    object: Value,
    role: Role,
}

/// The new rules of the out-of-date roles, by name. Aggregation can nest, so this iterates to a
/// fixed point, with at most one pass per role.
fn stale(roles: Vec<Value>) -> BTreeMap<String, Vec<Value>> {
    let read = |object: Value| Role::deserialize(&object).ok().map(|role| Stored { object, role });
    let mut roles: Vec<Stored> = roles.into_iter().filter_map(read).collect();
    roles.sort_by(|a, b| a.role.metadata.name.cmp(&b.role.metadata.name));
    let mut stale = BTreeMap::new();
    for _ in 0..roles.len() {
        let changed: Vec<_> = roles.iter().filter_map(|role| wanted(role, &roles)).collect();
        if changed.is_empty() {
            break;
        }
        for (name, rules) in changed {
            for stored in roles.iter_mut().filter(|stored| stored.role.metadata.name == name) {
                stored.object["rules"] = rules.clone().into();
            }
            stale.insert(name, rules);
        }
    }
    stale
}

/// A role's aggregated rules, if they differ from its current ones: ordered by selector, then by
/// source name, without duplicates.
fn wanted(role: &Stored, roles: &[Stored]) -> Option<(String, Vec<Value>)> {
    let name = &role.role.metadata.name;
    let (mut rules, mut seen) = (Vec::new(), BTreeSet::new());
    for selector in &role.role.aggregation_rule.as_ref()?.cluster_role_selectors {
        let picked = roles.iter().filter(|other| other.role.metadata.name != *name);
        for source in picked.filter(|other| selector.matches(&other.role.metadata.labels)) {
            for rule in rules_of(&source.object) {
                // Stored rules have their fields in one order.
                if seen.insert(rule.to_string()) {
                    rules.push(rule.clone());
                }
            }
        }
    }
    if rules.is_empty() && has_own_rules(&role.object) {
        return None;
    }
    (rules != rules_of(&role.object)).then(|| (name.clone(), rules))
}

fn rules_of(role: &Value) -> &[Value] {
    role["rules"].as_array().map(Vec::as_slice).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(verb: &str) -> Value {
        json!({ "verbs": [verb], "apiGroups": [""], "resources": ["pods"] })
    }

    fn source(name: &str, label: &str, verbs: &[&str]) -> Value {
        let rules: Vec<_> = verbs.iter().map(|verb| rule(verb)).collect();
        json!({ "metadata": { "name": name, "labels": { label: "true" } }, "rules": rules })
    }

    fn whole(name: &str, own: &str, parts: &str, rules: &[Value]) -> Value {
        json!({
            "metadata": { "name": name, "labels": { own: "true" } },
            "aggregationRule": { "clusterRoleSelectors": [{ "matchLabels": { parts: "true" } }] },
            "rules": rules,
        })
    }

    #[test]
    fn rules_are_aggregated_by_name_without_duplicates() {
        let stale = stale(vec![
            whole("view", "none", "to-view", &[]),
            source("b", "to-view", &["get", "list"]),
            source("a", "to-view", &["watch", "get"]),
            source("c", "to-edit", &["delete"]),
        ]);
        assert_eq!(stale["view"], [rule("watch"), rule("get"), rule("list")]);
        assert_eq!(stale.len(), 1);
    }

    #[test]
    fn aggregation_can_nest() {
        let stale = stale(vec![
            whole("admin", "none", "to-admin", &[]),
            whole("edit", "to-admin", "to-edit", &[]),
            source("x", "to-edit", &["get"]),
        ]);
        assert_eq!((&stale["admin"], &stale["edit"]), (&vec![rule("get")], &vec![rule("get")]));
    }

    #[test]
    fn extra_rules_are_removed_and_current_roles_are_unchanged() {
        let stale_role = whole("view", "none", "to-view", &[rule("get"), rule("own")]);
        let parts = source("x", "to-view", &["get"]);
        assert_eq!(stale(vec![stale_role, parts.clone()])["view"], [rule("get")]);
        let right = whole("view", "none", "to-view", &[rule("get")]);
        assert!(stale(vec![right, parts]).is_empty());
        assert!(stale(vec![whole("none", "none", "nothing", &[])]).is_empty());
    }

    #[test]
    fn aggregation_cycles_terminate() {
        let one = whole("one", "to-two", "to-one", &[rule("get")]);
        let two = whole("two", "to-one", "to-two", &[rule("list")]);
        assert!(stale(vec![one, two]).len() <= 2);
    }

    #[tokio::test]
    async fn only_aggregated_and_selected_roles_cause_a_pass() {
        let registry = registry::testing::TestCluster::start().await.registry;
        let client = Client::new(registry.into(), Default::default());
        let store = ResourceClient::find(&client, GROUP, "clusterroles").unwrap().store;
        let role = async |name: &str, role: Value| {
            store.create(&store.resource.key("", name), &role, Default::default()).await.unwrap()
        };
        let rule = json!({ "clusterRoleSelectors": [{ "matchLabels": { "part": "true" } }] });
        let aggregated = role("a", json!({ "metadata": {}, "aggregationRule": rule })).await;
        let selectors = aggregation_rule(&aggregated).unwrap().cluster_role_selectors;
        assert!(is_concerned(&aggregated, &[]));
        let part = role("b", json!({ "metadata": { "labels": { "part": "true" } } })).await;
        assert!(is_concerned(&part, &selectors));
        let other =
            role("c", json!({ "metadata": { "labels": { "aggregationRule": "b" } } })).await;
        assert!(!is_concerned(&other, &selectors));
    }
}
