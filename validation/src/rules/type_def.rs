//! Converts a `TypeDef` to a `Model`, the Go-like description of types that the validation engine
//! works with.

use std::collections::BTreeMap;

use api::meta::{ManagedFieldsEntry, ObjectMeta, OwnerReference};
use api::schema::tag::Tag;
use api::schema::{
    Declaration, Described as _, Field, IgnoredTag, Presence, Serialization, Shape, TypeDef,
    ValueType,
};
use validation_tags::Model;
use validation_tags::model::{self, Constant, Definition, Int, NamedType, Type, TypeId};

use super::UnenforceableTag;
use super::layout::{FieldLayout, JsonLayout, ReplacedType};

/// A type and all types nested in it. The type itself has index 0.
pub(super) struct ConvertedType {
    pub(super) model: Model<Tag>,
    pub(super) layout: JsonLayout,
    /// The tags that are left out of the model.
    pub(super) unenforceable: Vec<UnenforceableTag>,
}

pub(super) fn convert(type_def: &TypeDef) -> ConvertedType {
    ModelBuilder::default().build(type_def)
}

#[derive(Default)]
struct ModelBuilder {
    types: Vec<NamedType<Tag>>,
    /// By address, because types from different Rust modules can have one name.
    known: BTreeMap<*const TypeDef, TypeId>,
    layout: JsonLayout,
    unenforceable: Vec<UnenforceableTag>,
}

/// The tags that say whether a field must be set, and the wrappers that they can have.
const PRESENCE_TAGS: &[&str] =
    &["optional", "required", "forbidden", "alpha", "beta", "ifEnabled", "ifDisabled"];

const METADATA_PACKAGE: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.";

const FLOW_CONTROL_PACKAGE: &str = "io.k8s.api.flowcontrol.";

const OPENAPI_ATTRIBUTE: &str = "#[k8s(openapi)]";

type FieldWithLayout = (model::Field<Tag>, FieldLayout);

impl ModelBuilder {
    fn build(mut self, type_def: &TypeDef) -> ConvertedType {
        self.add(type_def);
        let Self { types, layout, unenforceable, .. } = self;
        ConvertedType { model: Model { types }, layout, unenforceable }
    }

    fn add(&mut self, type_def: &TypeDef) -> TypeId {
        let key = std::ptr::from_ref(type_def);
        if let Some(id) = self.known.get(&key) {
            return *id;
        }
        self.known.insert(key, TypeId(self.types.len()));
        self.add_struct(type_def)
    }

    fn add_struct(&mut self, type_def: &TypeDef) -> TypeId {
        let name = short_name(&type_def.openapi_name);
        let id = self.push(name.clone(), Vec::new());
        self.types[id.0].rules = self.engine_tags(&type_def.rules, id, type_def, &name);
        if is_built_in_metadata(type_def) {
            self.layout.metadata.insert(id);
        }

        let mut fields: Vec<FieldWithLayout> =
            type_def.fields.iter().filter_map(|it| self.convert_field(id, type_def, it)).collect();
        let promoted: Vec<_> =
            fields.iter().flat_map(|(field, _)| self.promoted_fields(&field.value_type)).collect();
        fields.extend(promoted);

        let (fields, layouts): (Vec<_>, Vec<_>) = fields.into_iter().unzip();
        for (index, layout) in layouts.into_iter().enumerate() {
            if layout != FieldLayout::default() {
                self.layout.fields.insert((id, index), layout);
            }
        }
        self.types[id.0].definition = Definition::Struct(fields);
        id
    }

