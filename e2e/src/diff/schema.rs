//! The fields of a kind, as a tree made from an OpenAPI v3 document.

use crate::harness::items;
use serde_json::Value;

/// Fields that the server owns. Mutants of them would only test preconditions.
const SERVER_OWNED: [&str; 4] = [
    "ObjectMeta.managedFields",
    "ObjectMeta.resourceVersion",
    "ObjectMeta.selfLink",
    "ObjectMeta.uid",
];

/// How often a recursive type may occur on one path.
const MAX_RECURSION: usize = 2;

/// How a field is reached from its parent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FieldAccess {
    Property(String),
    ListItem,
    MapValue,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Object,
    Map,
    List,
    Text,
    Bytes,
    Time,
    MicroTime,
    Quantity,
    IntOrString,
    Number,
    Boolean,
    Any,
}

#[derive(Debug)]
pub(super) struct Field {
    /// A name such as `Type.field` or `Type.field[]`, which is the same wherever the type is used.
    pub(super) label: String,
    pub(super) step: FieldAccess,
    pub(super) shape: Shape,
    pub(super) required: bool,
    pub(super) parent: usize,
    pub(super) children: Vec<usize>,
    /// The field's enum values, or else the words that its description quotes.
    pub(super) choices: Vec<Value>,
    /// Values at and just beyond the field's bounds.
    pub(super) edges: Vec<Value>,
}

/// The fields of a kind that can be mutated. Index 0 is the object itself.
#[derive(Debug)]
pub(super) struct Schema(pub(super) Vec<Field>);

impl Schema {
    /// Builds the tree for a kind. Returns `None` if the document does not describe it.
    pub(super) fn of(document: &Value, api_version: &str, kind: &str) -> Option<Self> {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let types = &document["components"]["schemas"];
        let root = types.as_object()?.values().find(|schema| {
            let mut kinds = items(&schema["x-kubernetes-group-version-kind"]).iter();
            kinds.any(|k| k["group"] == group && k["version"] == version && k["kind"] == kind)
        })?;
        let mut builder = SchemaBuilder { types, open: Vec::new(), fields: Vec::new() };
        builder.add(root, 0, FieldAccess::ListItem, kind.to_owned(), true);
        Some(Self(builder.fields))
    }

    /// The indexes of the fields on the path from a top-level field to `field`, inclusive.
    pub(super) fn chain(&self, field: usize) -> Vec<usize> {
        let up = std::iter::successors(Some(field), |id| Some(self.0[*id].parent));
        let mut chain: Vec<_> = up.take_while(|id| *id != 0).collect();
        chain.reverse();
        chain
    }

    /// The property names along [`Self::chain`].
    pub(super) fn names(&self, field: usize) -> Vec<&str> {
        let name = |id: usize| match &self.0[id].step {
            FieldAccess::Property(name) => Some(name.as_str()),
            FieldAccess::ListItem | FieldAccess::MapValue => None,
        };
        self.chain(field).into_iter().filter_map(name).collect()
    }
}

struct SchemaBuilder<'a> {
    types: &'a Value,
    /// The names of the types that enclose the field being added, to detect recursion.
    open: Vec<&'a str>,
    fields: Vec<Field>,
}

impl<'a> SchemaBuilder<'a> {
    fn add(
        &mut self,
        site: &'a Value,
        parent: usize,
        step: FieldAccess,
        label: String,
        required: bool,
    ) {
        let reference = site["$ref"].as_str().or(site["allOf"][0]["$ref"].as_str());
        let full_name = reference.and_then(|name| name.rsplit('/').next());
        let schema = full_name.map_or(site, |name| &self.types[name]);
        let name = full_name.and_then(|name| name.rsplit('.').next());
        let depth = self.open.iter().filter(|open| Some(**open) == name).count();
        if depth >= MAX_RECURSION || SERVER_OWNED.contains(&label.as_str()) {
            return;
        }

        let id = self.fields.len();
        let shape = shape(schema, name);
        let owner = name.map_or_else(|| label.clone(), str::to_owned);
        let choices = match items(&schema["enum"]) {
            [] if shape == Shape::Text => quoted_words(&site["description"]),
            values => values.to_vec(),
        };
        let children = Vec::new();
        let edges = edges(schema);
        self.fields.push(Field { label, step, shape, required, parent, children, choices, edges });
        if id != 0 {
            self.fields[parent].children.push(id);
        }

        self.open.push(name.unwrap_or_default());
        match shape {
            Shape::List => {
                self.add(&schema["items"], id, FieldAccess::ListItem, owner + "[]", true);
            }
            Shape::Map => {
                self.add(
                    &schema["additionalProperties"],
                    id,
                    FieldAccess::MapValue,
                    owner + "{}",
                    true,
                );
            }
            _ => {
                for (key, property) in schema["properties"].as_object().into_iter().flatten() {
                    if id != 0 || !matches!(key.as_str(), "apiVersion" | "kind") {
                        let required = items(&schema["required"]).iter().any(|name| name == key);
                        let step = FieldAccess::Property(key.clone());
                        self.add(property, id, step, format!("{owner}.{key}"), required);
                    }
                }
            }
        }
        self.open.pop();
    }
}

