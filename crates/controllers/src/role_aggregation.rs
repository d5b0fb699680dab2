//! Writes the rules of aggregated ClusterRoles (upstream: the clusterrole-aggregation controller).
//! Authorization seldom depends on it: see `rbac::aggregated`.

mod stale;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use api::selector::Selector;
use api::status::Status;
use auth::authorize::rbac::{AggregationRule, Role};
use auth::authorize::{Attributes, Authorization, ResourceTarget, Target};
use auth::internal::part_selectors;
use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};
use storage::cache::Freshness;
use tokio::time::{Instant, timeout};
use tuning::Tunable;

use self::stale::stale_roles;
use crate::authorization::check_write;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::hot_loops::HotLoops;
use crate::informer::{Informer, InformerEvent};
use crate::isolation::unless_rejected;
use crate::pause::pause_after;
use crate::reviewed::ReviewedWrites;
use crate::{Client, Controller, users};
use registry::internal::mentions;
use registry::internal::own_writes::write_needs_admission;
use registry::objects::{ObjectEntry, ObjectStore};
use registry::write::WriteContext;
use registry::{Registry, Subresource};

const GROUP: &str = "rbac.authorization.k8s.io";
const FIELD_MANAGER: &str = "clusterrole-aggregation-controller";
/// What a write needs. Without `escalate`, nobody can change the rules of an aggregated role.
const VERBS: [&str; 2] = ["patch", "escalate"];
/// Concurrent writes share a disk sync, but each holds a whole role in memory.
const CONCURRENCY: Tunable = Tunable::new(16);
/// How long a start waits for an authorization webhook to let the roles be written.
const START_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The new rules of the out-of-date roles, by name.
type Stale = BTreeMap<String, Vec<Arc<Value>>>;

/// Syncs now and after every change of an aggregated role or of a role that one selects.
pub(super) async fn start(client: &Client) -> Result<(), Error> {
    let cluster_roles = ResourceClient::find(client, GROUP, "clusterroles")?;
    let mut informer = Informer::new(client, |store| {
        store.resource.is_typed() && store.resource.kind.kind == "ClusterRole"
    });
    informer.catch_up();
    let hot_loops = Arc::new(HotLoops::of_optional("clusterrole-aggregation").with_short_pauses());
    let writes = ReviewedWrites::new(client, "clusterroles");
    let mut selectors = None;
    // An authorization webhook may be down, so the start waits for it only in `wait_until_filled`.
    if client.held_until.is_none() && client.authorizer.remote().is_none() {
        selectors = logged(pass(&cluster_roles, &hot_loops, &writes).await);
    }
    client.spawn(async move {
        if selectors.is_none() {
            selectors = logged(pass(&cluster_roles, &hot_loops, &writes).await);
        }
        loop {
            tokio::select! {
                event = informer.next() => {
                    if selectors.as_ref().is_some_and(|selectors| !matters(&event, selectors)) {
                        continue;
                    }
                }
                () = hot_loops.any_due() => {}
                _ = writes.due() => {}
            }
            while informer.next_ready().is_some() {}
            let begin = Instant::now();
            selectors = logged(pass(&cluster_roles, &hot_loops, &writes).await);
            tokio::time::sleep(pause_after(begin.elapsed())).await;
        }
    });
    Ok(())
}

/// Behind an authorization webhook only stored rules count, so a start waits until they are written.
pub(crate) async fn wait_until_filled(client: &Client) -> Result<(), Error> {
    let is_behind_webhook = client.roles.in_force.is_followed()
        && client.authorizer.remote().is_some()
        && !is_authorized(|request| client.authorizer.authorize(request));
    if !is_behind_webhook {
        return Ok(());
    }
    let client = client.of_controller(Controller::RoleAggregation);
    let cluster_roles = ResourceClient::find(&client, GROUP, "clusterroles")?;
    if !matches!(timeout(START_TIMEOUT, allowed_writes(&cluster_roles)).await, Ok(Ok(()))) {
        tracing::warn!("the start goes on before the aggregated ClusterRoles have their rules");
    }
    Ok(())
}

/// Ends once the controller has written each role for which it is authorized.
async fn allowed_writes(cluster_roles: &ResourceClient) -> Result<(), Error> {
    let (_, stale) = find_stale(cluster_roles).await?;
    let mut awaited = Vec::new();
    for name in stale.into_keys() {
        if authorize_write(cluster_roles, &name).await.is_ok() {
            awaited.push(name);
        }
    }
    while !awaited.is_empty() {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (_, stale) = find_stale(cluster_roles).await?;
        awaited.retain(|name| stale.contains_key(name));
    }
    Ok(())
}

/// After a failed pass there are no selectors, so that any event causes another.
fn logged(passed: Result<Vec<Selector>, Error>) -> Option<Vec<Selector>> {
    passed
        .inspect_err(|error| {
            tracing::error!(error = error.to_string(), "ClusterRoles could not be aggregated");
        })
        .ok()
}

fn matters(event: &InformerEvent, selectors: &[Selector]) -> bool {
    let InformerEvent::Changed(_, event) = event else { return true };
    event.previous.iter().chain([&event.current]).any(|role| is_concerned(role, selectors))
}

