//! Formats the names of API groups and versions for OpenAPI operation IDs and tags.

use crate::resource::GroupVersion;

/// The group in camelCase, for tags: `core`, `flowcontrolApiserver`.
pub(crate) fn group_camel(group: &str) -> String {
    let pascal = group_pascal(group);
    let mut letters = pascal.chars();
    let head = letters.next().map(|letter| letter.to_ascii_lowercase());
    head.into_iter().chain(letters).collect()
}

/// The group in PascalCase, for operation IDs: `Core`, `FlowcontrolApiserver`.
pub(crate) fn group_pascal(group: &str) -> String {
    if group.is_empty() {
        return "Core".to_owned();
    }
    let own = group.strip_suffix(".k8s.io").unwrap_or(group);
    own.split(|letter: char| !letter.is_ascii_alphanumeric()).map(capitalized).collect()
}

/// The group and version for operation IDs: `CoreV1`, `FlowcontrolApiserverV1`.
pub(crate) fn group_version_pascal(group_version: &GroupVersion) -> String {
    group_pascal(&group_version.group) + &capitalized(&group_version.version)
}

/// Group and version as a tag: `core_v1`, `flowcontrolApiserver_v1`.
pub(crate) fn group_version_tag(group_version: &GroupVersion) -> String {
    format!("{}_{}", group_camel(&group_version.group), group_version.version)
}

pub(crate) fn capitalized(word: &str) -> String {
    let mut letters = word.chars();
    let head = letters.next().map(|letter| letter.to_ascii_uppercase());
    head.into_iter().chain(letters).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_spelled_for_tags_and_operation_ids() {
        assert_eq!(group_camel(""), "core");
        assert_eq!(group_camel("rbac.authorization.k8s.io"), "rbacAuthorization");
        assert_eq!(group_pascal("cert-manager.io"), "CertManagerIo");
        let beta = GroupVersion::new("flowcontrol.apiserver.k8s.io", "v1beta3");
        assert_eq!(group_version_pascal(&beta), "FlowcontrolApiserverV1beta3");
        assert_eq!(group_version_tag(&beta), "flowcontrolApiserver_v1beta3");
    }
}
