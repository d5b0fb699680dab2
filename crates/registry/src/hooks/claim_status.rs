//! Checks the additional permissions, beyond `resourceclaims/status`, that are needed to change
//! some parts of a ResourceClaim's status.

use std::collections::BTreeSet;

use api::json::Fields;
use api::status::Status;
use auth::User;
use auth::authorize::{Attributes, Authorizer, ResourceTarget, Target};
use features::Gate;
use serde_json::{Value, json};
use validation::field::{Error, ErrorList, Path};

use super::unprivileged_user;
use crate::write::WriteContext;

const NODE_NAME: &str = "authentication.kubernetes.io/node-name";

pub(super) fn missing_permissions(
    write: &WriteContext<'_>,
    authorizer: &dyn Authorizer,
    claim: &Value,
    old: &Value,
) -> ErrorList {
    let is_on =
        write.registry.catalog.features().on(Gate::DRAResourceClaimGranularStatusAuthorization);
    let mut errors = ErrorList::default();
    if !is_on {
        return errors;
    }

    let Some(user) = unprivileged_user(write) else { return errors };
    let is_patch = write.options.recorder.as_ref().is_some_and(|request| request.is_patch());
    let verb = if is_patch { "patch" } else { "update" };

    let denial = |verb: &str, subresource, (namespace, name)| {
        let kind = &write.resource.kind;
        let group = &*kind.group;
        let version = &*kind.version;
        let resource = "resourceclaims";
        let target = ResourceTarget {
            group,
            version,
            resource,
            subresource,
            namespace,
            name,
            ..ResourceTarget::default()
        };
        let denied =
            authorizer.check(&Attributes { user, verb, target: Target::Resource(target) }).err()?;
        Some(
            Status::forbidden(write.resource.group_resource(), &denied.name, &denied.cause).message,
        )
    };

    let claim = write.resource.without_empty_fields(claim);
    let status = claim.member("status");
    let before = old.member("status");
    let path = Path::new("status");

    if ["allocation", "reservedFor"].iter().any(|field| status[field] != before[field])
        && let Some(why) = denial(verb, "binding", ("", ""))
    {
        let detail = format!(
            "changing status.allocation or status.reservedFor requires \
             resource=\"resourceclaims/binding\", verb=\"{verb}\" permission: {why}"
        );
        errors.push(Error::forbidden(&path.child("allocation"), detail));
    }

    // `status.devices` is dropped together with the allocation, which needs no driver permission.
    if !status.has("allocation") {
        return errors;
    }

    let scopes = is_service_account_on_allocated_node(user, status)
        .then_some("associated")
        .into_iter()
        .chain(["arbitrary"]);
    let verbs: Vec<_> = scopes.map(|scope| format!("{scope}-node:{verb}")).collect();
    for driver in changed_drivers(status, before) {
        let denials = verbs.iter().map(|verb| denial(verb, "driver", (write.namespace, driver)));
        if let Some(denials) = denials.collect::<Option<Vec<_>>>() {
            let detail = format!(
                "changing status.devices requires resource=\"resourceclaims/driver\", \
                 verb=\"[{}]\" permission: {}",
                verbs.join(" "),
                denials[0]
            );
            errors.push(Error::forbidden(&path.child("devices"), detail));
        }
    }
    errors
}

fn changed_drivers<'s>(status: &'s Value, before: &'s Value) -> BTreeSet<&'s str> {
    let [new, old] = [status, before].map(|status| -> BTreeSet<_> {
        status
            .items("devices")
            .iter()
            .map(|device| (device.text("driver"), device.to_string()))
            .collect()
    });
    new.symmetric_difference(&old).map(|(driver, _)| *driver).collect()
}

