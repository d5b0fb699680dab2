//! The view of a pod that checks use, and helpers that format their messages.

use api::json::Fields;
use serde_json::Value;

/// The metadata and spec of a pod or pod template.
#[derive(Debug, Clone, Copy)]
pub struct Pod<'a> {
    /// The pod's `metadata`.
    pub metadata: &'a Value,
    /// The pod's `spec`.
    pub spec: &'a Value,
}

impl<'a> Pod<'a> {
    /// The object itself if it is a pod, otherwise its pod template.
    #[must_use]
    pub fn of(kind: &str, object: &'a Value) -> Option<Self> {
        let parent = match kind {
            "Pod" => object,
            "PodTemplate" => object.member("template"),
            "CronJob" => {
                object.member("spec").member("jobTemplate").member("spec").member("template")
            }
            _ => object.member("spec").member("template"),
        };
        let pod = Self { metadata: parent.member("metadata"), spec: parent.member("spec") };
        parent.is_object().then_some(pod)
    }

    /// The init, regular and ephemeral containers. kube-apiserver visits them in this order.
    pub(super) fn containers(self) -> impl Iterator<Item = &'a Value> {
        ["initContainers", "containers", "ephemeralContainers"]
            .into_iter()
            .flat_map(move |field| self.spec.items(field))
    }

    /// The names of the containers that match `predicate`.
    pub(super) fn container_names(self, predicate: impl Fn(&Value) -> bool) -> Vec<&'a str> {
        self.containers().filter(|each| predicate(each)).map(|each| each.text("name")).collect()
    }

    /// The pod and the containers whose security context matches `predicate`.
    pub(super) fn offenders(self, predicate: impl Fn(&Value) -> bool) -> Offenders<'a> {
        let context = self.spec.member("securityContext");
        Offenders {
            pod: context.is_object() && predicate(context),
            containers: self.container_names(|each| {
                let context = each.member("securityContext");
                context.is_object() && predicate(context)
            }),
        }
    }

    /// The values of `field` in the security contexts of the pod and its containers.
    pub(super) fn security_context_values(
        self,
        field: &'static str,
    ) -> impl Iterator<Item = &'a Value> {
        let own = std::iter::once(self.spec);
        own.chain(self.containers())
            .map(move |parent| parent.member("securityContext").member(field))
            .filter(|value| !value.is_null())
    }

    pub(super) fn annotations(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let entries = self.metadata.member("annotations").as_object().into_iter().flatten();
        entries.map(|(key, value)| (key.as_str(), value.as_text()))
    }

    pub(super) fn is_windows(self) -> bool {
        self.spec.member("os").text("name") == "windows"
    }

    /// Whether the pod runs in its own user namespace (`hostUsers: false`).
    pub(super) fn has_user_namespace(self) -> bool {
        self.spec.member("hostUsers") == &Value::Bool(false)
    }
}

/// The parts of a pod whose security context sets a forbidden value.
pub(super) struct Offenders<'a> {
    /// Whether the pod-level security context sets the value.
    pub(super) pod: bool,
    /// The names of the containers that set the value.
    pub(super) containers: Vec<&'a str>,
}

impl Offenders<'_> {
    pub(super) fn is_empty(&self) -> bool {
        !self.pod && self.containers.is_empty()
    }

    /// Formats the subject of a message, like `pod and containers "a", "b"`. `others` is appended
    /// after another `and`.
    pub(super) fn describe(&self, others: Option<&str>) -> String {
        let pod = self.pod.then(|| "pod".to_owned());
        let containers = (!self.containers.is_empty()).then(|| containers(&self.containers));
        let all = pod.into_iter().chain(containers).chain(others.map(str::to_owned));
        all.collect::<Vec<_>>().join(" and ")
    }
}

/// Formats names like `containers "a", "b"`.
pub(super) fn containers(names: &[&str]) -> String {
    counted("container", names)
}

/// Formats names like `volume "a"` or `volumes "a", "b"`.
pub(super) fn counted(noun: &str, names: &[&str]) -> String {
    format!("{} {}", plural(noun, names.len()), quoted(names))
}

pub(super) fn plural(noun: &str, count: usize) -> String {
    if count == 1 { noun.to_owned() } else { format!("{noun}s") }
}

/// Quotes each string, without escaping, and joins them with commas.
pub(super) fn quoted(values: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let values: Vec<String> =
        values.into_iter().map(|value| format!("\"{}\"", value.as_ref())).collect();
    values.join(", ")
}
