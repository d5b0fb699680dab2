//! Allows a ResourceClaim or its template to request admin access to devices only if its namespace
//! has the admin-access label.

use api::json::Fields;
use api::status::Status;
use auth::authorize::Authorizer;
use features::Change;
use serde_json::Value;
use validation::field::{Error, Path};

use super::{ResourceHook, claim_status};
use crate::errors;
use crate::write::WriteContext;

pub(super) const PLURALS: [&str; 2] = ["resourceclaims", "resourceclaimtemplates"];
const LABEL: &str = "resource.kubernetes.io/admin-access";

pub(super) struct AdminAccess;

/// Returns the path of the first field that requests admin access in this write, if any.
fn admin_access_path(object: &Value, old: Option<&Value>) -> Option<Path> {
    let Some(old) = old else {
        let spec = object.member("spec");
        let spec = if spec.has("spec") { spec.member("spec") } else { spec };
        let mut requests = spec.member("devices").items("requests").iter();
        let index = requests.position(|each| each.member("exactly").flag("adminAccess"))?;
        return Some(
            Path::new("spec").child("devices").child("requests").index(index).child("adminAccess"),
        );
    };
    // The spec is immutable, so an update can add admin access only in `status.allocation`.
    let allocated = |claim: &Value| {
        let devices = claim.member("status").member("allocation").member("devices");
        devices.items("results").iter().position(|each| each.flag("adminAccess"))
    };
    let index = allocated(object)?;
    if allocated(old).is_some() {
        return None;
    }
    let results = Path::new("status").child("allocation").child("devices").child("results");
    Some(results.index(index).child("adminAccess"))
}

impl ResourceHook for AdminAccess {
    fn covers_status(&self) -> bool {
        true
    }

    fn validate(
        &self,
        write: &WriteContext<'_>,
        authorizer: &dyn Authorizer,
        object: &Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        if let Some(old) = old
            && write.subresource.is_status()
        {
            let missing = claim_status::missing_permissions(write, authorizer, object, old);
            errors::invalid(write.resource, write.name, &missing)?;
        }
        Ok(())
    }

    fn error(
        &self,
        write: &WriteContext<'_>,
        object: &Value,
        old: Option<&Value>,
    ) -> Option<Error> {
        let path = admin_access_path(object, old)?;
        let is_renamed = write.registry.catalog.features().has(Change::AdminAccessLabel);
        let label = if is_renamed { LABEL } else { "resource.k8s.io/admin-access" };
        let namespace = write.registry.served().stores.peek("", "namespaces", "", write.namespace);
        if namespace.is_some_and(|found| {
            serde_json::json!(found.object.metadata.labels).text(label) == "true"
        }) {
            return None;
        }
        let detail = format!(
            "admin access to devices requires the `{label}: true` label on the containing namespace"
        );
        Some(Error::forbidden(&path, detail))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::TestCluster;

    #[tokio::test]
    async fn admin_access_needs_a_labelled_namespace() {
        let mut cluster = TestCluster::start().await;
        cluster.registry.hooks.0.push(("resource.k8s.io", &PLURALS, Box::new(AdminAccess)));
        for (name, is_allowed) in [("true", true), ("false", false)] {
            let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {LABEL: name}}});
            cluster.create(&namespace).await.unwrap();
            let request =
                json!({"name": "a", "exactly": {"deviceClassName": "a", "adminAccess": true}});
            let claim = json!({"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim",
                "metadata": {"name": "a", "namespace": name}, "spec": {"devices": {"requests": [request]}}});
            match cluster.create(&claim).await {
                Ok(_) => assert!(is_allowed),
                Err(status) => assert!(!is_allowed && status.message.contains(LABEL), "{status:?}"),
            }
        }
    }
}
