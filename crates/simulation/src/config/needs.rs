//! Reads from a pod's spec which config it requires, and words the kubelet's errors about it.

use api::json::Fields;
use api::loggable::shown_name;
use api::quote::go_quote;
use serde_json::Value;

use super::ConfigKind;

/// Every pod mounts this ConfigMap. Its publisher may be turned off, so no pod waits for it.
const ROOT_CA: &str = "kube-root-ca.crt";

/// An object, or one of its keys, that a pod cannot start without.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Need<'a> {
    pub(super) kind: ConfigKind,
    pub(super) name: &'a str,
    pub(super) key: Option<&'a str>,
}

impl<'a> Need<'a> {
    /// The object that `reference` names in `field`, unless it is optional.
    fn required(kind: ConfigKind, reference: &'a Value, field: &str) -> Option<Self> {
        let name = reference.text(field);
        let is_root_ca = kind == ConfigKind::ConfigMap && name == ROOT_CA;
        let is_required = !name.is_empty() && !is_root_ca && !reference.flag("optional");
        is_required.then_some(Self { kind, name, key: None })
    }

    pub(super) fn whole_object(self) -> Self {
        Self { key: None, ..self }
    }

    /// A volume may name its object and its keys with any text, such as a password.
    pub(crate) fn loggable(self) -> Self {
        Self { name: shown_name(self.name), key: self.key.map(shown_name), ..self }
    }

    /// The error of a container whose variable lacks this.
    pub(crate) fn variable_error(self, namespace: &str) -> String {
        let Self { kind, name, key } = self;
        match key {
            None => self.not_found(),
            Some(key) => format!("couldn't find key {key} in {} {namespace}/{name}", kind.name()),
        }
    }

    /// The object's name, with the key if there is one. A volume may name an object with any text.
    pub(super) fn name_and_key(self) -> String {
        match self.key {
            None => format!("{:.253}", self.name),
            Some(key) => format!("{}, key {key:.253}", self.name),
        }
    }

    /// The error of a volume that lacks this.
    pub(super) fn volume_error(self) -> String {
        match (self.kind, self.key) {
            (_, None) => self.not_found(),
            (ConfigKind::Secret, Some(key)) => format!("references non-existent secret key: {key}"),
            (ConfigKind::ConfigMap, Some(key)) => {
                format!("configmap references non-existent config key: {key}")
            }
        }
    }

    fn not_found(self) -> String {
        let kind = match self.kind {
            ConfigKind::Secret => "secret",
            ConfigKind::ConfigMap => "configmap",
        };
        format!("{kind} {} not found", go_quote(self.name))
    }
}

/// What a container's variables need, in the order in which the kubelet looks for it.
pub(super) fn of_variables(container: &Value) -> impl Iterator<Item = Need<'_>> {
    let objects = container.items("envFrom").iter().filter_map(|source| {
        Need::required(ConfigKind::ConfigMap, source.member("configMapRef"), "name")
            .or_else(|| Need::required(ConfigKind::Secret, source.member("secretRef"), "name"))
    });
    let keys = container.items("env").iter().filter_map(|variable| {
        let source = variable.member("valueFrom");
        let (kind, reference) = match source.member("secretKeyRef") {
            Value::Null => (ConfigKind::ConfigMap, source.member("configMapKeyRef")),
            reference => (ConfigKind::Secret, reference),
        };
        let object = Need::required(kind, reference, "name")?;
        Some(Need { key: Some(reference.text("key")), ..object })
    });
    objects.chain(keys)
}

/// An object of [`of_volume`], and then each of its required keys.
pub(super) fn with_keys<'a>(
    (object, items): (Need<'a>, &'a [Value]),
) -> impl Iterator<Item = Need<'a>> {
    let keys = items.iter().map(move |it| Need { key: Some(it.text("key")), ..object });
    std::iter::once(object).chain(keys)
}

/// The objects that a volume needs, each with the `items` that name its required keys.
pub(super) fn of_volume(volume: &Value) -> impl Iterator<Item = (Need<'_>, &[Value])> {
    let projected = volume.member("projected").items("sources").iter().map(|it| (it, "name"));
    projected.chain([(volume, "secretName")]).filter_map(|(source, name_of_secret)| {
        let (kind, reference, field) = match source.member("secret") {
            Value::Null => (ConfigKind::ConfigMap, source.member("configMap"), "name"),
            reference => (ConfigKind::Secret, reference, name_of_secret),
        };
        Some((Need::required(kind, reference, field)?, reference.items("items")))
    })
}
