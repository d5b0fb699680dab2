//! Parses a CRD's JSON into a [`Definition`].

use std::sync::Arc;

use api::json::Fields;
use bytes::Bytes;
use features::Release;
use serde_json::Value;

use super::version_text::{self, VersionText};
use super::{
    Column, Conversion, Definition, DefinitionError, FieldPath, JsonPath, Names, Scale, Version,
    Webhook, version_order,
};
use crate::schema::{KindName, SchemaReader};

pub(super) fn definition(
    definition: &Value,
    versions: &Bytes,
    release: Release,
) -> Result<Definition, DefinitionError> {
    let spec = definition.member("spec");
    if !spec.is_object() {
        return Err(DefinitionError::Missing("spec"));
    }

    let names = Names::parse(spec.member("names"));
    let group = spec.text("group").to_owned();
    let mut schemas = SchemaReader::new(release);
    let versions = version_text::split(versions).ok_or(DefinitionError::Missing("versions"))?;
    let fields = versions.iter().map(|each| &each.fields);
    let current = fields.filter(|each| each.flag("served") && !each.flag("deprecated"));
    let newest = current.map(|each| each.text("name")).min_by_key(|name| version_order(name));
    let versions = versions
        .iter()
        .map(|each| version(&group, &names.kind, each, newest, &mut schemas))
        .collect::<Result<_, _>>()?;

    Ok(Definition {
        namespaced: spec.text("scope") == "Namespaced",
        conversion: conversion(spec.member("conversion")),
        group,
        names,
        versions,
    })
}

impl Names {
    /// Parses `spec.names` or `status.acceptedNames`.
    #[must_use]
    pub fn parse(names: &Value) -> Self {
        Self {
            plural: names.text("plural").to_owned(),
            singular: names.text("singular").to_owned(),
            short_names: names.texts("shortNames"),
            kind: names.text("kind").to_owned(),
            list_kind: names.text("listKind").to_owned(),
            categories: names.texts("categories"),
        }
    }
}

fn conversion(conversion: &Value) -> Conversion {
    let webhook = conversion.member("webhook");
    if conversion.text("strategy") != "Webhook" {
        return Conversion::None;
    }
    Conversion::Webhook(Webhook {
        client_config: webhook.member("clientConfig").clone(),
        review_versions: webhook.texts("conversionReviewVersions"),
    })
}

fn version(
    group: &str,
    kind: &str,
    VersionText { fields: version, schema }: &VersionText,
    newest: Option<&str>,
    schemas: &mut SchemaReader,
) -> Result<Version, DefinitionError> {
    let name = version.text("name").to_owned();
    let subresources = version.member("subresources");
    let scale = subresources.member("scale");
    let kind_name = KindName { group, version: &name, kind };
    let schema = schemas
        .read(kind_name, schema.clone())
        .map_err(|source| DefinitionError::Schema { version: name.clone(), source })?;

    let paths = version.items("selectableFields").iter();
    let paths = paths.filter_map(|field| FieldPath::parse(field.text("jsonPath")));
    Ok(Version {
        served: version.flag("served"),
        storage: version.flag("storage"),
        deprecation_warning: version.flag("deprecated").then(|| {
            let warning = version.member("deprecationWarning").as_str();
            warning.map_or_else(|| default_warning(kind_name, newest), str::to_owned)
        }),
        status: subresources.has("status"),
        scale: scale.is_object().then(|| Scale::parse(scale)).flatten(),
        columns: columns(version.items("additionalPrinterColumns")),
        selectable_fields: paths.collect(),
        schema: Arc::new(schema),
        name,
    })
}

/// The default deprecation warning. It recommends `newest`, the newest served version that is not
/// deprecated, if that is newer than this one.
fn default_warning(name: KindName<'_>, newest: Option<&str>) -> String {
    let KindName { group, version, kind } = name;
    let newer = newest.filter(|newest| version_order(newest) < version_order(version));
    let advice = newer.map(|newer| format!("; use {group}/{newer} {kind}")).unwrap_or_default();
    format!("{group}/{version} {kind} is deprecated{advice}")
}

impl Scale {
    fn parse(scale: &Value) -> Option<Self> {
        Some(Self {
            spec_replicas: FieldPath::parse(scale.text("specReplicasPath"))?,
            status_replicas: FieldPath::parse(scale.text("statusReplicasPath"))?,
            label_selector: FieldPath::parse(scale.text("labelSelectorPath")),
        })
    }
}

fn columns(columns: &[Value]) -> Vec<Column> {
    if columns.is_empty() {
        return vec![Column {
            name: "Age".to_owned(),
            column_type: "date".to_owned(),
            format: String::new(),
            description: "How long ago the server created the object.".to_owned(),
            priority: 0,
            path: JsonPath::parse(".metadata.creationTimestamp"),
        }];
    }

    let column = |column: &Value| {
        let described = Some(column.text("description").to_owned()).filter(|text| !text.is_empty());
        let path = column.text("jsonPath");
        Column {
            name: column.text("name").to_owned(),
            column_type: column.text("type").to_owned(),
            format: column.text("format").to_owned(),
            description: described.unwrap_or_else(|| {
                format!("Custom resource definition column (in JSONPath format): {path}")
            }),
            priority: column.member("priority").as_i64().unwrap_or(0),
            path: JsonPath::parse(path),
        }
    };

    // Like kube-apiserver, drop the first column with an invalid JSONPath and all that follow it.
    columns.iter().map(column).take_while(|column| column.path.is_valid()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_warning_recommends_only_a_newer_version() {
        let name = KindName { group: "g", version: "v1", kind: "K" };
        assert_eq!(default_warning(name, Some("v2")), "g/v1 K is deprecated; use g/v2 K");
        assert_eq!(default_warning(name, Some("v2beta1")), "g/v1 K is deprecated");
    }
}
