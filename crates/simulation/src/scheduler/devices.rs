//! Tracks which ResourceClaims and ResourceClaimTemplates exist, because a pod cannot be scheduled
//! without them. Device allocation is not simulated, so only their names are kept.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use serde_json::Value;

use crate::cluster::object::Object;

/// The kind of object that an entry in a pod's `spec.resourceClaims` refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClaimKind {
    /// A ResourceClaim.
    Claim,
    /// A ResourceClaimTemplate.
    Template,
}

/// The claims and templates that pods can use, by kind, namespace and name.
#[derive(Debug, Default)]
pub(crate) struct DeviceClaims(BTreeSet<(ClaimKind, String, String)>);

impl DeviceClaims {
    /// Adds or removes a claim or template. Returns whether it has become usable.
    pub(crate) fn set(
        &mut self,
        kind: ClaimKind,
        namespace: &str,
        name: &str,
        is_usable: bool,
    ) -> bool {
        let key = (kind, namespace.to_owned(), name.to_owned());
        if !is_usable {
            self.0.remove(&key);
        }
        is_usable && self.0.insert(key)
    }

    /// Removes all claims, or all templates.
    pub(crate) fn clear(&mut self, kind: ClaimKind) {
        self.0.retain(|key| key.0 != kind);
    }

    /// Whether all ResourceClaims and templates that the pod refers to are usable.
    /// Upstream: `DynamicResources.PreEnqueue`.
    pub(crate) fn has_required_claims(&self, pod: &Object) -> bool {
        let mut wanted = pod.pod.device_claims.iter();
        wanted.all(|(kind, name)| {
            self.0.contains(&(*kind, pod.id.namespace.to_string(), name.clone()))
        })
    }
}

/// Returns the ResourceClaims and templates that must exist before a pod can be scheduled. If the
/// pod's status names a claim generated from a template, that claim is returned instead of the
/// template.
pub(crate) fn required_claims(spec: &Value, status: &Value) -> Box<[(ClaimKind, String)]> {
    let made = status.items("resourceClaimStatuses").iter();
    let made: BTreeMap<_, _> = made.map(|it| (it.text("name"), it)).collect();
    let wanted = spec.items("resourceClaims").iter().filter_map(|claim| {
        let (kind, name) = match made.get(claim.text("name")) {
            _ if claim.has("resourceClaimName") => {
                (ClaimKind::Claim, claim.member("resourceClaimName"))
            }
            Some(made) => (ClaimKind::Claim, made.member("resourceClaimName")),
            None => (ClaimKind::Template, claim.member("resourceClaimTemplateName")),
        };
        Some((kind, name.as_str()?.to_owned()))
    });
    wanted.collect()
}
