//! Converts a `TypeDef` to a `Model`, the Go-like description of types that the validation engine
//! works with.

use std::collections::BTreeMap;

use api::flowcontrol::v1::{FlowSchemaSpec, PriorityLevelConfigurationSpec};
use api::schema::tag::Tag;
use api::schema::{Described as _, Field, Presence, Shape, TypeDef, ValueType};
use validation_tags::Model;
use validation_tags::model::{self, Constant, Default, Definition, Int, NamedType, Type, TypeId};

/// Builds a `Model` that contains `type_def` and all types nested in it. `type_def` gets index 0.
pub(super) fn model(type_def: &TypeDef) -> Model<Tag> {
    let mut builder = ModelBuilder { types: Vec::new(), known: BTreeMap::new() };
    builder.add(type_def);
    Model { types: builder.types }
}

struct ModelBuilder {
    types: Vec<NamedType<Tag>>,
    known: BTreeMap<String, TypeId>,
}

impl ModelBuilder {
    fn add(&mut self, type_def: &TypeDef) -> TypeId {
        if let Some(id) = self.known.get(&type_def.openapi_name) {
            return *id;
        }
        let rules = engine_tags(&type_def.rules, is_flow_control(type_def));
        let id = self.push(short_name(&type_def.openapi_name), rules);
        self.known.insert(type_def.openapi_name.clone(), id);
        let fields =
            type_def.fields.iter().map(|field| self.convert_field(type_def, field)).collect();
        self.types[id.0].definition = Definition::Struct(fields);
        id
    }

    fn push(&mut self, name: String, rules: Vec<Tag>) -> TypeId {
        self.types.push(NamedType {
            name,
            rules,
            definition: Definition::Unknown,
            constants: Vec::new(),
        });
        TypeId(self.types.len() - 1)
    }

    fn convert_field(&mut self, owner: &TypeDef, field: &Field) -> model::Field<Tag> {
        let value_type = match &field.value_type {
            Some(items) if matches!(field.shape, Shape::List(_)) => {
                Type::List(Box::new(self.add_named_string_type(&field.name, items)))
            }
            Some(value_type) => self.add_named_string_type(&field.name, value_type),
            None => self.convert_shape(&field.shape),
        };

        let many = matches!(value_type, Type::List(_) | Type::Map(..));
        let value_type = match field.presence {
            Presence::Optional if !many => Type::Pointer(Box::new(value_type)),
            Presence::Nullable if matches!(field.shape, Shape::Struct(_)) => {
                Type::Pointer(Box::new(value_type))
            }
            _ => value_type,
        };

        let zero = field.shape.zero();
        model::Field {
            name: field.name.clone(),
            value_type,
            rules: engine_tags(&field.rules, is_flow_control(owner) || is_copied(field)),
            default: field.default.as_ref().map(|default| match *default == zero {
                true => Default::Zero,
                false => Default::Other,
            }),
            omitted_when_unset: matches!(field.presence, Presence::Optional | Presence::OmitZero),
        }
    }

    fn add_named_string_type(&mut self, name: &str, value_type: &ValueType) -> Type {
        let id = self.push(name.to_owned(), value_type.rules.clone());
        let named = &mut self.types[id.0];
        named.definition = Definition::Alias(Type::String);
        let constant = |value: &String| Constant { value: value.clone(), rules: Vec::new() };
        named.constants = value_type.constants.iter().map(constant).collect();
        Type::Named(id)
    }

    fn convert_shape(&mut self, shape: &Shape) -> Type {
        let opaque = |name: &str| Type::Opaque(name.to_owned());
        match shape {
            Shape::String(_) => Type::String,
            Shape::Bool => Type::Bool,
            Shape::Int32 => Type::Int(Int::Int32),
            Shape::Int64 => Type::Int(Int::Int64),
            Shape::Double => Type::Float,
            Shape::Bytes => opaque("bytes"),
            Shape::Time => opaque("Time"),
            Shape::MicroTime => opaque("MicroTime"),
            Shape::Quantity => opaque("Quantity"),
            Shape::IntOrString => opaque("IntOrString"),
            Shape::Json(_) => opaque("Json"),
            Shape::Struct(type_def) => Type::Named(self.add(type_def)),
            Shape::List(list) => Type::List(Box::new(self.convert_shape(&list.item))),
            Shape::Map(value) => {
                Type::Map(Box::new(Type::String), Box::new(self.convert_shape(value)))
            }
        }
    }
}

/// Leaves out the `apf:` tags of a flow control type, because [`crate::flowcontrol`] runs them.
/// Nothing runs such tags on other types, so they are kept there, to be rejected as unknown.
fn engine_tags(tags: &[Tag], is_flow_control: bool) -> Vec<Tag> {
    tags.iter().filter(|tag| !(is_flow_control && tag.is_apf())).cloned().collect()
}

fn is_flow_control(type_def: &TypeDef) -> bool {
    type_def.openapi_name.starts_with("io.k8s.api.flowcontrol.")
}

/// Whether `field` has `apf:` tags, and the same name and tags as a field of a built-in flow
/// control type. Such copies occur when a program redeclares the type to give it `added_fields`.
fn is_copied(field: &Field) -> bool {
    field.rules.iter().any(Tag::is_apf)
        && (has_field(&FlowSchemaSpec::shape(), field)
            || has_field(&PriorityLevelConfigurationSpec::shape(), field))
}

fn has_field(shape: &Shape, wanted: &Field) -> bool {
    match shape {
        Shape::List(list) => has_field(&list.item, wanted),
        Shape::Struct(type_def) => type_def.fields.iter().any(|field| {
            (field.name == wanted.name && field.rules == wanted.rules)
                || has_field(&field.shape, wanted)
        }),
        _ => false,
    }
}

/// Shortens `io.k8s.api.flowcontrol.v1.FlowSchema` to `v1.FlowSchema`.
fn short_name(openapi_name: &str) -> String {
    let dots: Vec<usize> = openapi_name.rmatch_indices('.').map(|(at, _)| at).take(2).collect();
    match dots[..] {
        [_, at] => openapi_name[at + 1..].to_owned(),
        _ => openapi_name.to_owned(),
    }
}
