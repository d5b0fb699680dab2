//! The objects that clients write. Each write has a number, its step. An object's labels say which
//! steps wrote it, and its content is computed from them, so any copy can be checked by itself.

use std::fmt;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::rng::SeededRng;

pub(super) const GROUP: &str = "robustness.example.com";
/// Equivalent label selectors for the objects whose last step was even. Writes therefore move
/// objects into and out of the selection.
pub(super) const SELECTORS: [&str; 4] =
    ["even%3Dtrue", "even%3Dtrue,!absent", "even%20in%20(true,yes)", "even,even!%3Dfalse"];
const PREFIX: &str = "object-";
/// The approximate size in JSON of one field of a wide object.
const FIELD_BYTES: usize = 32;
/// The longest value, and the number of places in [`TEXT`] where one can begin.
const VALUE_BYTES_MAX: usize = 1 << 20;

/// Values are slices of this random text, so that misplaced bytes are noticed. It is valid base64,
/// which Secrets need.
static TEXT: LazyLock<String> = LazyLock::new(|| {
    let mut rng = SeededRng::new(0);
    let words = (0..VALUE_BYTES_MAX / 4).map(|_| rng.below(u64::MAX).to_le_bytes());
    STANDARD.encode(words.collect::<Vec<_>>().as_flattened())
});

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    ConfigMap,
    Secret,
    Pod,
    Deployment,
    /// A custom resource with two versions.
    Widget,
}

impl Kind {
    pub(super) const ALL: [Self; 5] =
        [Self::ConfigMap, Self::Secret, Self::Pod, Self::Deployment, Self::Widget];

    /// Pods and Deployments carry their content in annotations, which are limited to 256 KiB.
    pub(super) fn bytes_max(self) -> usize {
        if matches!(self, Self::Pod | Self::Deployment) { 200_000 } else { usize::MAX }
    }

    pub(super) fn api_versions(self) -> &'static [&'static str] {
        match self {
            Self::Deployment => &["apps/v1"],
            Self::Widget => &["robustness.example.com/v1", "robustness.example.com/v2"],
            Self::ConfigMap | Self::Secret | Self::Pod => &["v1"],
        }
    }
}

/// Which writes made a version of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    /// The step of the last write.
    pub(super) step: u64,
    /// The step of the last write that changed more than labels.
    pub(super) content: u64,
}

impl Stamp {
    pub(super) fn of(step: u64) -> Self {
        Self { step, content: step }
    }

    pub(super) fn is_selected(self) -> bool {
        self.step.is_multiple_of(2)
    }

    pub(super) fn labels(self) -> Value {
        let step = self.step.to_string();
        let content = self.content.to_string();
        json!({ "step": step, "content": content, "even": self.is_selected().to_string() })
    }
}

/// A version of an object, as a client received it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) stamp: Stamp,
    pub(super) revision: u64,
    /// The first digits of the uid.
    pub(super) uid: u32,
}

/// The objects of one kind in one namespace.
#[derive(Debug, Clone)]
pub(crate) struct Collection {
    pub(super) kind: Kind,
    pub(super) namespace: String,
    pub(super) objects: usize,
    /// The size of most objects. Every fourth object is much smaller.
    pub(super) bytes: usize,
    /// Whether the content is many small fields, which cost far more CPU time than one long string.
    pub(super) is_wide: bool,
    /// Whether a mutating webhook adds a label to each write.
    pub(super) is_mutated: bool,
    /// Whether a webhook converts custom resources, and renames their content in v2.
    pub(super) is_converted: bool,
}

impl Collection {
    pub(crate) fn new(number: usize, kind: Kind, objects: usize, bytes: usize) -> Self {
        let namespace = format!("data-{number}");
        Self {
            kind,
            namespace,
            objects,
            bytes,
            is_wide: false,
            is_mutated: false,
            is_converted: false,
        }
    }

    pub(super) fn name(index: usize) -> String {
        format!("{PREFIX}{index}")
    }

