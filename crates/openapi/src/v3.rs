//! OpenAPI v3: one document for each group version and each non-resource path.

mod hash;
mod protobuf;

use std::collections::BTreeMap;

use features::Release;
use serde_json::{Map, Value, json};

use crate::definitions::{Definitions, Dialect, KindIndex};
use crate::document;
use crate::nonresource_paths;
use crate::operation::{Body, Operation, PathItem};
use crate::parameter::Parameter;
use crate::paths;
use crate::resource::{Group, GroupVersion, Version};

pub use hash::DocumentHasher;
pub use protobuf::encode;

/// Identifies an OpenAPI v3 document by the path that it describes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// `.well-known/openid-configuration`: OpenID Connect discovery.
    OpenIdConfiguration,
    /// `api`: the versions of the core group.
    CoreVersions,
    /// `apis`: the list of groups.
    Groups,
    /// `apis/<group>`: the versions of a group.
    Group(String),
    /// `api/v1` or `apis/<group>/<version>`: the resources of a group version.
    GroupVersion(GroupVersion),
    /// `openid/v1/jwks`: the keys that verify service account tokens.
    OpenIdKeys,
    /// `version`: the server's version.
    Version,
}

/// Formats the key as it appears in the index and in URLs under `/openapi/v3/`.
impl std::fmt::Display for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::OpenIdConfiguration => f.write_str(".well-known/openid-configuration"),
            Self::CoreVersions => f.write_str("api"),
            Self::Groups => f.write_str("apis"),
            Self::Group(group) => write!(f, "apis/{group}"),
            Self::GroupVersion(group_version) => f.write_str(&group_version.root()),
            Self::OpenIdKeys => f.write_str("openid/v1/jwks"),
            Self::Version => f.write_str("version"),
        }
    }
}

/// Returns the keys of all documents for these groups, sorted by path.
#[must_use]
pub fn keys(groups: &[Group]) -> Vec<Key> {
    let mut keys = vec![Key::OpenIdConfiguration, Key::Groups, Key::OpenIdKeys, Key::Version];
    for group in groups {
        keys.push(match group.name.as_str() {
            "" => Key::CoreVersions,
            name => Key::Group(name.to_owned()),
        });
        keys.extend(group.group_versions().map(|(key, _)| Key::GroupVersion(key)));
    }
    keys.sort_by_cached_key(ToString::to_string);
    keys
}

/// Builds the document for a key; `None` if its group or version is not served.
#[must_use]
pub fn document(groups: &[Group], key: &Key, release: Release) -> Option<Value> {
    let paths = match key {
        Key::OpenIdConfiguration => Vec::from_iter(nonresource_paths::openid_configuration()),
        Key::CoreVersions => Vec::from_iter(nonresource_paths::core_versions()),
        Key::Groups => Vec::from_iter(nonresource_paths::groups()),
        Key::Group(name) => {
            groups.iter().find(|group| group.name == *name)?;
            Vec::from_iter(nonresource_paths::group(name))
        }
        Key::GroupVersion(key) => paths::of_group_version(key, version(groups, key)?),
        Key::OpenIdKeys => Vec::from_iter(nonresource_paths::openid_keys()),
        Key::Version => Vec::from_iter(nonresource_paths::version()),
    };

    let covered = match key {
        Key::GroupVersion(group_version) => std::slice::from_ref(group_version),
        Key::OpenIdConfiguration
        | Key::CoreVersions
        | Key::Groups
        | Key::Group(_)
        | Key::OpenIdKeys
        | Key::Version => &[],
    };
    Some(render(&paths, &KindIndex::new(groups, covered), release))
}

fn version<'a>(groups: &'a [Group], key: &GroupVersion) -> Option<&'a Version> {
    let group = groups.iter().find(|group| group.name == key.group)?;
    group.versions.iter().find(|version| version.name == key.version)
}

