//! Derives the edges of the node authorizer's graph from objects.

use api::json::Fields as _;
use serde_json::Value;

use super::graph::{Edge, Vertex, VertexKind};

/// The annotation that marks mirror pods. A kubelet gets no access to the objects that a mirror pod
/// references.
pub(super) const MIRROR_ANNOTATION: &str = "kubernetes.io/config.mirror";

pub(super) const POD_CERTIFICATE_REQUESTS: (&str, &str) =
    ("certificates.k8s.io", "podcertificaterequests");

/// The kinds of objects that add edges to the graph, except PodCertificateRequests, which only
/// `GraphSource` covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeObject {
    /// A Pod links its node to the objects that it references.
    Pod,
    /// A PersistentVolume links its claim to the Secrets that it references.
    PersistentVolume,
    /// A VolumeAttachment is linked to the node in its `spec.nodeName`.
    VolumeAttachment,
    /// A ResourceSlice is linked to the node in its `spec.nodeName`.
    ResourceSlice,
}

impl NodeObject {
    /// All kinds.
    pub const ALL: [Self; 4] =
        [Self::Pod, Self::PersistentVolume, Self::VolumeAttachment, Self::ResourceSlice];

    /// The API group and the plural name of the resource.
    #[must_use]
    pub fn group_resource(self) -> (&'static str, &'static str) {
        GraphSource::from(self).group_resource
    }
}

/// A resource whose objects add edges to the graph. Unlike the enum [`NodeObject`], this type can
/// cover further resources without breaking callers.
#[derive(Debug, Clone, Copy)]
pub struct GraphSource {
    /// The API group and the plural name of the resource.
    pub group_resource: (&'static str, &'static str),
    kind: VertexKind,
}

impl From<NodeObject> for GraphSource {
    fn from(object: NodeObject) -> Self {
        let (group_resource, kind) = match object {
            NodeObject::Pod => (("", "pods"), VertexKind::Pod),
            NodeObject::PersistentVolume => (("", "persistentvolumes"), VertexKind::Volume),
            NodeObject::VolumeAttachment => {
                (("storage.k8s.io", "volumeattachments"), VertexKind::VolumeAttachment)
            }
            NodeObject::ResourceSlice => {
                (("resource.k8s.io", "resourceslices"), VertexKind::ResourceSlice)
            }
        };
        Self { group_resource, kind }
    }
}

impl GraphSource {
    /// All resources whose objects add edges to the graph.
    pub fn all() -> impl Iterator<Item = Self> {
        let requests = Self {
            group_resource: POD_CERTIFICATE_REQUESTS,
            kind: VertexKind::PodCertificateRequest,
        };
        NodeObject::ALL.into_iter().map(Self::from).chain([requests])
    }

    pub(super) fn vertex(self, namespace: &str, name: &str) -> Vertex {
        Vertex::new(self.kind, namespace, name)
    }

    pub(super) fn edges(self, namespace: &str, name: &str, object: &Value) -> Vec<Edge> {
        let own = self.vertex(namespace, name);
        let spec = &object["spec"];
        match self.kind {
            VertexKind::Pod => pod(&own, namespace, name, object),
            VertexKind::Volume => volume(&own, spec),
            _ => Vec::from_iter(
                non_empty(&spec["nodeName"])
                    .map(|node| (own, Vertex::new(VertexKind::Node, "", node))),
            ),
        }
    }
}

fn pod(own: &Vertex, namespace: &str, name: &str, pod: &Value) -> Vec<Edge> {
    let spec = &pod["spec"];
    let Some(node) = non_empty(&spec["nodeName"]) else { return Vec::new() };
    let mut edges = vec![(own.clone(), Vertex::new(VertexKind::Node, "", node))];
    if !pod["metadata"]["annotations"][MIRROR_ANNOTATION].is_null() {
        return edges;
    }

    let mut needs = needs(name, pod);
    needs.sort_unstable();
    needs.dedup();
    let needed = |(kind, name): (VertexKind, String)| Vertex::new(kind, namespace, &name);
    edges.extend(needs.into_iter().map(|need| (needed(need), own.clone())));
    edges
}

type PodReferences = Vec<(VertexKind, String)>;

