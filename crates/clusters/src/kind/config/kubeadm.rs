//! A patched document of a node's kubeadm configuration. Reading a field removes it, so any patched
//! field that remains at the end is known to have no effect.

use api::json::Fields as _;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{ConfigError, Warnings};

pub(super) const V1BETA3: &str = "kubeadm.k8s.io/v1beta3";
pub(super) const V1BETA4: &str = "kubeadm.k8s.io/v1beta4";

pub(super) const CLUSTER: &str = "ClusterConfiguration";
pub(super) const INIT: &str = "InitConfiguration";
pub(super) const JOIN: &str = "JoinConfiguration";
pub(super) const KUBELET: &str = "KubeletConfiguration";
pub(super) const PROXY: &str = "KubeProxyConfiguration";

/// A document before and after the patches. The methods take dotted paths, such as `dns.disabled`.
#[derive(Default)]
pub(super) struct Document {
    pub(super) generated: Value,
    pub(super) patched: Value,
}

/// Flags of a component, by name and value.
pub(super) type Flags = Vec<(String, String)>;

impl Document {
    /// Removes a field and returns its value, or `T::default()` if it is absent or null.
    pub(super) fn take<T: DeserializeOwned + Default>(
        &mut self,
        path: &str,
        expected: &'static str,
    ) -> Result<T, ConfigError> {
        match self.take_value(path)? {
            Value::Null => Ok(T::default()),
            value => serde_json::from_value(value).map_err(|_| self.mistyped(path, expected)),
        }
    }

    pub(super) fn text(&mut self, path: &str) -> Result<String, ConfigError> {
        self.take(path, "a string")
    }

    pub(super) fn texts(&mut self, path: &str) -> Result<Vec<String>, ConfigError> {
        self.take(path, "a list of strings")
    }

    pub(super) fn flag(&mut self, path: &str) -> Result<bool, ConfigError> {
        self.take(path, "true or false")
    }

    /// Removes and returns the wanted flags. Other patched flags stay, for `warn` to report.
    pub(super) fn flags(
        &mut self,
        path: &str,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Flags, ConfigError> {
        let generated = self.generated.pointer(&pointer(path)).cloned().unwrap_or_default();
        let generated = self.pairs(path, generated)?;
        let patched = self.take_value(path)?;
        let (wanted, rest): (Flags, Flags) =
            self.pairs(path, patched)?.into_iter().partition(|(name, _)| is_wanted(name));
        let changed = rest.into_iter().filter(|flag| !generated.contains(flag));
        if let Some(place) = self.patched.pointer_mut(&pointer(path)) {
            *place = changed.map(|(name, _)| (name, json!(true))).collect();
        }
        Ok(wanted)
    }

    /// Returns the flags without removing them from the document.
    pub(super) fn peek_flags(&self, path: &str) -> Result<Flags, ConfigError> {
        self.pairs(path, self.patched.pointer(&pointer(path)).cloned().unwrap_or_default())
    }

    fn pairs(&self, path: &str, flags: Value) -> Result<Flags, ConfigError> {
        let pair = |name: &str, value: &Value| match value {
            Value::Null | Value::String(_) => Ok((name.to_owned(), value.as_text().to_owned())),
            _ => Err(self.mistyped(&format!("{path}.{name}"), "a string: put it in quotes")),
        };
        match (flags, self.generated["apiVersion"] == V1BETA4) {
            (Value::Null, _) => Ok(Flags::new()),
            (Value::Object(map), false) => map.iter().map(|(name, it)| pair(name, it)).collect(),
            (Value::Array(list), true) => {
                list.iter().map(|flag| pair(flag.text("name"), &flag["value"])).collect()
            }
            (_, false) => Err(self.mistyped(path, "a map, since kind uses v1beta3 before 1.36")),
            (_, true) => Err(self.mistyped(path, "a list, since kind uses v1beta4 from 1.36 on")),
        }
    }

    pub(super) fn is_changed(&self, path: &str) -> bool {
        self.generated.pointer(&pointer(path)) != self.patched.pointer(&pointer(path))
    }

    /// Warns of the changed fields that were not taken.
    pub(super) fn warn(&self, warnings: &mut Warnings) {
        let mut changed = Vec::new();
        changes(&self.generated, &self.patched, "", &mut changed);
        for path in changed.iter().filter(|path| !path.starts_with(".metadata")) {
            warnings.without_effect(&format!("{}{path}", self.generated.text("kind")));
        }
    }

    fn take_value(&mut self, path: &str) -> Result<Value, ConfigError> {
        for (at, _) in path.match_indices('.') {
            let parent = self.patched.pointer(&pointer(&path[..at]));
            if parent.is_some_and(|parent| !parent.is_object() && !parent.is_null()) {
                return Err(self.mistyped(&path[..at], "a mapping"));
            }
        }
        Ok(self.patched.pointer_mut(&pointer(path)).map(Value::take).unwrap_or_default())
    }

    fn mistyped(&self, path: &str, expected: &'static str) -> ConfigError {
        ConfigError::Type(format!("{}.{path}", self.generated.text("kind")), expected)
    }
}

/// The value of the last flag with this name.
pub(super) fn last<'f>(flags: &'f Flags, name: &str) -> Option<&'f str> {
    flags.iter().rfind(|flag| flag.0 == name).map(|flag| flag.1.as_str())
}

fn pointer(path: &str) -> String {
    format!("/{}", path.replace('.', "/"))
}

fn changes(before: &Value, after: &Value, path: &str, found: &mut Vec<String>) {
    match after {
        Value::Object(fields) => {
            for (key, value) in fields {
                changes(&before[key], value, &format!("{path}.{key}"), found);
            }
        }
        _ if after.is_null() || after == before => {}
        _ => found.push(path.to_owned()),
    }
}
