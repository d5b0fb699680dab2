//! The node authorizer's graph. Each edge leads from an object to an object that needs it, such as
//! from a Secret to a pod and from that pod to its node. No edge leads away from a node.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum VertexKind {
    Node,
    Pod,
    Secret,
    ConfigMap,
    ServiceAccount,
    Claim,
    Volume,
    VolumeAttachment,
    ResourceClaim,
    ResourceSlice,
    PodCertificateRequest,
}

/// An object in the graph. The namespace is empty for cluster-scoped objects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Vertex {
    kind: VertexKind,
    namespace: String,
    name: String,
}

impl Vertex {
    pub(super) fn new(kind: VertexKind, namespace: &str, name: &str) -> Self {
        Self { kind, namespace: namespace.to_owned(), name: name.to_owned() }
    }
}

/// An edge from an object to an object that needs it.
pub(super) type Edge = (Vertex, Vertex);

/// All edges, and which object added each. No two objects add the same edge, so removing one
/// object's edges cannot affect those of another.
#[derive(Debug, Default)]
pub(super) struct Graph {
    /// The objects that each vertex needs.
    needs: BTreeMap<Vertex, BTreeSet<Vertex>>,
    /// The edges that each object has added.
    edges_by_source: BTreeMap<Vertex, Vec<Edge>>,
}

impl Graph {
    /// Replaces the edges that the object `source` added.
    pub(super) fn put(&mut self, source: Vertex, edges: Vec<Edge>) {
        for (from, to) in self.edges_by_source.remove(&source).into_iter().flatten() {
            if let Some(targets) = self.needs.get_mut(&to) {
                targets.remove(&from);
                if targets.is_empty() {
                    self.needs.remove(&to);
                }
            }
        }

        if edges.is_empty() {
            return;
        }
        for (from, to) in &edges {
            self.needs.entry(to.clone()).or_default().insert(from.clone());
        }
        self.edges_by_source.insert(source, edges);
    }

    /// Removes the edges that were added by objects of the same kind as `like`.
    pub(super) fn forget(&mut self, like: &Vertex) {
        let sources: Vec<Vertex> = self
            .edges_by_source
            .keys()
            .filter(|source| source.kind == like.kind)
            .cloned()
            .collect();
        for source in sources {
            self.put(source, Vec::new());
        }
    }

    /// Whether a path leads from an object to a node. The search starts at the node: a node has few
    /// pods, but any number of pods may need one Secret.
    pub(super) fn leads_to(&self, from: &Vertex, node: &str) -> bool {
        let node = Vertex::new(VertexKind::Node, "", node);
        let mut seen = BTreeSet::from([&node]);
        let mut waiting = vec![&node];
        while let Some(vertex) = waiting.pop() {
            let Some(needed) = self.needs.get(vertex) else { continue };
            if needed.contains(from) {
                return true;
            }
            waiting.extend(needed.iter().filter(|needed| seen.insert(needed)));
        }
        false
    }
}
