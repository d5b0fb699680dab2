//! Parsing and validation of CustomResourceDefinitions (CRDs).

pub(crate) mod approval;
pub(crate) mod client_config;
mod columns;
mod conversion;
mod defaults;
mod field_path;
mod formats;
mod go_format;
pub(crate) mod json_path;
mod list_types;
mod metadata;
mod names;
mod nested;
mod parse;
mod schema_validation;
pub(crate) mod set_items;
mod structural;
#[cfg(test)]
mod tests;
mod validate;
mod version_order;
mod version_text;

use std::sync::Arc;

use api::time::Timestamp;
use bytes::Bytes;
use features::Release;
use serde_json::{Map, Value};

pub(crate) use field_path::resolve as resolve_field_path;
pub use formats::unrecognized_formats;
pub use nested::{decode_nested_schemas, nested_schemas_need_pruning, prune_nested_schemas};
pub use validate::{validate_create, validate_status_update, validate_update};
pub use version_order::version_order;
pub use version_text::versions_json;

use crate::float::truncate;
use crate::schema::{Schema, SchemaError};
pub use approval::{ApprovalState, approval_state};
pub use client_config::{validate_client_config, validate_service_port};
use json_path::JsonPath;
pub use json_path::syntax::filter_end;
pub use set_items::composite_set_items;

/// A parsed, valid CRD.
#[derive(Debug, Clone)]
pub struct Definition {
    /// The API group, such as `example.com`.
    pub group: String,
    /// Whether `spec.scope` is `Namespaced`.
    pub namespaced: bool,
    /// `spec.names`
    pub names: Names,
    /// The versions, in the order of `spec.versions`.
    pub versions: Vec<Version>,
    /// The strategy for converting objects between versions.
    pub conversion: Conversion,
}

/// A CRD's `spec.names` or `status.acceptedNames`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Names {
    /// The resource name in URLs, such as `widgets`.
    pub plural: String,
    /// The singular name, such as `widget`.
    pub singular: String,
    /// Short names that kubectl accepts for the resource.
    pub short_names: Vec<String>,
    /// The kind, such as `Widget`.
    pub kind: String,
    /// The kind of a list, such as `WidgetList`.
    pub list_kind: String,
    /// The categories that the resource belongs to, such as `all` in `kubectl get all`.
    pub categories: Vec<String>,
}

/// A CRD's conversion strategy, from `spec.conversion`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Conversion {
    /// Conversion changes only `apiVersion`.
    None,
    /// A webhook converts the objects.
    Webhook(Webhook),
}

/// A conversion webhook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhook {
    /// The unparsed `clientConfig`: `url` or `service`, and `caBundle`.
    pub client_config: Value,
    /// The `ConversionReview` versions that the webhook accepts, in order of preference.
    pub review_versions: Vec<String>,
}

/// An entry of a CRD's `spec.versions`.
#[derive(Debug, Clone)]
pub struct Version {
    /// The version name, such as `v1`.
    pub name: String,
    /// Whether the API serves this version.
    pub served: bool,
    /// Whether this is the storage version.
    pub storage: bool,
    /// The warning sent to clients; `None` unless the version is deprecated.
    pub deprecation_warning: Option<String>,
    /// Whether the status subresource is enabled.
    pub status: bool,
    /// The scale subresource, if enabled.
    pub scale: Option<Scale>,
    /// The printer columns that follow `Name`; only `Age` if the CRD declares none.
    pub columns: Vec<Column>,
    /// The fields that can be used in field selectors.
    pub selectable_fields: Vec<FieldPath>,
    /// The structural schema, from `schema.openAPIV3Schema`.
    pub schema: Arc<Schema>,
}

/// The fields of a custom resource that back its scale subresource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scale {
    /// The path of the desired number of replicas.
    pub spec_replicas: FieldPath,
    /// The path of the observed number of replicas.
    pub status_replicas: FieldPath,
    /// The path of the serialized label selector.
    pub label_selector: Option<FieldPath>,
}

/// A path of field names without list indexes, such as `.spec.replicas`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FieldPath {
    fields: Vec<String>,
}

impl FieldPath {
    /// Parses a path such as `.spec.replicas`; `None` without a leading dot or if a name is empty.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let fields: Vec<String> = text.strip_prefix('.')?.split('.').map(str::to_owned).collect();
        (!fields.iter().any(String::is_empty)).then_some(Self { fields })
    }

    /// The field names, outermost first.
    #[must_use]
    pub fn members(&self) -> &[String] {
        &self.fields
    }

    /// Returns the value at this path in `object`, if any.
    #[must_use]
    pub fn get<'v>(&self, object: &'v Value) -> Option<&'v Value> {
        self.fields.iter().try_fold(object, |value, key| value.get(key))
    }

    /// Sets the value at this path, creating missing parents; `false` if a parent is not an object.
    pub fn set(&self, object: &mut Value, value: Value) -> bool {
        let mut current = object;
        for key in &self.fields {
            if current.is_null() {
                *current = Value::Object(Map::new());
            }
            let Value::Object(fields) = current else { return false };
            current = fields.entry(key.clone()).or_insert(Value::Null);
        }
        *current = value;
        true
    }

    /// The path as a field selector key, such as `spec.color`.
    #[must_use]
    pub fn selector(&self) -> String {
        self.fields.join(".")
    }

    /// The field's value as a field selector compares it: a string, number or boolean as a string,
    /// and anything else, or a missing field, as the empty string.
    #[must_use]
    pub fn selected(&self, object: &Value) -> String {
        match self.get(object) {
            Some(Value::String(text)) => text.clone(),
            Some(value @ (Value::Bool(_) | Value::Number(_))) => value.to_string(),
            _ => String::new(),
        }
    }
}