    /// The fields that a flattened struct adds to its parent's object. They keep only the tags that
    /// a `subfield` tag inherits.
    fn promoted_fields(&self, field_type: &Type) -> Vec<FieldWithLayout> {
        let id = match field_type {
            Type::Pointer(target) => return self.promoted_fields(target),
            Type::Named(id) if self.layout.embedded.contains(id) => *id,
            _ => return Vec::new(),
        };
        let Definition::Struct(fields) = &self.types[id.0].definition else { return Vec::new() };

        let mut promoted = Vec::new();
        for (index, field) in fields.iter().enumerate() {
            if self.layout.is_embedded(&field.value_type) {
                continue;
            }
            let mut field = model::Field { omitted_when_unset: true, ..field.clone() };
            field.rules.retain(|tag| tag.chain().all(|tag| PRESENCE_TAGS.contains(&&*tag.name)));
            let layout = FieldLayout { is_promoted: true, ..self.layout.field(id, index).clone() };
            promoted.push((field, layout));
        }
        promoted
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

    /// Returns `None` for a field that belongs to a flattened struct.
    fn convert_field(
        &mut self,
        owner_id: TypeId,
        owner: &TypeDef,
        field: &Field,
    ) -> Option<FieldWithLayout> {
        let plain = Declaration::default();
        let declaration = field.declaration.as_deref().unwrap_or(&plain);
        let mut name = field.name.clone();
        let mut is_flattened = false;
        let mut hidden_by = None;
        match declaration.serialization {
            Serialization::Plain => {}
            Serialization::Promoted => return None,
            Serialization::Flattened(declared) => {
                declared.clone_into(&mut name);
                is_flattened = true;
            }
            Serialization::Skipped(attribute) => hidden_by = Some(attribute),
            Serialization::Converted(attribute) => {
                self.layout.converted.insert(owner_id);
                hidden_by = Some(attribute);
            }
        }

        let is_pointer = declaration.is_pointer
            || match field.presence {
                // Every flattened struct has this presence.
                Presence::Optional => !is_flattened,
                Presence::Nullable => matches!(field.shape, Shape::Struct(_)),
                Presence::Always | Presence::OmitZero => false,
            };
        // Any JSON value but null counts as set, also the empty value of the Rust type.
        if !is_pointer && declaration.replaced_shape.as_ref().is_some_and(is_unset_if_empty) {
            hidden_by = Some(OPENAPI_ATTRIBUTE);
        }
        if field.value_type.is_some() && !is_string_or_strings(&field.shape) {
            self.layout.converted.insert(owner_id);
            hidden_by = Some("`value_type`, which is for a string or a list of strings,");
        }

        let value_type = self.convert_field_type(field, is_flattened);
        if is_flattened && self.layout.is_converted(&value_type) {
            self.layout.converted.insert(owner_id);
        }
        if is_pointer {
            self.remove_flattened_defaults(&value_type);
        }
        let value_type = match value_type {
            Type::List(item) if declaration.has_pointer_items => {
                Type::List(Box::new(Type::Pointer(item)))
            }
            Type::List(_) | Type::Map(..) => value_type,
            _ if is_pointer => Type::Pointer(Box::new(value_type)),
            _ => value_type,
        };

        let place = || format!("{}.{name}", short_name(&owner.openapi_name));
        for IgnoredTag { tag, reason } in &declaration.ignored_tags {
            self.unenforceable.push(UnenforceableTag::new(&place(), tag, reason));
        }
        let hides = |cause| format!("{cause} can hide {}", place());
        let layout = FieldLayout {
            is_promoted: false,
            hidden_by: hidden_by.map(hides),
            suggested_member_name: declaration.suggested_member_name,
            replaced_type: declaration.replaced_shape.as_ref().map(|shape| ReplacedType {
                value_type: self.convert_shape(shape),
                hidden_by: hides(OPENAPI_ATTRIBUTE),
            }),
        };

        let converted = model::Field {
            rules: self.engine_tags(&field.rules, owner_id, owner, &place()),
            name,
            value_type,
            default: field.default.as_ref().map(|default| {
                match *default == field.shape.zero() || default.as_f64() == Some(0.0) {
                    true => model::Default::Zero,
                    false => model::Default::Other,
                }
            }),
            omitted_when_unset: matches!(field.presence, Presence::Optional | Presence::OmitZero),
        };
        Some((converted, layout))
    }

    /// Sets aside the `apf:` tags of a flow control type, which `validation::flowcontrol` runs.
    /// Those of any other type are kept, to be rejected as unknown.
    fn engine_tags(&mut self, tags: &[Tag], id: TypeId, owner: &TypeDef, place: &str) -> Vec<Tag> {
        let is_flow_control = owner.openapi_name.starts_with(FLOW_CONTROL_PACKAGE);
        let mut tags = tags.to_vec();
        for tag in tags.extract_if(.., |tag| is_flow_control && tag.is_apf()) {
            let reason = "only the server runs `apf::` tags; to leave them out, give the field \
                          that holds this type the tag `opaqueType`";
            let set_aside = self.layout.apf_tags.entry(id).or_default();
            set_aside.push(UnenforceableTag::new(place, &tag, reason));
        }
        tags
    }

    /// Decoding applies no default inside a flattened `Option`, so those fields can be unset.
    fn remove_flattened_defaults(&mut self, field_type: &Type) {
        if let Type::Named(id) = field_type
            && self.layout.embedded.contains(id)
            && let Definition::Struct(fields) = &mut self.types[id.0].definition
        {
            let mut field_types = Vec::new();
            for field in fields {
                field.default = None;
                field_types.push(field.value_type.clone());
            }
            for field_type in &field_types {
                self.remove_flattened_defaults(field_type);
            }
        }
    }

    fn convert_field_type(&mut self, field: &Field, is_flattened: bool) -> Type {
        match (&field.value_type, &field.shape) {
            (Some(items), Shape::List(_)) => {
                Type::List(Box::new(self.add_named_string_type(&field.name, items)))
            }
            (Some(value_type), _) => self.add_named_string_type(&field.name, value_type),
            (None, Shape::Struct(inner)) if is_flattened => {
                let id = self.add_struct(inner);
                self.layout.embedded.insert(id);
                Type::Named(id)
            }
            (None, shape) => self.convert_shape(shape),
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

/// Whether the type is one of the metadata types that have Kubernetes' own tags. The package alone
/// does not show that, because a user's type can name it too.
fn is_built_in_metadata(type_def: &TypeDef) -> bool {
    let tagged =
        [ObjectMeta::type_def(), OwnerReference::type_def(), ManagedFieldsEntry::type_def()];
    // The types of a release are built at run time, without Rust declarations.
    let is_of_release = type_def.openapi_name.starts_with(METADATA_PACKAGE)
        && type_def.fields.iter().all(|field| field.declaration.is_none());
    is_of_release || tagged.into_iter().flatten().any(|it| std::ptr::eq(&raw const **it, type_def))
}

fn is_string_or_strings(shape: &Shape) -> bool {
    let item = if let Shape::List(list) = shape { &list.item } else { shape };
    matches!(
        item,
        Shape::String(_) | Shape::Bytes | Shape::Time | Shape::MicroTime | Shape::Quantity
    )
}

fn is_unset_if_empty(shape: &Shape) -> bool {
    match shape {
        Shape::String(_)
        | Shape::Bool
        | Shape::Int32
        | Shape::Int64
        | Shape::Double
        | Shape::Quantity
        | Shape::List(_)
        | Shape::Map(_) => true,
        Shape::Bytes
        | Shape::Time
        | Shape::MicroTime
        | Shape::IntOrString
        | Shape::Json(_)
        | Shape::Struct(_) => false,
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
