//! A trial is one comparison: a seed object, an operation and edits. This module builds its
//! requests.

use std::rc::Rc;

use serde_json::{Value, json};

use super::discovery::Resource;
use super::edit::Edit;
use super::patches::PatchFormat;
use crate::case::{Body, Call};
use crate::harness::{APPLY_PATCH, MERGE_PATCH};

/// Placeholders for the stored object's UID and resourceVersion, which differ between the servers.
/// Recorded cases use the same syntax.
pub(super) const UID: &str = "${uid}";
pub(super) const RESOURCE_VERSION: &str = "${rv}";

/// The request that a trial sends. All except `Store` are dry runs, so that one stored object
/// serves many mutants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Store,
    Create,
    Update,
    Apply,
    /// The patch of a client-side apply. Its body is the edits, applied to an empty object.
    Patch,
    Status,
    Approval,
    Binding,
    EphemeralContainers,
    Eviction,
    Finalize,
    Resize,
    Scale,
    Token,
}

impl Operation {
    pub(super) const SUBRESOURCES: [Self; 9] = [
        Self::Status,
        Self::Approval,
        Self::Binding,
        Self::EphemeralContainers,
        Self::Eviction,
        Self::Finalize,
        Self::Resize,
        Self::Scale,
        Self::Token,
    ];

    /// The name in lower case. For a subresource, this is its name in paths.
    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(super) fn needs_stored_object(self) -> bool {
        !matches!(self, Self::Store | Self::Create)
    }

