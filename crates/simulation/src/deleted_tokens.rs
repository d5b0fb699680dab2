//! Removes the name of a deleted token Secret from the `secrets` of its ServiceAccount.
//!
//! The account does not say which of its Secrets were tokens, so the cluster remembers each deletion
//! until the name is gone.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use serde_json::Value;

use crate::cluster::object::Object;
use crate::credentials::{ACCOUNT_NAME, ACCOUNT_UID};
use crate::{Cluster, Id, ReconcilePass, Resource};

/// For each ServiceAccount, the deleted token Secrets that it still lists.
pub(crate) type DeletedTokens = BTreeMap<Id, BTreeSet<String>>;

/// Updates the cluster's record after an object has replaced `old`, or `old` was removed. Returns
/// the account that has names to remove.
pub(crate) fn track(cluster: &mut Cluster, old: &Object) -> Option<Id> {
    let is_deleted_secret = old.id.resource == Resource::Secret
        && cluster.object(&old.id).is_none_or(|new| new.uid() != old.uid());
    let id = match old.id.resource {
        Resource::ServiceAccount => old.id.clone(),
        _ if is_deleted_secret => {
            Resource::ServiceAccount.id(&old.id.namespace, old.annotation(ACCOUNT_NAME)?)
        }
        _ => return None,
    };

    let mut names = cluster.deleted_tokens.remove(&id).unwrap_or_default();
    let account = cluster.object(&id)?;
    if is_deleted_secret && old.annotation(ACCOUNT_UID).is_none_or(|uid| uid == account.uid()) {
        names.insert(old.name().to_owned());
    }
    let listed =
        account.value().items("secrets").iter().filter_map(|it| names.take(it.text("name")));
    let listed: BTreeSet<_> = listed.collect();
    if listed.is_empty() {
        return None;
    }
    cluster.deleted_tokens.insert(id.clone(), listed);
    Some(id)
}

/// Upstream: `removeSecretReference`.
pub(crate) fn remove_names(pass: &mut ReconcilePass<'_>) {
    let account = pass.object;
    let Some(deleted) = pass.cluster.deleted_tokens.get(&account.id) else { return };
    let secrets = account.value().items("secrets").iter();
    let kept = secrets.filter(|secret| !deleted.contains(secret.text("name")));
    pass.update(account, |account| account.set("secrets", Value::from_iter(kept.cloned())));
}
