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