/// Whether the user is a service account whose token is bound to a node, and the claim is allocated
/// to exactly that node.
fn is_service_account_on_allocated_node(user: &User, status: &Value) -> bool {
    let Some([node]) = user.extra.get(NODE_NAME).map(Vec::as_slice) else { return false };
    let only =
        json!([{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}]);
    user.name.starts_with("system:serviceaccount:")
        && status["allocation"]["nodeSelector"]["nodeSelectorTerms"] == only
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use auth::authorize::{Authorization, UserRules};

    use super::*;
    use crate::Subresource;
    use crate::hooks::Hooks;
    use crate::hooks::services::ServiceNetwork;
    use crate::testing::TestCluster;

    const ACCOUNT: &str = "system:serviceaccount:ns:driver";

    /// Allows only one verb on one subresource and name, written as `verb subresource/name`.
    struct OnePermission(&'static str);

    impl Authorizer for OnePermission {
        fn authorize(&self, attributes: &Attributes<'_>) -> Authorization {
            let Target::Resource(target) = &attributes.target else { panic!("not a resource") };
            let asked = format!("{} {}/{}", attributes.verb, target.subresource, target.name);
            if asked == self.0 { Authorization::ALLOW } else { Authorization::NO_OPINION }
        }

        fn rules_for(&self, _: &User, _: &str) -> UserRules {
            UserRules::default()
        }
    }

    /// The status of a device of the driver `gpu`.
    fn devices() -> Value {
        json!([{ "driver": "gpu", "pool": "p", "device": "d" }])
    }

    /// Starts a cluster with a claim whose device is on the node `n1`.
    async fn cluster_with_allocated_claim() -> (TestCluster, Value) {
        let mut cluster = TestCluster::start().await;
        let request = json!({ "name": "r", "exactly": { "deviceClassName": "c" } });
        let claim = json!({ "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim",
            "metadata": { "name": "a", "namespace": "ns" },
            "spec": { "devices": { "requests": [request] } } });
        let mut claim = cluster.create(&claim).await.unwrap();

        let result = json!({ "request": "r", "driver": "gpu", "pool": "p", "device": "d" });
        let node = json!({ "key": "metadata.name", "operator": "In", "values": ["n1"] });
        claim["status"]["allocation"] = json!({ "devices": { "results": [result] },
            "nodeSelector": { "nodeSelectorTerms": [{ "matchFields": [node] }] } });
        let claim = cluster.update(&claim, Subresource::STATUS).await.unwrap();
        cluster.registry.hooks = Hooks::built_in(ServiceNetwork::default(), false);
        (cluster, claim)
    }

    #[tokio::test]
    async fn the_status_of_a_device_needs_the_permission_for_its_driver_and_node() {
        let (mut cluster, mut claim) = cluster_with_allocated_claim().await;
        cluster.dry_run = true;
        claim["status"]["devices"] = devices();

        for (name, node, permission, is_allowed) in [
            (ACCOUNT, "n1", "associated-node:update driver/gpu", true),
            (ACCOUNT, "n2", "associated-node:update driver/gpu", false),
            ("alice", "n1", "associated-node:update driver/gpu", false),
            (ACCOUNT, "n1", "associated-node:update driver/other", false),
            ("alice", "n2", "arbitrary-node:update driver/gpu", true),
            (ACCOUNT, "n1", "update binding/", false),
        ] {
            let extra = [(NODE_NAME.to_owned(), vec![node.to_owned()])].into();
            cluster.user = Some(Arc::new(User { extra, ..User::new(name) }));
            cluster.registry.authorizer = Arc::new(OnePermission(permission));
            let row = format!("{name} on {node} with {permission}");
            match cluster.update(&claim, Subresource::STATUS).await {
                Ok(_) => assert!(is_allowed, "{row}"),
                Err(status) => {
                    let is_denied = status.message.contains("resourceclaims/driver");
                    assert!(is_denied && !is_allowed, "{row}: {status:?}");
                }
            }
        }
    }

    #[tokio::test]
    async fn deallocating_needs_the_binding_permission_and_none_for_the_driver() {
        let (mut cluster, mut claim) = cluster_with_allocated_claim().await;
        cluster.registry.authorizer = Arc::new(OnePermission("arbitrary-node:update driver/gpu"));
        claim["status"]["devices"] = devices();
        claim = cluster.update(&claim, Subresource::STATUS).await.unwrap();

        claim["status"] = json!({});
        let refusal = cluster.update(&claim, Subresource::STATUS).await.unwrap_err();
        assert!(refusal.message.contains("resourceclaims/binding"), "{refusal:?}");
        cluster.registry.authorizer = Arc::new(OnePermission("update binding/"));
        claim = cluster.update(&claim, Subresource::STATUS).await.unwrap();

        // The driver's permission is not checked without an allocation, so validation must refuse.
        claim["status"]["devices"] = devices();
        assert_eq!(cluster.update(&claim, Subresource::STATUS).await.unwrap_err().code, 422);
    }
}