    /// An object without content.
    pub(super) fn skeleton(&self, api_version: &str, name: &str) -> Value {
        let metadata = json!({ "name": name, "namespace": self.namespace });
        let kind = format!("{:?}", self.kind);
        let mut object = json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata });
        let pod = json!({ "containers": [{ "name": "a", "image": "a" }] });
        let labels = json!({ "app": "a" });
        match self.kind {
            Kind::Pod => object["spec"] = pod,
            Kind::Deployment => {
                let template = json!({ "metadata": { "labels": labels }, "spec": pod });
                object["spec"] =
                    json!({ "selector": { "matchLabels": labels }, "template": template });
            }
            Kind::ConfigMap | Kind::Secret | Kind::Widget => {}
        }
        object
    }

    pub(super) fn path(&self, api_version: &str) -> String {
        super::session::collection_of(&self.skeleton(api_version, ""))
    }

    /// The JSON pointer to an object's content.
    pub(super) fn pointer(&self, api_version: &str) -> &'static str {
        match self.kind {
            Kind::ConfigMap | Kind::Secret => "/data",
            Kind::Pod => "/metadata/annotations",
            Kind::Deployment => "/spec/template/metadata/annotations",
            Kind::Widget if self.is_converted && api_version.ends_with("v2") => "/spec/entries",
            Kind::Widget => "/spec/data",
        }
    }

    /// Writes the labels and content of a step into `object`. A custom resource also gets the field
    /// that the generation `schema` of its CRD has added.
    pub(super) fn fill(
        &self,
        object: &mut Value,
        api_version: &str,
        index: usize,
        step: u64,
        schema: u64,
    ) {
        let field = |at| (format!("k{at}"), self.value(index, step, at).into());
        let content: Map<_, _> = (0..self.fields(index)).map(field).collect();
        let keys = self.pointer(api_version).split('/').skip(1);
        *keys.fold(&mut *object, |inner, key| &mut inner[key]) = content.into();
        object["metadata"]["labels"] = Stamp::of(step).labels();
        object["metadata"]["labels"]["index"] = json!(index.to_string());
        if self.is_mutated {
            object["metadata"]["labels"]["mutate"] = json!("true");
        }
        if self.kind == Kind::Widget {
            object["metadata"]["labels"]["field"] = json!(format!("field{schema}"));
            object["spec"][format!("field{schema}")] = json!("set");
        }
    }

    pub(super) fn bytes_of(&self, index: usize) -> usize {
        if index % 4 == 3 { self.bytes / 50 } else { self.bytes }
    }

    fn fields(&self, index: usize) -> usize {
        if self.is_wide { 1 + self.bytes_of(index) / FIELD_BYTES } else { 1 }
    }

    /// What a step writes into one field of an object.
    fn value(&self, index: usize, step: u64, field: usize) -> &'static str {
        let bytes = if self.is_wide { 20 } else { 12 + self.bytes_of(index) / 4 * 4 };
        let start = (step as usize * 7_919 + index * 104_729 + field * bytes) % VALUE_BYTES_MAX;
        &TEXT[start..start + bytes]
    }

    /// Reads an object, and checks that it is intact. Without `api_version`, only its metadata is
    /// checked. Returns `None` for an object without an index, such as the marker.
    pub(super) fn read(
        &self,
        object: &Value,
        api_version: Option<&str>,
    ) -> Result<Option<(usize, Seen)>, String> {
        api_version.map_or_else(|| self.identify(object), |version| self.verify(object, version))
    }

    fn identify(&self, object: &Value) -> Result<Option<(usize, Seen)>, String> {
        let metadata = &object["metadata"];
        let name = metadata["name"].as_str().ok_or("an object has no name")?;
        let labels = &metadata["labels"];
        let wrong = |what: &str| format!("{name} has {what}; its labels are {labels}");
        if metadata["namespace"] != self.namespace.as_str() {
            return Err(wrong("another namespace"));
        }
        let Some(index) = name.strip_prefix(PREFIX) else { return Ok(None) };
        let index = index.parse().ok().filter(|index| *index < self.objects);
        let read = || {
            let stamp =
                Stamp { step: number(&labels["step"])?, content: number(&labels["content"])? };
            let uid = u32::from_str_radix(metadata["uid"].as_str()?.get(..8)?, 16).ok()?;
            Some((index?, Seen { stamp, revision: revision(object)?, uid }))
        };
        if self.is_mutated && labels["mutated"] != labels["step"] {
            return Err(wrong("not passed the mutating webhook"));
        }
        read().map(Some).ok_or_else(|| wrong("damaged metadata"))
    }

    fn verify(&self, object: &Value, api_version: &str) -> Result<Option<(usize, Seen)>, String> {
        let Some((index, seen)) = self.identify(object)? else { return Ok(None) };
        let wrong = |what: String| Err(format!("{} at {seen:?} {what}", Self::name(index)));
        let fields = self.fields(index);
        let is_whole = |(key, value): &(&String, &Value)| {
            let field = key.strip_prefix('k').and_then(|number| number.parse().ok());
            field.is_some_and(|field| **value == self.value(index, seen.stamp.content, field))
        };
        let content = object.pointer(self.pointer(api_version)).and_then(Value::as_object);
        let whole = content.into_iter().flatten().filter(is_whole).count();
        if whole != fields || content.map(Map::len) != Some(fields) {
            return wrong(format!("has {whole} of its {fields} fields as they were written"));
        }
        if object.get("apiVersion").is_some_and(|given| given != api_version) {
            return wrong(format!("has the version {}", object["apiVersion"]));
        }
        match object["metadata"]["labels"]["field"].as_str() {
            Some(field) if object["spec"][field] != "set" => {
                wrong(format!("has lost spec.{field}"))
            }
            _ => Ok(Some((index, seen))),
        }
    }
}

impl fmt::Display for Collection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, namespace, objects, bytes, .. } = self;
        let shape = if self.is_wide { "small fields" } else { "one text" };
        write!(f, "{namespace} ({objects} {kind:?}s with {bytes} bytes in {shape})")
    }
}

/// The number in a JSON string.
pub(super) fn number(text: &Value) -> Option<u64> {
    text.as_str()?.parse().ok()
}

pub(super) fn revision(object: &Value) -> Option<u64> {
    number(&object["metadata"]["resourceVersion"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_verifies_only_with_all_that_was_written() {
        let version = Kind::Widget.api_versions()[0];
        let collection = Collection { is_wide: true, ..Collection::new(0, Kind::Widget, 4, 100) };
        let mut object = collection.skeleton(version, &Collection::name(1));
        collection.fill(&mut object, version, 1, 5, 2);
        object["metadata"]["uid"] = json!("0000002a-b");
        object["metadata"]["resourceVersion"] = json!("7");
        let seen = Seen { stamp: Stamp::of(5), revision: 7, uid: 42 };
        assert_eq!(collection.verify(&object, version), Ok(Some((1, seen))));
        for pointer in ["/spec/data/k2", "/spec/field2", "/metadata/labels/content", "/apiVersion"]
        {
            let mut damaged = object.clone();
            *damaged.pointer_mut(pointer).unwrap() = json!("6");
            assert!(collection.verify(&damaged, version).is_err(), "{pointer}");
        }
        object["spec"]["data"]["k1"] = object["spec"]["data"]["k2"].clone();
        assert!(collection.verify(&object, version).is_err(), "a value is under another key");
    }
}