/// The objects that a pod references in its namespace, possibly with duplicates. A field that an
/// update can change must also be in `CHANGING_REFERENCES` of `controllers::access::node_graph`.
pub(super) fn needs(name: &str, pod: &Value) -> PodReferences {
    let spec = &pod["spec"];
    let mut needs = Vec::new();
    need(&mut needs, VertexKind::ServiceAccount, &spec["serviceAccountName"]);
    for secret in spec.items("imagePullSecrets") {
        need(&mut needs, VertexKind::Secret, &secret["name"]);
    }

    for list in ["initContainers", "containers", "ephemeralContainers"] {
        for container in spec.items(list) {
            add_env_references(&mut needs, container);
        }
    }

    for volume in spec.items("volumes") {
        add_volume_references(&mut needs, volume);
        if let (Some(volume), true) = (non_empty(&volume["name"]), volume["ephemeral"].is_object())
        {
            needs.push((VertexKind::Claim, format!("{name}-{volume}")));
        }
    }

    for claim in spec
        .items("resourceClaims")
        .iter()
        .chain(pod["status"].items("resourceClaimStatuses"))
        .chain([&pod["status"]["extendedResourceClaimStatus"]])
    {
        need(&mut needs, VertexKind::ResourceClaim, &claim["resourceClaimName"]);
    }
    needs
}

fn need(needs: &mut PodReferences, kind: VertexKind, name: &Value) {
    needs.extend(non_empty(name).map(|name| (kind, name.to_owned())));
}

fn add_env_references(needs: &mut PodReferences, container: &Value) {
    for source in container.items("envFrom") {
        need(needs, VertexKind::Secret, &source["secretRef"]["name"]);
        need(needs, VertexKind::ConfigMap, &source["configMapRef"]["name"]);
    }
    for variable in container.items("env") {
        let source = &variable["valueFrom"];
        need(needs, VertexKind::Secret, &source["secretKeyRef"]["name"]);
        need(needs, VertexKind::ConfigMap, &source["configMapKeyRef"]["name"]);
    }
}

fn add_volume_references(needs: &mut PodReferences, volume: &Value) {
    need(needs, VertexKind::Secret, &volume["secret"]["secretName"]);
    need(needs, VertexKind::Secret, &volume["azureFile"]["secretName"]);
    need(needs, VertexKind::Secret, &volume["csi"]["nodePublishSecretRef"]["name"]);
    for driver in ["cephfs", "cinder", "flexVolume", "rbd", "scaleIO", "iscsi", "storageos"] {
        need(needs, VertexKind::Secret, &volume[driver]["secretRef"]["name"]);
    }
    need(needs, VertexKind::ConfigMap, &volume["configMap"]["name"]);
    need(needs, VertexKind::Claim, &volume["persistentVolumeClaim"]["claimName"]);
    for source in volume["projected"].items("sources") {
        need(needs, VertexKind::Secret, &source["secret"]["name"]);
        need(needs, VertexKind::ConfigMap, &source["configMap"]["name"]);
    }
}

fn volume(own: &Vertex, spec: &Value) -> Vec<Edge> {
    let claim = &spec["claimRef"];
    let (Some(namespace), Some(name)) = (non_empty(&claim["namespace"]), non_empty(&claim["name"]))
    else {
        return Vec::new();
    };

    let mut edges = vec![(own.clone(), Vertex::new(VertexKind::Claim, namespace, name))];
    let mut secret = |reference: &Value, name: &str, place: &str| {
        let Some(name) = non_empty(&reference[name]) else { return };
        let namespace = non_empty(&reference[place]).unwrap_or(namespace);
        edges.push((Vertex::new(VertexKind::Secret, namespace, name), own.clone()));
    };

    secret(&spec["azureFile"], "secretName", "secretNamespace");
    for driver in ["cephfs", "cinder", "flexVolume", "rbd", "scaleIO", "iscsi", "storageos"] {
        secret(&spec[driver]["secretRef"], "name", "namespace");
    }
    for use_of in ["nodePublishSecretRef", "nodeStageSecretRef", "nodeExpandSecretRef"] {
        secret(&spec["csi"][use_of], "name", "namespace");
    }
    edges
}

fn non_empty(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}