/// Few roles have one, so the others are not parsed.
fn aggregation_rule(entry: &ObjectEntry) -> Option<AggregationRule> {
    mentions(&entry.object, r#""aggregationRule":"#).then_some(())?;
    entry.object.parse::<Role>().ok()?.aggregation_rule
}

fn is_concerned(role: &ObjectEntry, selectors: &[Selector]) -> bool {
    let labels = &role.object.metadata.labels;
    selectors.iter().any(|selector| selector.matches(labels)) || aggregation_rule(role).is_some()
}

/// The selectors of all aggregated roles, and the roles that must be written.
async fn find_stale(cluster_roles: &ResourceClient) -> Result<(Vec<Selector>, Stale), Error> {
    let list = cluster_roles.store.cache.list(Freshness::Consistent).await?;
    let rules = list.entries.iter().filter_map(aggregation_rule);
    let selectors: Vec<_> = rules.flat_map(|rule| part_selectors(&rule)).collect();
    let concerned = list.entries.iter().filter(|role| is_concerned(role, &selectors));
    let concerned =
        concerned.map(|role| role.object.value(&cluster_roles.store.resource)).collect();
    Ok((selectors, stale_roles(concerned)))
}

/// Writes the aggregated roles; returns their selectors.
async fn pass(
    cluster_roles: &ResourceClient,
    hot_loops: &Arc<HotLoops>,
    writes: &ReviewedWrites,
) -> Result<Vec<Selector>, Error> {
    let (selectors, stale) = find_stale(cluster_roles).await?;
    let written = stream::iter(stale).map(|(name, rules)| async move {
        let write = write(cluster_roles.clone(), Arc::clone(hot_loops), name.clone(), rules);
        let needs_admission =
            || needs_admission(&cluster_roles.client, &cluster_roles.store, &name);
        unless_rejected(
            "clusterroles",
            &name,
            writes.run(&name, needs_admission, Box::pin(write)).await,
        )
    });
    let written: Vec<_> = written.buffer_unordered(CONCURRENCY.get()).collect().await;
    written.into_iter().collect::<Result<(), _>>()?;
    Ok(selectors)
}

/// Whether a webhook or policy may deny the write to a role.
pub(crate) fn needs_admission(registry: &Registry, roles: &Arc<ObjectStore>, name: &str) -> bool {
    write_needs_admission(&WriteContext::internal(
        registry,
        roles,
        "",
        ("", name),
        Subresource::NONE,
    ))
}

/// Whether the controller may write every ClusterRole.
pub(crate) fn is_authorized(authorize: impl Fn(&Attributes<'_>) -> Authorization) -> bool {
    let user = users::of(Controller::RoleAggregation).user();
    let roles = ResourceTarget { group: GROUP, resource: "clusterroles", ..Default::default() };
    VERBS.into_iter().all(|verb| {
        authorize(&Attributes { user, verb, target: Target::Resource(roles) }).is_allowed()
    })
}

/// Whether a role's rules stay when it has no parts, because the controller is not their only manager.
pub(crate) fn has_own_rules(role: &Value) -> bool {
    let entries = role.member("metadata").items("managedFields").iter();
    let managers = entries.filter(|entry| entry["fieldsV1"].get("f:rules").is_some());
    !managers.map(|entry| entry.text("manager")).eq([FIELD_MANAGER])
}

async fn authorize_write(cluster_roles: &ResourceClient, name: &str) -> Result<(), Status> {
    let context = cluster_roles.context(FIELD_MANAGER, "", name, Subresource::NONE);
    for verb in VERBS {
        check_write(&cluster_roles.client, verb, &context).await?;
    }
    Ok(())
}

async fn write(
    cluster_roles: ResourceClient,
    hot_loops: Arc<HotLoops>,
    name: String,
    rules: Vec<Arc<Value>>,
) -> Result<(), Status> {
    let mut context = cluster_roles.context(FIELD_MANAGER, "", &name, Subresource::NONE);
    context.options.names_manager = true;
    let mut applied = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": { "name": name },
    });
    if !rules.is_empty() {
        applied["rules"] = rules.into_iter().map(Arc::unwrap_or_clone).collect();
    }
    authorize_write(&cluster_roles, &name).await?;
    let apply = context.update(|live| context.applied(Some(live), &applied, true));
    match hot_loops.write(&context, applied.to_string(), apply).await {
        // Deleted meanwhile, or changed, which triggers another pass.
        Ok(_) | Err(Status { code: 404 | 409, .. }) => Ok(()),
        Err(status) => Err(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let selectors = part_selectors(&aggregation_rule(&aggregated).unwrap());
        assert!(is_concerned(&aggregated, &[]));
        let part = role("b", json!({ "metadata": { "labels": { "part": "true" } } })).await;
        assert!(is_concerned(&part, &selectors));
        let other =
            role("c", json!({ "metadata": { "labels": { "aggregationRule": "b" } } })).await;
        assert!(!is_concerned(&other, &selectors));
    }
}
