//! The node authorizer. Kubelets may read the Secrets and ConfigMaps of the pods on their node, and
//! write their Node and its pods.
//!
//! Contention: the graph is locked to change the edges of one object, to remove those of one kind,
//! or to search the pods of one node.

mod edges;
mod graph;
pub mod restriction;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use api::quote::go_quote;
use features::{Features, Gate};
use parking_lot::RwLock;

use super::rbac::{PolicyRule, bootstrap};
use super::{Attributes, Authorization, Authorizer, Decision, ResourceTarget, Target, UserRules};
use crate::user::{NODE_PREFIX, NODES_GROUP, User};
use graph::{Graph, Vertex, VertexKind};

pub use edges::{GraphSource, NodeObject};

/// The namespace of the nodes' Leases.
const LEASE_NAMESPACE: &str = "kube-node-lease";
/// The default ClusterRole whose rules decide the requests that have no special handling.
const NODE_ROLE: &str = "system:node";

/// Authorizes the requests of kubelets, and has no opinion about other users.
#[derive(Debug)]
pub struct NodeAuthorizer {
    graph: RwLock<Graph>,
    rules: Vec<PolicyRule>,
    has_pod_certificates: bool,
    reads_service_accounts: bool,
    /// The feature gate `AuthorizeNodeWithSelectors`. If it is off, a kubelet may list the pods,
    /// Nodes and ResourceSlices of all nodes.
    needs_selectors: bool,
}

impl NodeAuthorizer {
    /// An authorizer that knows no pods yet.
    ///
    /// # Errors
    /// [`bootstrap::BootstrapError`] if the default policy cannot be read.
    pub fn new(features: &Features) -> Result<Self, bootstrap::BootstrapError> {
        let policy = bootstrap::policy_mentioning(NODE_ROLE, features)?;
        let role = policy.cluster_roles.into_iter().find(|role| role.metadata.name == NODE_ROLE);
        let rules = role.map(|role| role.rules).unwrap_or_default();
        Ok(Self {
            graph: RwLock::default(),
            rules,
            has_pod_certificates: features.on(Gate::PodCertificateRequest),
            reads_service_accounts: features.on(Gate::PodCertificateRequest)
                || features.on(Gate::KubeletServiceAccountTokenForCredentialProviders),
            needs_selectors: features.on(Gate::AuthorizeNodeWithSelectors),
        })
    }

    /// Adds or replaces an object's edges in the graph.
    pub fn put(&self, kind: NodeObject, namespace: &str, name: &str, object: &serde_json::Value) {
        self.observe(kind.into(), namespace, name, Some(object));
    }

    /// Removes an object's edges.
    pub fn remove(&self, kind: NodeObject, namespace: &str, name: &str) {
        self.observe(kind.into(), namespace, name, None);
    }

    /// Removes the edges of all objects of a kind.
    pub fn forget(&self, kind: NodeObject) {
        self.forget_source(kind.into());
    }

    /// Replaces the edges of an object. Pass `None` for a deleted object.
    pub fn observe(
        &self,
        source: GraphSource,
        namespace: &str,
        name: &str,
        object: Option<&serde_json::Value>,
    ) {
        let edges = object.map(|object| source.edges(namespace, name, object)).unwrap_or_default();
        self.graph.write().put(source.vertex(namespace, name), edges);
    }

    /// Removes the edges of all objects of a resource.
    pub(crate) fn forget_source(&self, source: GraphSource) {
        self.graph.write().forget(&source.vertex("", ""));
    }

    fn resource(&self, node: &str, request: &KubeletRequest<'_>) -> Option<NodeDecision> {
        use VertexKind::{Claim, ConfigMap, ResourceClaim, Secret, Volume, VolumeAttachment};
        let ResourceTarget { group, resource, subresource, .. } = request.target;

        Some(match (group, resource) {
            ("", "secrets") => self.read(node, Secret, request),
            ("", "configmaps") => self.read(node, ConfigMap, request),
            ("", "persistentvolumeclaims") if subresource == "status" => match request.verb {
                "update" | "patch" => self.check_related(node, Claim, request),
                _ => Err("can only get/update/patch this type".into()),
            },
            ("", "persistentvolumeclaims") => self.get(node, Claim, request),
            ("", "persistentvolumes") => self.get(node, Volume, request),
            ("resource.k8s.io", "resourceclaims") => self.get(node, ResourceClaim, request),
            ("storage.k8s.io", "volumeattachments") => self.get(node, VolumeAttachment, request),
            ("", "serviceaccounts") => self.service_account(node, request),
            ("coordination.k8s.io", "leases") => check_lease(node, request),
            ("storage.k8s.io", "csinodes") => check_csi_node(node, request),
            ("resource.k8s.io", "resourceslices") => self.check_resource_slice(node, request),
            edges::POD_CERTIFICATE_REQUESTS if self.has_pod_certificates => {
                self.pod_certificate_request(node, request)
            }
            ("", "nodes") if self.needs_selectors => check_own_node(node, request),
            ("", "pods") if self.needs_selectors => self.pod(node, request),
            _ => return None,
        })
    }

