//! The plugins that the flags enable. All of kube-apiserver's plugin names are accepted, even those
//! of plugins that are not implemented.

use std::collections::BTreeSet;

use api::quote::go_quote;

/// kube-apiserver's plugins, and whether each is enabled by default.
const KNOWN: [(&str, bool); 40] = [
    ("AlwaysAdmit", false),
    ("AlwaysDeny", false),
    ("AlwaysPullImages", false),
    // It acts only on conditional decisions, which no authorizer of this server returns.
    ("AuthorizationConditionsEnforcer", true),
    ("CertificateApproval", true),
    ("CertificateSigning", true),
    ("CertificateSubjectRestriction", true),
    ("ClusterTrustBundleAttest", true),
    ("DefaultIngressClass", true),
    ("DefaultStorageClass", true),
    ("DefaultTolerationSeconds", true),
    ("DenyServiceExternalIPs", false),
    ("EventRateLimit", false),
    ("ExtendedResourceToleration", false),
    ("ImagePolicyWebhook", false),
    ("LimitPodHardAntiAffinityTopology", false),
    ("LimitRanger", true),
    ("MutatingAdmissionPolicy", true),
    ("MutatingAdmissionWebhook", true),
    ("NamespaceAutoProvision", false),
    ("NamespaceExists", false),
    ("NamespaceLifecycle", true),
    ("NodeDeclaredFeatureValidator", true),
    ("NodeRestriction", false),
    ("OwnerReferencesPermissionEnforcement", false),
    ("PersistentVolumeClaimResize", true),
    ("PodGroupProtection", true),
    ("PodNodeSelector", false),
    ("PodResizeValidator", true),
    ("PodSecurity", true),
    ("PodTolerationRestriction", false),
    ("PodTopologyLabels", true),
    ("Priority", true),
    ("ResourceQuota", true),
    ("RuntimeClass", true),
    ("ServiceAccount", true),
    ("StorageObjectInUseProtection", true),
    ("TaintNodesByCondition", true),
    ("ValidatingAdmissionPolicy", true),
    ("ValidatingAdmissionWebhook", true),
];

/// The enabled plugins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdmissionPlugins(BTreeSet<&'static str>);

impl Default for AdmissionPlugins {
    fn default() -> Self {
        Self(KNOWN.iter().filter(|(_, on)| *on).map(|(name, _)| *name).collect())
    }
}

impl AdmissionPlugins {
    /// The default plugins, plus `enabled`, minus `disabled`.
    ///
    /// # Errors
    ///
    /// One line per error, with kube-apiserver's messages.
    pub fn parse(enabled: &[&str], disabled: &[&str]) -> Result<Self, Vec<String>> {
        let mut errors = Vec::new();
        let mut plugins = Self::default();
        for (flag, names) in [("enable", enabled), ("disable", disabled)] {
            for name in names {
                match KNOWN.iter().find(|(known, _)| known == name) {
                    Some((known, _)) if flag == "enable" => plugins.set(known, true),
                    Some((known, _)) => plugins.set(known, false),
                    None => errors.push(format!(
                        "{flag}-admission-plugins plugin {} is unknown",
                        go_quote(name)
                    )),
                }
            }
        }

        let both: BTreeSet<_> = enabled.iter().filter(|name| disabled.contains(name)).collect();
        if !both.is_empty() {
            let names: Vec<&str> = both.into_iter().copied().collect();
            errors.push(format!(
                "[{}] in enable-admission-plugins and disable-admission-plugins overlapped",
                names.join(" ")
            ));
        }
        if errors.is_empty() { Ok(plugins) } else { Err(errors) }
    }

    /// Enables exactly the named plugins, as `--admission-control` does.
    ///
    /// # Errors
    ///
    /// The first name that is unknown.
    pub fn only<'a>(names: &[&'a str]) -> Result<Self, &'a str> {
        let known = |name: &&'a str| {
            KNOWN.iter().map(|(known, _)| *known).find(|known| known == name).ok_or(*name)
        };
        names.iter().map(known).collect::<Result<_, _>>().map(Self)
    }

    /// Enables or disables one plugin.
    pub fn set(&mut self, name: &'static str, is_enabled: bool) {
        if is_enabled {
            self.0.insert(name)
        } else {
            self.0.remove(name)
        };
    }

    /// The enabled plugins that are off by default.
    pub(crate) fn enabled_non_default(&self) -> impl Iterator<Item = &'static str> {
        KNOWN.iter().filter(|(name, on)| !on && self.has(name)).map(|(name, _)| *name)
    }

    /// Whether a plugin is enabled.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.contains(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_plugin_of_conditional_authorization_can_be_named() {
        let name = "AuthorizationConditionsEnforcer";
        assert_eq!(AdmissionPlugins::parse(&[name], &[]), Ok(AdmissionPlugins::default()));
        assert!(!AdmissionPlugins::parse(&[], &[name]).unwrap().has(name));
    }

    #[test]
    fn plugins_are_switched_on_and_off_by_name() {
        let plugins = AdmissionPlugins::parse(&["NodeRestriction"], &["ServiceAccount"]).unwrap();
        assert!(plugins.has("NodeRestriction") && plugins.has("LimitRanger"));
        assert!(!plugins.has("ServiceAccount") && !plugins.has("AlwaysDeny"));
    }

    #[test]
    fn unknown_and_overlapping_names_are_all_reported() {
        let errors = AdmissionPlugins::parse(&["Foo", "Priority"], &["Priority", "Bar"]);
        assert_eq!(
            errors.unwrap_err(),
            [
                "enable-admission-plugins plugin \"Foo\" is unknown",
                "disable-admission-plugins plugin \"Bar\" is unknown",
                "[Priority] in enable-admission-plugins and disable-admission-plugins overlapped",
            ]
        );
    }
}
