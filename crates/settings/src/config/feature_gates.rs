//! `--feature-gates`, with the release of `--emulated-version`.

use features::{Features, Release};

/// The Kubernetes release that is served, and which of its feature gates are on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeatureGates {
    pub(crate) features: Features,
}

impl FeatureGates {
    /// Reads the flag's values for the default release, each a comma-separated list of `name=bool`.
    ///
    /// # Errors
    ///
    /// kube-apiserver's error message.
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `apiserver::options::parse`"
    )]
    pub fn parse<'a>(values: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let features = Features::from_flag(Release::default(), values);
        features.map(|features| Self { features }).map_err(|error| error.to_string())
    }

    /// Every gate as reported in metrics: name, stage (empty for GA) and whether it is enabled.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &'static str, bool)> + '_ {
        self.features.gates()
    }

    /// Whether a gate is on; unknown ones are off.
    #[must_use]
    pub fn enabled(&self, name: &str) -> bool {
        self.iter().any(|(known, _, on)| on && known == name)
    }
}

#[cfg(test)]
#[expect(deprecated, reason = "tests may assume the default Kubernetes version")]
mod tests {
    use super::*;

    #[test]
    fn errors_match_kube_apiserver() {
        for (value, error) in [
            ("Bogus=true", "unrecognized feature gate: Bogus"),
            (
                "DeclarativeValidation=false",
                "cannot set feature gate DeclarativeValidation to false, feature is locked to true",
            ),
            ("DeclarativeValidationBeta", "missing bool value for DeclarativeValidationBeta"),
            (
                "DeclarativeValidationBeta=maybe",
                "invalid value of DeclarativeValidationBeta=maybe, err: strconv.ParseBool: parsing \
                 \"maybe\": invalid syntax",
            ),
            ("wardle:Foo=true", "component not registered: wardle"),
        ] {
            assert_eq!(FeatureGates::parse([value]).unwrap_err(), error);
        }
    }

    #[test]
    fn a_gate_set_by_name_wins_over_its_group() {
        let gates = FeatureGates::parse(["DeclarativeValidationBeta=true,AllBeta=false"]).unwrap();
        assert!(gates.enabled("DeclarativeValidationBeta"));
        assert!(!gates.enabled("WatchList"));
        assert!(FeatureGates::default().enabled("WatchList"));
    }
}
