//! Looks up the stored objects that a token depends on.

use std::sync::Arc;

use api::json::Fields as _;
use api::time::Timestamp;
use auth::authenticate::service_account::{LiveObject, ObjectKind, ObjectLookup};
use auth::authenticate::{BOOTSTRAP_TOKEN_NAMESPACE, SecretLookup, StoredSecret};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use registry::catalog::Catalog;
use registry::objects::Stores;

pub(super) struct StoredObjects(pub(super) Arc<Catalog>);

impl ObjectLookup for StoredObjects {
    fn find(&self, kind: ObjectKind, namespace: &str, name: &str) -> Option<LiveObject> {
        let plural = match kind {
            ObjectKind::ServiceAccount => "serviceaccounts",
            ObjectKind::Pod => "pods",
            ObjectKind::Secret => "secrets",
            ObjectKind::Node => "nodes",
        };
        live_object(&self.0.peek().stores, plural, namespace, name)
    }
}

/// Looks up an object of the core API group, and returns the metadata needed to validate a token.
pub(super) fn live_object(
    stores: &Stores,
    plural: &str,
    namespace: &str,
    name: &str,
) -> Option<LiveObject> {
    let found = stores.peek("", plural, namespace, name)?;
    let metadata = &found.object.metadata;
    Some(LiveObject {
        uid: metadata.uid.clone(),
        deleted_unix_seconds: metadata.deletion_timestamp.map(Timestamp::unix_seconds),
    })
}

impl SecretLookup for StoredObjects {
    fn find(&self, name: &str) -> Option<StoredSecret> {
        let served = self.0.peek();
        let store = served.stores.find("", "secrets")?;
        let found = served.stores.peek("", "secrets", BOOTSTRAP_TOKEN_NAMESPACE, name)?;
        let secret = found.object.value(&store.resource);
        let data = secret["data"].as_object().into_iter().flatten();
        let data = data
            .filter_map(|(key, value)| Some((key.clone(), STANDARD.decode(value.as_str()?).ok()?)));
        Some(StoredSecret {
            secret_type: secret.text("type").to_owned(),
            is_being_deleted: found.object.metadata.deletion_timestamp.is_some(),
            data: data.collect(),
        })
    }

    fn unix_seconds(&self, time: &str) -> Option<i64> {
        time.parse::<Timestamp>().ok().map(Timestamp::unix_seconds)
    }
}