    fn check_related(
        &self,
        node: &str,
        kind: VertexKind,
        request: &KubeletRequest<'_>,
    ) -> NodeDecision {
        let ResourceTarget { namespace, name, .. } = request.target;
        if name.is_empty() {
            return Err("No Object name found".into());
        }
        if self.graph.read().leads_to(&Vertex::new(kind, namespace, name), node) {
            return Ok(());
        }
        Err(format!("no relationship found between node '{node}' and this object").into())
    }

    fn get(&self, node: &str, kind: VertexKind, request: &KubeletRequest<'_>) -> NodeDecision {
        match (request.verb, request.target.subresource) {
            ("get", "") => self.check_related(node, kind, request),
            ("get", _) => Err("cannot get subresource".into()),
            _ => Err("can only get individual resources of this type".into()),
        }
    }

    fn read(&self, node: &str, kind: VertexKind, request: &KubeletRequest<'_>) -> NodeDecision {
        if !matches!(request.verb, "get" | "list" | "watch") {
            return Err("can only read resources of this type".into());
        }
        if !request.target.subresource.is_empty() {
            return Err("cannot read subresource".into());
        }
        if request.target.namespace.is_empty() {
            return Err("can only read namespaced object of this type".into());
        }
        self.check_related(node, kind, request)
    }

    fn service_account(&self, node: &str, request: &KubeletRequest<'_>) -> NodeDecision {
        if (request.verb, request.target.subresource) == ("get", "") {
            if !self.reads_service_accounts {
                return Err("not allowed to get service accounts".into());
            }
            return self.check_related(node, VertexKind::ServiceAccount, request);
        }
        if request.verb != "create" || request.target.name.is_empty() {
            return Err("can only create tokens for individual service accounts".into());
        }
        if request.target.subresource != "token" {
            return Err("can only create token subresource of serviceaccount".into());
        }
        self.check_related(node, VertexKind::ServiceAccount, request)
    }

    fn check_resource_slice(&self, node: &str, request: &KubeletRequest<'_>) -> NodeDecision {
        if !request.target.subresource.is_empty() {
            return Err("cannot authorize ResourceSlice subresources".into());
        }
        match request.verb {
            "create" => Ok(()),
            "get" | "update" | "patch" | "delete" => {
                self.check_related(node, VertexKind::ResourceSlice, request)
            }
            // For `deletecollection`, the NodeRestriction plugin checks each deleted slice.
            "watch" | "list" | "deletecollection" if !self.needs_selectors => Ok(()),
            "watch" | "list" | "deletecollection" if request.selects("spec.nodeName", node) => {
                Ok(())
            }
            "watch" | "list" | "deletecollection" => {
                Err("can only list/watch/deletecollection resourceslices with nodeName field \
                     selector"
                    .into())
            }
            _ => {
                Err("only the following verbs are allowed for a ResourceSlice: get, watch, list, \
                      create, update, patch, delete, deletecollection"
                    .into())
            }
        }
    }

    fn pod_certificate_request(&self, node: &str, request: &KubeletRequest<'_>) -> NodeDecision {
        match (request.target.subresource, request.verb) {
            ("", "create") => Ok(()),
            ("", "get") => self.check_related(node, VertexKind::PodCertificateRequest, request),
            ("", "list" | "watch") if request.selects("spec.nodeName", node) => Ok(()),
            ("", "list" | "watch") => {
                Err("can only list/watch podcertificaterequests with nodeName field selector"
                    .into())
            }
            ("", verb) => Err(format!("nodes may not {verb} podcertificaterequests").into()),
            _ => {
                Err("nodes may not access the status subresource of PodCertificateRequests".into())
            }
        }
    }

    fn pod(&self, node: &str, request: &KubeletRequest<'_>) -> NodeDecision {
        match (request.target.subresource, request.verb) {
            ("", "get") => self.get(node, VertexKind::Pod, request),
            ("", "list" | "watch") if request.selects("spec.nodeName", node) => Ok(()),
            ("", "list" | "watch") if !request.target.name.is_empty() => {
                self.check_related(node, VertexKind::Pod, request)
            }
            ("", "list" | "watch") => {
                Err("can only list/watch pods with spec.nodeName field selector".into())
            }
            ("", "create" | "delete") | ("status", "update" | "patch") | ("eviction", "create") => {
                Ok(())
            }
            _ => Err("".into()),
        }
    }
}

