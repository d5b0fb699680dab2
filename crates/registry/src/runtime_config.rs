//! `--runtime-config`: which API versions are served.

use std::collections::BTreeMap;

/// Every version.
const ALL: &str = "api/all";

/// The parsed `--runtime-config`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RuntimeConfig {
    enabled: BTreeMap<String, bool>,
}

impl RuntimeConfig {
    /// Reads `key=bool` items; a key alone means true. Keys are `group/version` (`api/v1` for the
    /// core group), `api/all`, and `api/ga`, `api/beta`, `api/alpha` for versions of a stage.
    ///
    /// # Errors
    ///
    /// All errors, in kube-apiserver's wording.
    pub fn parse<'a>(items: impl IntoIterator<Item = &'a str>) -> Result<Self, Vec<String>> {
        let mut enabled = BTreeMap::new();
        let mut errors = Vec::new();
        for item in items {
            let (key, value) = item.split_once('=').unwrap_or((item, ""));
            let (key, value) = (key.trim(), value.trim());
            match api::strconv::parse_bool(if value.is_empty() { "true" } else { value }) {
                Ok(value) => drop(enabled.insert(key.to_owned(), value)),
                Err(why) => errors.push(format!("invalid value of {key}: {value}, err: {why}")),
            }
        }
        if enabled.len() == 1 && enabled.get(ALL) == Some(&false) {
            errors.push(format!("invalid key with only {ALL}=false"));
        }
        if errors.is_empty() { Ok(Self { enabled }) } else { Err(errors) }
    }

    /// Whether a group version is served, or `default` if no key matches. A version's key overrides
    /// its stage's, which overrides `api/all`.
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
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOW_CONTROL: &str = "flowcontrol.apiserver.k8s.io";

    #[test]
    fn version_overrides_stage_which_overrides_all() {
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
