//! Keeps the default roles and bindings, and takes what is stored into force.

use std::sync::Arc;

use api::status::Status;
use auth::authorize::rbac::bootstrap::BootstrapError;
use auth::authorize::rbac::{PolicyObjects, RbacAuthorizer, RbacIndex};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;
use storage::cache::Freshness;

use crate::Client;
use crate::client::ResourceClient;
use crate::watched::{Watched, find_all};
use registry::Subresource;
use registry::objects::metadata;
use registry::write::UpdatedObject;

const GROUP: &str = "rbac.authorization.k8s.io";
const FIELD_MANAGER: &str = "kube-apiserver";
/// The annotation by which an object of the default policy is kept complete.
const AUTOUPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";
/// So many writes are under way together, and share what it takes to make them last. Each holds its
/// object and what it is made from in memory.
const TOGETHER: usize = 32;

const PLURALS: [&str; 4] = ["clusterroles", "clusterrolebindings", "roles", "rolebindings"];

/// Creates what is missing of the default roles and bindings.
pub async fn create_defaults(
    client: &Client,
    objects: impl Iterator<Item = Result<Value, BootstrapError>>,
) -> Result<(), String> {
    let kinds = &find_all(client, GROUP, &PLURALS)?;
    let writes = objects.map(|object| async move {
        ensure(kinds, &object.map_err(|error| error.to_string())?).await
    });
    stream::iter(writes).buffer_unordered(TOGETHER).try_collect::<()>().await
}

/// Authorizes by the stored roles and bindings from now on.
pub async fn start(client: &Client, rbac: &Arc<RbacAuthorizer>) -> Result<(), String> {
    let mut watched = Watched::new(find_all(client, GROUP, &PLURALS)?);
    reload(&watched.kinds, rbac).await?;

    let rbac = Arc::clone(rbac);
    client.spawn(async move {
        loop {
            watched.changed().await;
            if let Err(error) = reload(&watched.kinds, &rbac).await {
                tracing::error!(%error, "the policy cannot be read");
            }
        }
    });
    Ok(())
}

async fn reload(kinds: &[ResourceClient], rbac: &RbacAuthorizer) -> Result<(), String> {
    let mut policy = PolicyObjects::default();
    for kind in kinds {
        let list = kind.store.cache.list(Freshness::Any).await.map_err(|e| e.to_string())?;
        let name = kind.store.resource.kind.kind.as_str();
        for entry in list.entries.iter() {
            // They are stored in the only version that is served.
            let mut text = serde_json::Deserializer::from_slice(entry.object.item_json());
            if let Err(error) = policy.read(name, &mut text) {
                tracing::error!(%error, key = entry.key.as_str(), "passed over");
            }
        }
    }
    rbac.replace(RbacIndex::build(&policy));
    Ok(())
}

/// Creates an object of the default policy, or completes the stored one if that is allowed.
async fn ensure(kinds: &[ResourceClient], object: &Value) -> Result<(), String> {
    let wanted = object["kind"].as_str().unwrap_or_default();
    let Some(kind) = kinds.iter().find(|kind| kind.store.resource.kind.kind == wanted) else {
        return Err(format!("{wanted} is no kind of policy"));
    };
    let (namespace, name) = (metadata::text(object, "namespace"), metadata::text(object, "name"));
    let context = kind.context(FIELD_MANAGER, namespace, name, Subresource::NONE);
    let write = async {
        let Some(live) = context.live().await? else {
            return kind.create_missing(&context, object).await;
        };
        let live = live.object.value(&kind.store.resource);
        if completed(&live, object).is_none() {
            return Ok(());
        }
        let propose = |live: &Value| {
            let object = completed(live, object).unwrap_or_else(|| live.clone());
            Ok(UpdatedObject { object, applied: false, uid: None })
        };
        context.update(propose).await.map(drop)
    };
    match write.await {
        Ok(()) => Ok(()),
        // Somebody else was quicker, or does not want it.
        Err(Status { code: 404 | 409, .. }) => Ok(()),
        Err(status) => Err(format!("{wanted} {name}: {}", status.message)),
    }
}

/// The stored object with the rules or subjects that it lacks; `None` if it lacks nothing, or its
/// owner keeps it.
fn completed(live: &Value, object: &Value) -> Option<Value> {
    if live["metadata"]["annotations"][AUTOUPDATE] != "true" {
        return None;
    }
    let mut completed = live.clone();
    let mut lacks = false;
    for member in ["rules", "subjects"] {
        let wanted = object[member].as_array().into_iter().flatten();
        let stored = live[member].as_array().cloned().unwrap_or_default();
        let missing: Vec<_> = wanted.filter(|item| !stored.contains(item)).cloned().collect();
        if !missing.is_empty() {
            lacks = true;
            completed[member] = [stored, missing].concat().into();
        }
    }
    lacks.then_some(completed)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn role(autoupdate: &str, verbs: &[&str]) -> Value {
        let rules: Vec<_> = verbs.iter().map(|verb| json!({ "verbs": [verb] })).collect();
        json!({ "metadata": { "annotations": { AUTOUPDATE: autoupdate } }, "rules": rules })
    }

    #[test]
    fn rules_that_were_taken_away_come_back_and_others_stay() {
        let completed = completed(&role("true", &["own"]), &role("true", &["get"])).unwrap();
        assert_eq!(completed, role("true", &["own", "get"]));
    }

    #[test]
    fn what_its_owner_keeps_is_left_alone() {
        assert_eq!(completed(&role("false", &[]), &role("true", &["get"])), None);
        assert_eq!(completed(&role("true", &["get", "own"]), &role("true", &["get"])), None);
    }
}
