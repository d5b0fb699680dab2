//! Parses the lines of `data/resources.jsonl`.

use std::sync::Arc;

use features::Release;
use serde::Deserialize;

use super::{describe, types};
use crate::resource::{
    GroupVersion, ParameterType, QueryParameter, Resource, Serves, Subresource, Verb,
};

#[derive(Deserialize)]
struct VersionLine {
    group: String,
    version: String,
    #[serde(default)]
    resources: Vec<ResourceLine>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ResourceLine {
    plural: String,
    singular: String,
    kind: String,
    list_kind: String,
    namespaced: bool,
    verbs: Vec<String>,
    #[serde(default)]
    short_names: Vec<String>,
    #[serde(default)]
    categories: Vec<String>,
    #[serde(rename = "type")]
    type_name: String,
    storage: Option<GroupVersionLine>,
    #[serde(default)]
    returns_deleted_object: bool,
    subresources: Vec<SubresourceLine>,
}

#[derive(Deserialize)]
struct GroupVersionLine {
    group: String,
    version: String,
}

#[derive(Deserialize)]
struct SubresourceLine {
    name: String,
    kind: String,
    group: Option<String>,
    version: Option<String>,
    verbs: Vec<String>,
    #[serde(rename = "type")]
    type_name: Option<String>,
    text: Option<Vec<ParameterLine>>,
    connection: Option<Vec<ParameterLine>>,
    #[serde(default)]
    proxies: bool,
}

#[derive(Deserialize)]
struct ParameterLine {
    name: String,
    #[serde(rename = "type")]
    value: ParameterTypeLine,
}

#[derive(Deserialize, Clone, Copy)]
#[serde(rename_all = "lowercase")]
enum ParameterTypeLine {
    String,
    Integer,
    Boolean,
}

/// Returns the group and version of a line.
pub(super) fn key(line: &str) -> GroupVersion {
    let line = version_line(line);
    GroupVersion::new(line.group, line.version)
}

/// Returns the resources of a line. Skips those whose type is recorded only in a later release's
/// own file, such as `data/types-1.38.jsonl`.
pub(super) fn parse(line: &str, release: Release) -> Vec<Resource> {
    let mut lines = version_line(line).resources;
    lines.retain(|line| types::find(&line.type_name, types::ReleaseScope::Of(release)).is_some());
    lines.into_iter().map(|line| resource(line, release)).collect()
}

#[expect(clippy::expect_used, reason = "a test parses every committed line")]
fn version_line(line: &str) -> VersionLine {
    serde_json::from_str(line).expect("a group version")
}

#[expect(clippy::expect_used, reason = "a test parses every committed line")]
fn verb(name: &str) -> Verb {
    Verb::ALL.into_iter().find(|verb| verb.as_str() == name).expect("a known verb")
}

fn resource(line: ResourceLine, release: Release) -> Resource {
    Resource {
        plural: line.plural,
        singular: line.singular,
        kind: line.kind,
        list_kind: line.list_kind,
        namespaced: line.namespaced,
        verbs: line.verbs.iter().map(|name| verb(name)).collect(),
        short_names: line.short_names,
        categories: line.categories,
        type_def: Arc::clone(types::required(&line.type_name, release)),
        storage: line.storage.map(|storage| GroupVersion::new(storage.group, storage.version)),
        returns_deleted_object: line.returns_deleted_object,
        published: None,
        subresources: line
            .subresources
            .into_iter()
            .map(|line| subresource(line, release))
            .collect(),
    }
}

fn subresource(line: SubresourceLine, release: Release) -> Subresource {
    let parameters =
        |lines: Vec<ParameterLine>| lines.into_iter().map(QueryParameter::from).collect();
    let serves = if let Some(type_name) = &line.type_name {
        Serves::Object(Arc::clone(types::required(type_name, release)))
    } else if let Some(options) = line.text {
        Serves::Text(parameters(options))
    } else {
        let options = parameters(line.connection.unwrap_or_default());
        Serves::Connection { options, proxies: line.proxies }
    };
    let foreign = line.group.zip(line.version);
    Subresource {
        name: line.name,
        kind: line.kind,
        foreign: foreign.map(|(group, version)| GroupVersion::new(group, version)),
        verbs: line.verbs.iter().map(|name| verb(name)).collect(),
        serves,
    }
}

impl From<ParameterLine> for QueryParameter {
    fn from(line: ParameterLine) -> Self {
        let value = match line.value {
            ParameterTypeLine::String => ParameterType::String,
            ParameterTypeLine::Integer => ParameterType::Integer,
            ParameterTypeLine::Boolean => ParameterType::Boolean,
        };
        let description = describe::parameter_description(&line.name);
        Self { name: line.name, value, description }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::group_versions;

    #[test]
    fn every_resource_has_a_recorded_type() {
        for version in group_versions() {
            let listed = version_line(version.line).resources.len();
            assert_eq!(parse(version.line, Release::LATEST).len(), listed, "{}", key(version.line));
        }
    }

    #[test]
    fn a_release_lacks_the_resources_whose_types_come_later() {
        let line = r#"{"group": "a", "version": "v1", "resources": [{"plural": "as", "singular": "a",
            "kind": "A", "listKind": "AList", "namespaced": true, "verbs": [], "subresources": [],
            "type": "io.k8s.api.core.v1.SecurityProfileOCI"}]}"#;
        assert!(parse(line, Release::RECORDED).is_empty());
        assert_eq!(parse(line, Release::LATEST).len(), 1);
    }
}
