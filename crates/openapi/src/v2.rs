//! OpenAPI v2 (Swagger 2.0): a single document for the whole API.

mod protobuf;

use std::collections::BTreeMap;

use features::Release;
use serde_json::{Map, Value, json};

use crate::definitions::{Definitions, Dialect, KindIndex};
use crate::document;
use crate::nonresource_paths;
use crate::operation::{Body, Operation, PathItem};
use crate::parameter::{Location, Parameter};
use crate::resource::{Group, GroupVersion};

pub use protobuf::encode;

/// Parameters that are never shared through a `$ref`. Older versions of kubectl look for them by
/// name, and do not follow references.
const INLINED: [&str; 2] = ["dryRun", "fieldValidation"];

/// Builds the OpenAPI v2 document for these groups.
#[must_use]
pub fn document(groups: &[Group], release: Release) -> Value {
    let served: Vec<GroupVersion> =
        groups.iter().flat_map(Group::group_versions).map(|(key, _)| key).collect();
    let kinds = KindIndex::new(groups, &served);
    let mut writer = DocumentWriter {
        definitions: Definitions::new(Dialect::V2, &kinds, release),
        parameters: BTreeMap::new(),
    };
    let items = nonresource_paths::all(groups);
    let paths: BTreeMap<&str, Value> =
        items.iter().map(|item| (item.path.as_str(), writer.path_item(item))).collect();
    let paths = paths.into_iter().map(|(path, item)| (path.to_owned(), item));
    document::object([
        ("swagger", json!("2.0")),
        ("info", document::info(release)),
        ("paths", Value::Object(paths.collect())),
        ("definitions", writer.definitions.into_value().unwrap_or_default()),
        ("parameters", json!(writer.parameters)),
        ("securityDefinitions", document::security_schemes()),
        ("security", json!([{ document::SECURITY_SCHEME: [] }])),
    ])
}

/// Renders paths, and collects the schemas and parameters that they refer to.
struct DocumentWriter<'a> {
    definitions: Definitions<'a>,
    /// The document's shared `parameters`. Many are used by hundreds of operations, so inlining
    /// them would make the document much larger.
    parameters: BTreeMap<String, Value>,
}

impl DocumentWriter<'_> {
    fn path_item(&mut self, item: &PathItem) -> Value {
        let mut value = Map::new();
        for operation in &item.operations {
            let method = operation.method.as_str().to_owned();
            value.insert(method, self.operation(operation));
        }
        let parameters = self.parameters(&item.parameters);
        if !parameters.is_empty() {
            value.insert("parameters".to_owned(), json!(parameters));
        }
        Value::Object(value)
    }

    fn operation(&mut self, operation: &Operation) -> Value {
        let consumes = operation.consumes();
        let mut value = Map::new();
        value.insert("tags".to_owned(), json!([operation.tag]));
        value.insert("description".to_owned(), json!(operation.description));
        value.insert("operationId".to_owned(), json!(operation.id));
        value.extend(consumes.map(|types| ("consumes".to_owned(), json!(types))));
        value.insert("produces".to_owned(), json!(operation.response.media_types));
        value.insert("schemes".to_owned(), json!(["https"]));

        let body = operation.request.as_ref();
        let body = body.map(|body| self.body(body, operation.request_optional));
        let parameters: Vec<Value> =
            body.into_iter().chain(self.parameters(&operation.parameters)).collect();
        if !parameters.is_empty() {
            value.insert("parameters".to_owned(), json!(parameters));
        }

        value.insert("responses".to_owned(), self.responses(operation));
        value.extend(operation.extensions());
        Value::Object(value)
    }

    fn body(&mut self, body: &Body, optional: bool) -> Value {
        let schema = self.definitions.content(&body.content);
        if optional {
            return json!({ "in": "body", "name": "body", "schema": schema });
        }
        json!({ "in": "body", "name": "body", "required": true, "schema": schema })
    }

    fn responses(&mut self, operation: &Operation) -> Value {
        let schema = self.definitions.content(&operation.response.content);
        let mut responses = Map::new();
        for (code, description) in operation.success.codes() {
            let response = json!({ "description": description, "schema": schema });
            responses.insert((*code).to_owned(), response);
        }
        responses.insert("401".to_owned(), json!({ "description": "Unauthorized" }));
        Value::Object(responses)
    }

    fn parameters(&mut self, parameters: &[Parameter]) -> Vec<Value> {
        parameters.iter().map(|parameter| self.parameter(parameter)).collect()
    }

    /// Returns a `$ref` to the shared parameter. Returns the parameter itself if it is in
    /// `INLINED`, or if a different parameter with the same name and location is already shared.
    fn parameter(&mut self, parameter: &Parameter) -> Value {
        let key = format!("{}-{}", parameter.name, parameter.location.as_str());
        let value = parameter_value(parameter);
        if INLINED.contains(&&*parameter.name)
            || self.parameters.get(&key).is_some_and(|known| *known != value)
        {
            return value;
        }
        let reference = json!({ "$ref": format!("#/parameters/{key}") });
        self.parameters.insert(key, value);
        reference
    }
}

fn parameter_value(parameter: &Parameter) -> Value {
    let mut value = Map::new();
    value.insert("name".to_owned(), json!(parameter.name));
    value.insert("in".to_owned(), json!(parameter.location.as_str()));
    value.insert("description".to_owned(), json!(parameter.description));
    if parameter.location == Location::Path {
        value.insert("required".to_owned(), json!(true));
    }
    value.insert("type".to_owned(), json!(parameter.value.as_str()));
    value.insert("uniqueItems".to_owned(), json!(true));
    Value::Object(value)
}

#[cfg(test)]
mod tests;