    /// Whether this operation's mutants should change the field at the path `names`. `spec` and
    /// `status` as a whole always qualify, to check that an operation ignores them where it should.
    pub(super) fn writes(self, names: &[&str]) -> bool {
        match (self, names) {
            // Subresources differ in which metadata fields they keep, check or ignore.
            (_, ["spec" | "status"] | ["metadata", _]) => true,
            (Self::Status | Self::Approval, _) => matches!(names, ["status", ..]),
            (Self::EphemeralContainers, _) => matches!(names, ["spec", "ephemeralContainers", ..]),
            (Self::Finalize, _) => matches!(names, ["spec", ..]),
            (Self::Resize, _) => matches!(
                names,
                ["spec", "resources", ..]
                    | ["spec", "containers" | "initContainers"]
                    | ["spec", "containers" | "initContainers", "resources" | "resizePolicy", ..]
            ),
            _ => !matches!(names, ["status", ..]),
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Trial {
    pub(super) resource: Rc<Resource>,
    pub(super) seed: Rc<Value>,
    pub(super) operation: Operation,
    pub(super) edits: Vec<Edit>,
    /// If set, an operation that would PUT the edited object sends the edits as such a patch.
    pub(super) patch: Option<PatchFormat>,
}

impl Trial {
    /// A trial without edits.
    pub(super) fn new(resource: Rc<Resource>, seed: Rc<Value>, operation: Operation) -> Self {
        Self { resource, seed, operation, edits: Vec::new(), patch: None }
    }

    pub(super) fn object_path(&self) -> String {
        let name = self.seed["metadata"]["name"].as_str().unwrap_or_default();
        format!("{}/{name}", self.resource.collection())
    }

    /// The operation, the edits and the seed on one line.
    pub(super) fn describe(&self) -> String {
        let edits: Vec<_> = self.edits.iter().map(Edit::to_string).collect();
        format!("{} {} of {}", self.operation.name(), edits.join("; "), self.seed)
    }

    /// The request that stores the seed.
    pub(super) fn store(&self) -> Call {
        let mut seed = (*self.seed).clone();
        pin_addresses(&mut seed);
        Call::json("POST", self.resource.collection(), &seed)
    }

    /// The request that writes the seed's status after the create, if the seed has a status and the
    /// resource has the subresource.
    pub(super) fn store_status(&self) -> Option<Call> {
        let status = self.seed.get("status").filter(|_| self.resource.has(Operation::Status))?;
        Some(Call::patch(self.object_path() + "/status", MERGE_PATCH, &json!({ "status": status })))
    }

    /// The request body before the edits. `stored` is kube-apiserver's object, for updates.
    pub(super) fn unedited(&self, stored: &Value) -> Value {
        let metadata = json!({"name": self.seed["metadata"]["name"]});
        let mut body = match self.operation {
            Operation::Store | Operation::Create | Operation::Apply => return (*self.seed).clone(),
            Operation::Patch => return json!({}),
            Operation::Binding => {
                json!({"apiVersion": "v1", "kind": "Binding", "target": {"name": "node"}})
            }
            Operation::Eviction => json!({"apiVersion": "policy/v1", "kind": "Eviction"}),
            Operation::Scale => {
                json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "spec": {"replicas": 2}})
            }
            Operation::Token => {
                json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}})
            }
            _ => return stored.clone(),
        };
        body["metadata"] = metadata;
        body
    }

    pub(super) fn request(&self, stored: &Value) -> Call {
        let mut body = self.unedited(stored);
        for edit in &self.edits {
            edit.apply(&mut body);
        }
        // A generated name would differ between the servers.
        if self.operation != Operation::Patch
            && body["metadata"]["name"].as_str().is_none_or(str::is_empty)
            && let Some(Value::Object(metadata)) = body.get_mut("metadata")
        {
            metadata.shift_remove("generateName");
        }

        let object = self.object_path();
        let subresource = format!("{object}/{}?dryRun=All", self.operation.name());
        let call = match self.operation {
            Operation::Store => return self.store(),
            Operation::Create => Call::of("POST", self.resource.collection() + "?dryRun=All"),
            Operation::Update => Call::of("PUT", object + "?dryRun=All"),
            Operation::Apply => Call::of("PATCH", object + "?dryRun=All&fieldManager=m&force=true")
                .with_header("Content-Type", APPLY_PATCH),
            Operation::Patch => {
                let format = if self.resource.crd.is_some() { "merge" } else { "strategic-merge" };
                Call::of("PATCH", object + "?dryRun=All&fieldManager=m&fieldValidation=Strict")
                    .with_header("Content-Type", &format!("application/{format}-patch+json"))
            }
            Operation::Binding | Operation::Eviction | Operation::Token => {
                Call::of("POST", subresource)
            }
            _ => Call::of("PUT", subresource),
        };
        match self.patch {
            Some(format) => Call::of("PATCH", call.path + "&fieldManager=m")
                .with_header("Content-Type", format.content_type())
                .with_body(Body::Json(format.body(&self.unedited(stored), &self.edits))),
            None => call.with_body(Body::Json(body)),
        }
    }
}

/// Sets a Service's cluster IP and node ports, which each server would otherwise allocate at
/// random, so that one update is valid on both.
pub(super) fn pin_addresses(seed: &mut Value) {
    if seed["apiVersion"] != "v1" || seed["kind"] != "Service" {
        return;
    }
    let Some(spec) = seed.get_mut("spec").filter(|spec| spec.is_object()) else { return };
    let is_unset = |value: &Value| value.is_null() || value == "" || value == 0;
    if spec["type"] != "ExternalName" && is_unset(&spec["clusterIP"]) {
        spec["clusterIP"] = json!("10.0.0.10");
    }

    let is_balanced = spec["type"] == "LoadBalancer";
    let is_checked = is_balanced && spec["externalTrafficPolicy"] == "Local";
    if is_checked && is_unset(&spec["healthCheckNodePort"]) {
        spec["healthCheckNodePort"] = json!(30_009);
    }

    if (spec["type"] == "NodePort" || is_balanced && spec["allocateLoadBalancerNodePorts"] != false)
        && let Some(Value::Array(ports)) = spec.get_mut("ports")
    {
        for (port, number) in ports.iter_mut().zip(30_010..) {
            if port.is_object() && is_unset(&port["nodePort"]) {
                port["nodePort"] = json!(number);
            }
        }
    }
}