/// `Ok` if a kubelet's request is allowed, and otherwise the reason why it is not.
type NodeDecision = Result<(), Cow<'static, str>>;

/// A kubelet's request.
struct KubeletRequest<'a> {
    verb: &'a str,
    target: ResourceTarget<'a>,
}

impl KubeletRequest<'_> {
    /// Whether the field selector requires `field` to equal `value`. False if the selector is
    /// invalid.
    fn selects(&self, field: &str, value: &str) -> bool {
        api::field_selector::parse(self.target.field_selector).is_ok_and(|terms| {
            terms.iter().any(|term| term.equal && term.field == field && term.value == value)
        })
    }
}

fn check_lease(node: &str, request: &KubeletRequest<'_>) -> NodeDecision {
    let ResourceTarget { namespace, name, .. } = request.target;
    if !matches!(request.verb, "get" | "create" | "update" | "patch" | "delete") {
        return Err("can only get, create, update, patch, or delete a node lease".into());
    }
    if namespace != LEASE_NAMESPACE {
        let namespace = go_quote(LEASE_NAMESPACE);
        return Err(format!("can only access leases in the {namespace} system namespace").into());
    }
    if request.verb != "create" && name != node {
        return Err("can only access node lease with the same name as the requesting node".into());
    }
    Ok(())
}

fn check_csi_node(node: &str, request: &KubeletRequest<'_>) -> NodeDecision {
    if !matches!(request.verb, "get" | "create" | "update" | "patch" | "delete") {
        return Err("can only get, create, update, patch, or delete a CSINode".into());
    }
    if !request.target.subresource.is_empty() {
        return Err("cannot authorize CSINode subresources".into());
    }
    if request.verb != "create" && request.target.name != node {
        return Err("can only access CSINode with the same name as the requesting node".into());
    }
    Ok(())
}

fn check_own_node(node: &str, request: &KubeletRequest<'_>) -> NodeDecision {
    match (request.target.subresource, request.verb, request.target.name) {
        ("", "create" | "update" | "patch", _) | ("status", "update" | "patch", _) => Ok(()),
        ("", "get" | "list" | "watch", name) if name == node => Ok(()),
        ("", "get" | "list" | "watch", "") => {
            Err(format!("node '{node}' cannot read all nodes, only its own Node object").into())
        }
        ("", "get" | "list" | "watch", name) => {
            Err(format!("node '{node}' cannot read '{name}', only its own Node object").into())
        }
        _ => Err("".into()),
    }
}

impl Authorizer for NodeAuthorizer {
    fn authorize(&self, attributes: &Attributes<'_>) -> Authorization {
        let Some(node) = kubelet_node_name(attributes.user) else {
            return Authorization::NO_OPINION;
        };
        let no_opinion = |reason| Authorization { decision: Decision::NoOpinion, reason };
        if node.is_empty() {
            let user = go_quote(&attributes.user.name);
            return no_opinion(format!("unknown node for user {user}").into());
        }

        let answer = match attributes.target {
            Target::NonResource { .. } => None,
            Target::Resource(target) => {
                self.resource(node, &KubeletRequest { verb: attributes.verb, target })
            }
        };

        match answer {
            Some(Ok(())) => Authorization::ALLOW,
            Some(Err(why)) => no_opinion(why),
            None if self.rules.iter().any(|rule| rule.allows(attributes)) => Authorization::ALLOW,
            None => Authorization::NO_OPINION,
        }
    }

    fn rules_for(&self, user: &User, _: &str) -> UserRules {
        let is_node = kubelet_node_name(user).is_some();
        let error = "node authorizer does not support user rule resolution";
        UserRules {
            incomplete: is_node,
            evaluation_error: if is_node { error } else { "" }.to_owned(),
            ..UserRules::default()
        }
    }
}

/// Whether the decision on a request may depend on the graph. This is false for users other than
/// kubelets, and for a kubelet's frequent requests: Leases, Nodes, Events and pod status.
pub fn needs_graph(attributes: &Attributes<'_>) -> bool {
    let Target::Resource(target) = attributes.target else { return false };
    kubelet_node_name(attributes.user).is_some()
        && !matches!(
            (target.resource, target.subresource),
            ("leases" | "nodes" | "events", _) | ("pods", "status")
        )
}

/// The node name, if the user is a kubelet.
fn kubelet_node_name(user: &User) -> Option<&str> {
    user.name.strip_prefix(NODE_PREFIX).filter(|_| user.is_in(NODES_GROUP))
}