/// A printer column, from `additionalPrinterColumns`.
#[derive(Debug, Clone)]
pub struct Column {
    /// The column header.
    pub name: String,
    /// `integer`, `number`, `string`, `boolean` or `date`.
    pub column_type: String,
    /// The OpenAPI format, such as `int32`; may be empty.
    pub format: String,
    /// The description of the column.
    pub description: String,
    /// kubectl shows a column with a nonzero priority only with `-o wide`.
    pub priority: i64,
    path: JsonPath,
}

/// Go's zero time, the start of the year 1, in seconds since the Unix epoch.
const GO_ZERO_TIME: i64 = -62_135_596_800;

/// The value of a printer column for one object.
#[derive(Debug, Clone, PartialEq)]
pub enum Cell {
    /// A JSON value; `null` if the field is missing or has the wrong type.
    Value(Value),
    /// A timestamp from a `date` column, to be printed as an age.
    Since(Timestamp),
}

impl Column {
    /// The path of the field that contains everything the column reads. It is empty if the column
    /// can read any field.
    pub fn leading_fields(&self) -> Vec<&str> {
        self.path.leading_fields()
    }

    /// How many items the column reads at most, if [`Self::leading_fields`] are followed by an index
    /// such as `[0]`.
    #[must_use]
    pub fn leading_items(&self) -> Option<usize> {
        self.path.leading_items()
    }

    /// Evaluates the column's JSONPath on an object and converts the result to the column's type.
    #[must_use]
    pub fn cell(&self, object: &Value) -> Cell {
        let Some(value) = self.path.first(object) else { return Cell::Value(Value::Null) };
        let cell = match (self.column_type.as_str(), value) {
            ("string", Value::Null) => Some(Value::from("<no value>")),
            ("string", Value::String(_)) => Some(value.clone()),
            ("string", Value::Number(number)) if !number.is_i64() => {
                number.as_f64().map(|float| api::quote::go_float(float).into())
            }
            ("string", value) => Some(api::json::to_string(value).into()),
            ("integer", Value::Number(number)) => {
                number.as_i64().or_else(|| number.as_f64().map(truncate)).map(Value::from)
            }
            ("number", Value::Number(_)) | ("boolean", Value::Bool(_)) => Some(value.clone()),
            ("date", Value::String(text)) if matches!(text.as_str(), "" | "null") => {
                Some(Value::from("<unknown>"))
            }
            ("date", Value::String(text)) => match Timestamp::from_object(text) {
                Ok(zero) if zero.unix_seconds() == GO_ZERO_TIME => Some(Value::from("<unknown>")),
                Ok(timestamp) => return Cell::Since(timestamp),
                Err(_) => Some(Value::from("<invalid>")),
            },
            _ => None,
        };
        Cell::Value(cell.unwrap_or(Value::Null))
    }
}

/// An error from parsing a CRD.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DefinitionError {
    /// A required field is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A version's schema does not compile.
    #[error("version {version}: {source}")]
    Schema {
        /// The name of the version.
        version: String,
        /// The error in its schema.
        source: SchemaError,
    },
}

impl Definition {
    /// Parses a CRD that has passed validation, including the versions that are not served. Its CEL
    /// rules are compiled only when the first object is validated.
    ///
    /// # Errors
    ///
    /// If it has no spec, or a schema has an unknown `type` or an invalid `pattern`.
    pub fn parse(definition: &Value, release: Release) -> Result<Self, DefinitionError> {
        Self::with_versions(definition, &versions_json(definition), release)
    }

    /// Like [`Self::parse`], with the JSON of `spec.versions` in place of that field. The schemas
    /// share these bytes.
    ///
    /// # Errors
    ///
    /// As for [`Self::parse`].
    pub fn with_versions(
        definition: &Value,
        versions: &Bytes,
        release: Release,
    ) -> Result<Self, DefinitionError> {
        parse::definition(definition, versions, release)
    }

    /// Looks up a version by name.
    #[must_use]
    pub fn version(&self, name: &str) -> Option<&Version> {
        self.versions.iter().find(|version| version.name == name)
    }

    /// The version in which objects are stored.
    #[must_use]
    pub fn storage_version(&self) -> Option<&Version> {
        self.versions.iter().find(|version| version.storage)
    }

    /// The `apiVersion` of a version's objects.
    #[must_use]
    pub fn api_version(&self, version: &str) -> String {
        format!("{}/{version}", self.group)
    }
}