fn shape(schema: &Value, name: Option<&str>) -> Shape {
    let int_or_string = schema["x-kubernetes-int-or-string"] == true;
    match (name, schema["type"].as_str(), schema["format"].as_str()) {
        (Some("Quantity"), ..) => Shape::Quantity,
        (Some("MicroTime"), ..) => Shape::MicroTime,
        (Some("IntOrString"), ..) => Shape::IntOrString,
        _ if int_or_string && schema["pattern"].is_string() => Shape::Quantity,
        _ if int_or_string => Shape::IntOrString,
        (.., Some("date-time")) => Shape::Time,
        (.., Some("byte")) => Shape::Bytes,
        (_, Some("string"), _) => Shape::Text,
        (_, Some("integer" | "number"), _) => Shape::Number,
        (_, Some("boolean"), _) => Shape::Boolean,
        (_, Some("array"), _) => Shape::List,
        _ if schema["properties"].is_object() => Shape::Object,
        _ if schema["additionalProperties"].is_object() => Shape::Map,
        _ => Shape::Any,
    }
}

fn quoted_words(description: &Value) -> Vec<Value> {
    let pieces = description.as_str().unwrap_or_default().split(['"', '`', '\'']).skip(1);
    let is_word = |piece: &&str| {
        (2..32).contains(&piece.len())
            && piece.starts_with(|c: char| c.is_ascii_alphabetic())
            && !piece.contains([' ', '\n'])
    };
    pieces.filter(is_word).map(Value::from).collect()
}

fn edges(schema: &Value) -> Vec<Value> {
    let around = |name: &str| {
        let bound = schema[name].as_i64().into_iter();
        bound.flat_map(|bound| [bound.saturating_sub(1), bound, bound.saturating_add(1)])
    };
    let numbers = around("minimum").chain(around("maximum")).map(Value::from);
    let lengths = around("minLength").chain(around("maxLength"));
    let lengths = lengths.filter_map(|length| u16::try_from(length).ok());
    numbers.chain(lengths.map(|length| "x".repeat(length.into()).into())).collect()
}

/// A small kind for the tests of this module and its neighbours.
#[cfg(test)]
pub(super) fn widget() -> Schema {
    let part = serde_json::json!({"$ref": "#/components/schemas/example.Part"});
    let document = serde_json::json!({"components": {"schemas": {
        "example.Widget": {
            "x-kubernetes-group-version-kind": [{"group": "", "version": "v1", "kind": "Widget"}],
            "properties": {
                "kind": {"type": "string"},
                "spec": {"properties": {"parts": {"type": "array", "items": part}}},
                "status": {"properties": {"phase": {"type": "string", "enum": ["On", "Off"]}}},
            },
        },
        "example.Part": {"required": ["size"], "properties": {
            "size": {"type": "integer", "maximum": 7},
            "inner": {"allOf": [part]},
        }},
    }}});
    Schema::of(&document, "v1", "Widget").unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_followed_and_recursion_ends() {
        let schema = widget();
        let labels: Vec<_> = schema.0.iter().map(|field| field.label.as_str()).collect();
        assert_eq!(
            labels.join(" "),
            "Widget Widget.spec Widget.spec.parts Widget.spec.parts[] Part.size Part.inner \
             Part.size Widget.status Widget.status.phase"
        );
        assert_eq!(schema.names(6), ["spec", "parts", "inner", "size"]);
        assert!(schema.0[4].required && !schema.0[5].required);
        assert_eq!(schema.0[4].edges, [6, 7, 8]);
        assert_eq!(schema.0[8].choices, ["On", "Off"]);
    }
}