/// Builds the index at `/openapi/v3` from each document's key and [hash](DocumentHasher).
#[must_use]
pub fn index<'a>(hashes: impl IntoIterator<Item = (&'a Key, &'a str)>) -> Value {
    let paths: BTreeMap<String, Value> = hashes
        .into_iter()
        .map(|(key, hash)| {
            let url = format!("/openapi/v3/{key}?hash={hash}");
            (key.to_string(), json!({ "serverRelativeURL": url }))
        })
        .collect();
    json!({ "paths": paths })
}

fn render(paths: &[PathItem], kinds: &KindIndex, release: Release) -> Value {
    let mut definitions = Definitions::new(Dialect::V3, kinds, release);
    let paths: BTreeMap<&str, Value> =
        paths.iter().map(|item| (item.path.as_str(), path_item(item, &mut definitions))).collect();

    let mut components = Map::new();
    if let Some(schemas) = definitions.into_value() {
        components.insert("schemas".to_owned(), schemas);
    }
    components.insert("securitySchemes".to_owned(), document::security_schemes());

    let paths = paths.into_iter().map(|(path, item)| (path.to_owned(), item));
    document::object([
        ("openapi", json!("3.0.0")),
        ("info", document::info(release)),
        ("paths", Value::Object(paths.collect())),
        ("components", Value::Object(components)),
    ])
}

fn path_item(item: &PathItem, definitions: &mut Definitions<'_>) -> Value {
    let mut value = Map::new();
    for operation in &item.operations {
        value
            .insert(operation.method.as_str().to_owned(), render_operation(operation, definitions));
    }
    add_parameters(&mut value, &item.parameters);
    Value::Object(value)
}

fn render_operation(operation: &Operation, definitions: &mut Definitions<'_>) -> Value {
    let mut value = Map::new();
    value.insert("tags".to_owned(), json!([operation.tag]));
    value.insert("description".to_owned(), json!(operation.description));
    value.insert("operationId".to_owned(), json!(operation.id));
    add_parameters(&mut value, &operation.parameters);

    if let Some(body) = &operation.request {
        let mut request = Map::new();
        request.insert("content".to_owned(), content(body, definitions));
        if !operation.request_optional {
            request.insert("required".to_owned(), json!(true));
        }
        value.insert("requestBody".to_owned(), Value::Object(request));
    }

    value.insert("responses".to_owned(), responses(operation, definitions));
    value.extend(operation.extensions());
    Value::Object(value)
}

fn responses(operation: &Operation, definitions: &mut Definitions<'_>) -> Value {
    let content = content(&operation.response, definitions);
    let mut responses = Map::new();
    for (code, description) in operation.success.codes() {
        let response = json!({ "description": description, "content": content });
        responses.insert((*code).to_owned(), response);
    }
    responses.insert("401".to_owned(), json!({ "description": "Unauthorized" }));
    Value::Object(responses)
}

fn content(body: &Body, definitions: &mut Definitions<'_>) -> Value {
    let schema = definitions.content(&body.content);
    let media_types: BTreeMap<&str, Value> =
        body.media_types.iter().map(|media| (*media, json!({ "schema": schema }))).collect();
    json!(media_types)
}

fn add_parameters(value: &mut Map<String, Value>, parameters: &[Parameter]) {
    if !parameters.is_empty() {
        let parameters: Vec<Value> = parameters.iter().map(parameter).collect();
        value.insert("parameters".to_owned(), json!(parameters));
    }
}

fn parameter(parameter: &Parameter) -> Value {
    let mut value = json!({
        "name": parameter.name,
        "in": parameter.location.as_str(),
        "description": parameter.description,
        "schema": { "type": parameter.value.as_str(), "uniqueItems": true },
    });
    if parameter.location == crate::parameter::Location::Path
        && let Value::Object(fields) = &mut value
    {
        fields.insert("required".to_owned(), json!(true));
    }
    value
}

#[cfg(test)]
mod tests;
