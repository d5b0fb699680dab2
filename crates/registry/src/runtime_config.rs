//! `--runtime-config`: which API versions and resources are served.

use std::collections::BTreeMap;

use features::ResourceName;
use features::{Availability, Features};
use openapi::recorded;
use openapi::resource::GroupVersion;

use crate::catalog::REVIEW_GROUPS;
use crate::resources::Resources;

/// The groups that kube-apiserver knows and that are never served here.
const OTHER_GROUPS: [&str; 6] = [
    "admission.k8s.io",
    "apidiscovery.k8s.io",
    "extensions",
    "imagepolicy.k8s.io",
    "internal.apiserver.k8s.io",
    "lifecycle.k8s.io",
];

/// The key that enables or disables every API version.
const ALL: &str = "api/all";

/// The parsed `--runtime-config`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RuntimeConfig {
    enabled: BTreeMap<String, bool>,
    /// Whether `--emulation-forward-compatible` is set. A resource that is served in beta then also
    /// gets its API versions that are newer than the emulated Kubernetes version.
    emulation_forward_compatible: bool,
    /// Whether `--runtime-config-emulation-forward-compatible` is set. `--runtime-config` may then
    /// explicitly enable API versions that are newer than the emulated Kubernetes version.
    runtime_config_forward_compatible: bool,
}

impl RuntimeConfig {
    /// Parses `key=bool` items. A key without a value means true. A key is `group/version`
    /// (`api/v1` for the core group), `group/version/resource`, `api/all`, or one of `api/ga`,
    /// `api/beta` and `api/alpha`, which select all versions of that stability level.
    ///
    /// # Errors
    ///
    /// All errors, in kube-apiserver's wording.
    pub fn parse<'a>(items: impl IntoIterator<Item = &'a str>) -> Result<Self, Vec<String>> {
        let mut enabled = BTreeMap::new();
        let mut errors = Vec::new();
        for item in items {
            let (key, value) = item.split_once('=').unwrap_or((item, ""));
            let key = key.trim();
            let value = value.trim();
            let key = match key {
                "v1" | "v1/" | "api/legacy" => "api/v1".to_owned(),
                key if key.starts_with("/v1") => format!("api{key}"),
                key if key.starts_with("v1/") => format!("api/{key}"),
                key => key.to_owned(),
            };
            errors.extend(key_error(&key));
            match api::strconv::parse_bool(if value.is_empty() { "true" } else { value }) {
                Ok(value) => drop(enabled.insert(key, value)),
                Err(why) => errors.push(format!("invalid value of {key}: {value}, err: {why}")),
            }
        }
        if enabled.len() == 1 && enabled.get(ALL) == Some(&false) {
            errors.push(format!("invalid key with only {ALL}=false"));
        }
        if errors.is_empty() { Ok(Self { enabled, ..Self::default() }) } else { Err(errors) }
    }

    /// Whether a group version is served, or `default` if no key matches. The key `group/version`
    /// overrides `api/ga`, `api/beta` and `api/alpha`, which override `api/all`.
    #[must_use]
    pub fn serves(&self, group: &str, version: &str, default: bool) -> bool {
        let group = if group.is_empty() { "api" } else { group };
        let stage = match version {
            version if version.contains("alpha") => "api/alpha",
            version if version.contains("beta") => "api/beta",
            _ => "api/ga",
        };
        let keys = [format!("{group}/{version}"), stage.to_owned(), ALL.to_owned()];
        keys.iter().find_map(|key| self.enabled.get(key).copied()).unwrap_or(default)
    }

    /// Whether a built-in resource belongs in [`Resources`].
    pub(crate) fn serves_resource(
        &self,
        features: &Features,
        key: &GroupVersion,
        plural: &str,
    ) -> bool {
        let GroupVersion { group, version } = key;
        let default = match features.availability(group, version, plural) {
            // Always keep the core resources, because the server depends on them. If they are
            // disabled, `resources::disabled` hides them from clients.
            Availability::ByDefault if group.is_empty() => return true,
            Availability::ByDefault => true,
            Availability::OnRequest => false,
            _ => return false,
        };
        self.enables(key, plural, default)
    }

    /// Like [`Self::serves`], for a single resource. The key `group/version/resource` overrides
    /// `group/version`.
    pub(crate) fn enables(&self, key: &GroupVersion, plural: &str, default: bool) -> bool {
        let group = if key.group.is_empty() { "api" } else { key.group.as_str() };
        let own = self.enabled.get(&format!("{group}/{}/{plural}", key.version)).copied();
        own.unwrap_or_else(|| self.serves(group, &key.version, default))
    }

    /// Sets the flags that allow API versions newer than the emulated Kubernetes version.
    /// `of_beta` is `--emulation-forward-compatible`, and `by_name` is
    /// `--runtime-config-emulation-forward-compatible`.
    #[must_use]
    pub fn with_later_versions(self, of_beta: bool, by_name: bool) -> Self {
        Self {
            emulation_forward_compatible: of_beta,
            runtime_config_forward_compatible: by_name,
            ..self
        }
    }

    /// Whether kube-apiserver would serve a resource in an API version that is newer than the
    /// emulated Kubernetes version.
    pub(crate) fn enables_newer_version(
        &self,
        (group, version, plural): ResourceName,
        has_beta: bool,
    ) -> bool {
        let keys = [format!("{group}/{version}/{plural}"), format!("{group}/{version}")];
        let named = keys.iter().find_map(|key| self.enabled.get(key).copied());
        (self.emulation_forward_compatible && has_beta && named != Some(false))
            || (self.runtime_config_forward_compatible && named == Some(true))
    }

    /// Returns a key that explicitly disables the core group or one of its resources. The server
    /// refuses to start with such a key.
    #[must_use]
    pub fn unsupported(&self) -> Option<&str> {
        let is_core = |key: &&str| key.starts_with("api/v1");
        self.enabled.iter().filter(|(_, enabled)| !**enabled).map(|(key, _)| &**key).find(is_core)
    }

    /// Returns a warning for each key that enables something which `resources` does not serve.
    #[must_use]
    pub fn warnings(&self, resources: &Resources) -> Vec<String> {
        let warning = |(key, &enabled): (&String, &bool)| {
            let (group, rest) = key.split_once('/')?;
            let group = if group == "api" { "" } else { group };
            let is_served = match rest.split_once('/') {
                _ if REVIEW_GROUPS.contains(&group) => rest.split('/').next() == Some("v1"),
                Some((version, plural)) => resources.find(group, version, plural).is_some(),
                None => resources.has_version(group, rest),
            };
            let cause = match (rest, enabled, is_served) {
                ("ga", ..) => return None,
                ("all" | "alpha" | "beta", true, _) => {
                    "no alpha versions and only some beta versions are served"
                }
                (_, true, false) => {
                    "not served: this server or this release lacks it, or its feature gate is off"
                }
                _ => return None,
            };
            Some(format!("--runtime-config {key}={enabled}: {cause}"))
        };
        self.enabled.iter().filter_map(warning).collect()
    }
}

