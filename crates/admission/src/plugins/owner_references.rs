//! OwnerReferencesPermissionEnforcement: an owner reference must not let a user delete an object,
//! or hold up a deletion, without the permission for that.
//!
//! Upstream: `gcPermissionsEnforcement.Validate` in `plugin/pkg/admission/gc`.

use std::collections::BTreeMap;

use api::json::Fields as _;
use api::quote::go_quote;
use auth::User;
use auth::authorize::{self, Deferred, ResourceTarget, Target, Verdict};
use registry::admission::{Admitting, Attributes, Operation, Phase, Plugin};
use registry::serving::{self, KindMapping};
use serde_json::Value;

const FINALIZERS: &str = "finalizers";

pub(crate) struct OwnerPermissions;

impl Plugin for OwnerPermissions {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        // A write to a pod's status cannot change its owners, whatever a kubelet sends.
        let is_pod_status = (request.group_kind(), request.subresource) == (("", "Pod"), "status");
        phase == Phase::Validate
            && matches!(request.operation, Operation::Create | Operation::Update)
            && !request.is_admitted
            && !is_pod_status
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, object: &'a Value) -> Admitting<'a> {
        Box::pin(async move {
            let new = owners(object);
            let old = request.old.map(owners).unwrap_or_default();
            let Some(user) = request.user.filter(|_| new != old) else { return Ok(()) };
            let blocking = newly_blocking(new, old);
            let check = |authorizer: &Deferred<'_>| {
                OwnerCheck { request, user, authorizer }.change(&blocking)
            };
            let checked = request.registry.deferred_authorizer().settle(check).await;
            checked.map_err(|denial| request.forbidden(object, &denial.to_string()))
        })
    }
}

/// Why a change of owners is forbidden, with kube-apiserver's messages.
#[derive(Debug, thiserror::Error)]
enum OwnerDenial {
    #[error("cannot set an ownerRef on a resource you can't delete: {0}")]
    Delete(String),
    #[error(
        "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set \
         finalizers on: {0}"
    )]
    Finalizers(String),
    #[error(
        "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for APIVersion \
         {api_version} Kind {kind}: no matches for kind {} in version {}",
        go_quote(.kind),
        go_quote(.api_version)
    )]
    UnknownKind { api_version: String, kind: String },
}

struct OwnerCheck<'a> {
    request: &'a Attributes<'a>,
    user: &'a User,
    authorizer: &'a Deferred<'a>,
}

impl OwnerCheck<'_> {
    fn change(&self, blocking: &[&Value]) -> Result<(), OwnerDenial> {
        let request = self.request;
        // A create needs no `delete` permission, because the user could just as well not have
        // created the object.
        if request.operation == Operation::Update {
            let target = ResourceTarget {
                group: &request.resource.kind.group,
                version: &request.resource.kind.version,
                resource: &request.resource.described.plural,
                subresource: request.subresource,
                namespace: self.namespace(),
                name: request.name,
                ..ResourceTarget::default()
            };
            self.may("delete", target).map_err(OwnerDenial::Delete)?;
        }

        let any_owner = ResourceTarget {
            group: "*",
            version: "*",
            resource: "*",
            subresource: FINALIZERS,
            name: "*",
            ..ResourceTarget::default()
        };
        // A user who may update all finalizers may also name an owner whose kind is not served yet.
        if blocking.is_empty() || self.may("update", any_owner).is_ok() {
            return Ok(());
        }
        blocking.iter().try_for_each(|owner| self.block(owner))
    }

    fn block(&self, owner: &Value) -> Result<(), OwnerDenial> {
        let api_version = owner.text("apiVersion");
        let kind = owner.text("kind");
        let unknown = || OwnerDenial::UnknownKind {
            api_version: api_version.to_owned(),
            kind: kind.to_owned(),
        };
        let KindMapping { plural, namespaced } =
            serving::mapping(&self.request.registry.catalog, api_version, kind)
                .ok_or_else(unknown)?;
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let target = ResourceTarget {
            group,
            version,
            resource: &plural,
            subresource: FINALIZERS,
            namespace: if namespaced { self.namespace() } else { "" },
            name: owner.text("name"),
            ..ResourceTarget::default()
        };
        self.may("update", target).map_err(OwnerDenial::Finalizers)
    }

    /// The namespace in the request's path, which for an existing Namespace is its own name.
    fn namespace(&self) -> &str {
        match (self.request.group_kind(), self.request.operation) {
            (("", "Namespace"), Operation::Update) => self.request.name,
            _ => self.request.namespace,
        }
    }

    /// Authorizes `verb` on `target`. The error text has the authorizer's reason and error,
    /// formatted as in kube-apiserver.
    fn may(&self, verb: &str, target: ResourceTarget<'_>) -> Result<(), String> {
        let asked =
            authorize::Attributes { user: self.user, verb, target: Target::Resource(target) };
        let Verdict { authorization, failure, .. } = self.authorizer.verdict(&asked);
        if authorization.is_allowed() {
            return Ok(());
        }
        Err(format!("{}, {}", authorization.reason, failure.as_deref().unwrap_or("<nil>")))
    }
}

fn owners(object: &Value) -> &[Value] {
    object.member("metadata").items("ownerReferences")
}

/// The references that block the deletion of their owner, and did not before.
fn newly_blocking<'v>(new: &'v [Value], old: &[Value]) -> Vec<&'v Value> {
    let blocks = |owner: &Value| owner.flag("blockOwnerDeletion");
    let blocked: BTreeMap<_, _> = old.iter().map(|it| (it.text("uid"), blocks(it))).collect();
    new.iter().filter(|it| blocks(it) && blocked.get(it.text("uid")) != Some(&true)).collect()
}
