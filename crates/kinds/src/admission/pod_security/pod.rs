//! A pod as checks look at it, and the words in which they speak of it.

use api::json::Fields;
use serde_json::Value;

/// What a pod says, or a template of pods.
#[derive(Debug, Clone, Copy)]
pub struct Pod<'a> {
    /// Its metadata.
    pub metadata: &'a Value,
    /// Its spec.
    pub spec: &'a Value,
}

impl<'a> Pod<'a> {
    /// What an object says of pods: a pod itself, or the template of those that it makes.
    #[must_use]
    pub fn of(kind: &str, object: &'a Value) -> Option<Self> {
        let holder = match kind {
            "Pod" => object,
            "PodTemplate" => object.member("template"),
            "CronJob" => {
                object.member("spec").member("jobTemplate").member("spec").member("template")
            }
            _ => object.member("spec").member("template"),
        };
        let pod = Self { metadata: holder.member("metadata"), spec: holder.member("spec") };
        holder.is_object().then_some(pod)
    }

    /// All containers, in kube-apiserver's order.
    pub(super) fn containers(self) -> impl Iterator<Item = &'a Value> {
        ["initContainers", "containers", "ephemeralContainers"]
            .into_iter()
            .flat_map(move |member| self.spec.items(member))
    }

    /// The containers for which that holds, by their names.
    pub(super) fn named(self, holds: impl Fn(&Value) -> bool) -> Vec<&'a str> {
        self.containers().filter(|each| holds(each)).map(|each| each.text("name")).collect()
    }

    /// Whether the pod and which containers have a security context of which that holds.
    pub(super) fn setters(self, holds: impl Fn(&Value) -> bool) -> Setters<'a> {
        let context = self.spec.member("securityContext");
        Setters {
            pod: context.is_object() && holds(context),
            containers: self.named(|each| {
                let context = each.member("securityContext");
                context.is_object() && holds(context)
            }),
        }
    }

    /// A member of all the security contexts that have it.
    pub(super) fn in_contexts(self, member: &'static str) -> impl Iterator<Item = &'a Value> {
        let own = std::iter::once(self.spec);
        own.chain(self.containers())
            .map(move |holder| holder.member("securityContext").member(member))
            .filter(|value| !value.is_null())
    }

    pub(super) fn annotations(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let entries = self.metadata.member("annotations").as_object().into_iter().flatten();
        entries.map(|(key, value)| (key.as_str(), value.as_str().unwrap_or_default()))
    }

    pub(super) fn is_windows(self) -> bool {
        self.spec.member("os").text("name") == "windows"
    }

    /// Whether root in the pod is nobody on the node.
    pub(super) fn has_own_users(self) -> bool {
        self.spec.member("hostUsers") == &Value::Bool(false)
    }
}

/// Who sets what must not be set.
pub(super) struct Setters<'a> {
    /// The pod does.
    pub(super) pod: bool,
    /// These containers do.
    pub(super) containers: Vec<&'a str>,
}

impl Setters<'_> {
    pub(super) fn is_empty(&self) -> bool {
        !self.pod && self.containers.is_empty()
    }

    /// As in `pod and containers "a", "b"`; `others` come last.
    pub(super) fn and(&self, others: Option<&str>) -> String {
        let pod = self.pod.then(|| "pod".to_owned());
        let some = !self.containers.is_empty();
        let containers = some.then(|| containers(&self.containers));
        let all = pod.into_iter().chain(containers).chain(others.map(str::to_owned));
        all.collect::<Vec<_>>().join(" and ")
    }
}

/// As in `containers "a", "b"`.
pub(super) fn containers(names: &[&str]) -> String {
    counted("container", names)
}

/// As in `volume "a"` or `volumes "a", "b"`.
pub(super) fn counted(noun: &str, names: &[&str]) -> String {
    format!("{} {}", plural(noun, names.len()), quoted(names))
}

/// A word with as many as there are of it.
pub(super) fn plural(noun: &str, count: usize) -> String {
    if count == 1 { noun.to_owned() } else { format!("{noun}s") }
}

/// In quotes, with commas. Nothing in them is escaped.
pub(super) fn quoted(texts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let texts: Vec<String> =
        texts.into_iter().map(|text| format!("\"{}\"", text.as_ref())).collect();
    texts.join(", ")
}