fn key_error(key: &str) -> Option<String> {
    let is_known = |group| {
        group == "api"
            || OTHER_GROUPS.contains(&group)
            || recorded::group_versions().iter().any(|each| each.group_version().group == group)
    };
    match key.split('/').collect::<Vec<_>>()[..] {
        [group, _] | [group, _, _] if !is_known(group) => {
            Some(format!("unknown api groups {group}"))
        }
        [_, _, plural] if plural != plural.to_lowercase() => Some(format!(
            "invalid key {key}: group/version/resource and resource is always lowercase plural, not {plural:?}"
        )),
        [_, _] | [_, _, _] => None,
        _ => Some(format!("runtime-config invalid key {key}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOW_CONTROL: &str = "flowcontrol.apiserver.k8s.io";

    #[test]
    fn a_version_key_overrides_api_beta_which_overrides_api_all() {
        let serves = |items: &[&str], version| {
            let config = RuntimeConfig::parse(items.iter().copied()).unwrap();
            config.serves(FLOW_CONTROL, version, version == "v1")
        };
        let v1beta3 = "flowcontrol.apiserver.k8s.io/v1beta3";
        assert!(serves(&[], "v1") && !serves(&[], "v1beta3"));
        assert!(serves(&[v1beta3], "v1beta3"));
        assert!(serves(&[&format!("{v1beta3}=true")], "v1beta3"));
        assert!(!serves(&[&format!("{v1beta3}=true")], "v1beta2"));
        assert!(serves(&["api/beta=true"], "v1beta2"));
        assert!(!serves(&["api/beta=true", "api/all=false"], "v1"));
        assert!(serves(&["api/beta=true", "api/all=false"], "v1beta2"));
        assert!(!serves(&["api/all=true", &format!("{v1beta3}=false")], "v1beta3"));
        let core = RuntimeConfig::parse(["api/v1=false", "api/all=true"]).unwrap();
        assert!(!core.serves("", "v1", true));
    }

    #[test]
    fn errors_match_kube_apiserver() {
        assert_eq!(
            RuntimeConfig::parse(["batch/v1=maybe"]).unwrap_err(),
            ["invalid value of batch/v1: maybe, err: strconv.ParseBool: parsing \"maybe\": \
              invalid syntax"]
        );
        assert_eq!(
            RuntimeConfig::parse(["api/all=false"]).unwrap_err(),
            ["invalid key with only api/all=false"]
        );
    }
}
