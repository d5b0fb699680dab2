//! Converts a `TypeDef` to a `Model`, the Go-like description of types that the validation engine
//! works with.

use std::collections::BTreeMap;

use api::flowcontrol::v1::{FlowSchemaSpec, PriorityLevelConfigurationSpec};
use api::internal::Note;
use api::schema::tag::Tag;
use api::schema::{Described as _, Field, Presence, Shape, TypeDef, ValueType};
use validation_tags::Model;
use validation_tags::model::{self, Constant, Definition, Int, NamedType, Type, TypeId};

use super::UnenforcedTag;
use super::layout::{FieldLayout, JsonLayout};

/// A type and all types nested in it. The type itself has index 0.
pub(super) struct ConvertedType {
    pub(super) model: Model<Tag>,
    pub(super) layout: JsonLayout,
    /// The tags that are left out of the model.
    pub(super) unenforced: Vec<UnenforcedTag>,
}

pub(super) fn convert(type_def: &TypeDef) -> ConvertedType {
    ModelBuilder::default().build(type_def)
}

/// The model as version 0.1.10 built it; see [`super::compat`].
pub(super) fn former_model(type_def: &TypeDef) -> Model<Tag> {
    ModelBuilder { is_former: true, ..ModelBuilder::default() }.build(type_def).model
}

#[derive(Default)]
struct ModelBuilder<'a> {
    types: Vec<NamedType<Tag>>,
    /// By name and address, because types from different Rust modules can have one name.
    known: BTreeMap<(&'a str, Option<*const TypeDef>), TypeId>,
    layout: JsonLayout,
    unenforced: Vec<UnenforcedTag>,
    is_former: bool,
}

/// The tags that say whether a field must be set, and the wrappers that they can have.
const PRESENCE_TAGS: &[&str] =
    &["optional", "required", "forbidden", "alpha", "beta", "ifEnabled", "ifDisabled"];

type FieldWithLayout = (model::Field<Tag>, FieldLayout);

impl<'a> ModelBuilder<'a> {
    fn build(mut self, type_def: &'a TypeDef) -> ConvertedType {
        self.add(type_def);
        let Self { types, layout, unenforced, .. } = self;
        ConvertedType { model: Model { types }, layout, unenforced }
    }

    fn add(&mut self, type_def: &'a TypeDef) -> TypeId {
        let address = (!self.is_former).then_some(std::ptr::from_ref(type_def));
        let key = (type_def.openapi_name.as_str(), address);
        if let Some(id) = self.known.get(&key) {
            return *id;
        }
        self.known.insert(key, TypeId(self.types.len()));
        self.add_struct(type_def)
    }

    fn add_struct(&mut self, type_def: &'a TypeDef) -> TypeId {
        let name = short_name(&type_def.openapi_name);
        let rules = self.engine_tags(&type_def.rules, is_flow_control(type_def), || name.clone());
        let id = self.push(name, rules);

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
        field: &'a Field,
    ) -> Option<FieldWithLayout> {
        let mut name = field.name.clone();
        let mut layout = FieldLayout::default();
        let mut is_pointer = match field.presence {
            Presence::Optional => true,
            Presence::Nullable => matches!(field.shape, Shape::Struct(_)),
            Presence::Always | Presence::OmitZero => false,
        };
        let mut has_pointer_items = false;
        let mut is_flattened = false;
        let mut hidden_by = None;
        for note in field.rules.iter().filter_map(Note::of) {
            match note {
                Note::Promoted => return None,
                Note::Flattened(declared) => {
                    if name.is_empty() {
                        // A later note says whether the struct is optional.
                        is_pointer = false;
                        name = declared;
                    }
                    is_flattened = !self.is_former;
                }
                // Up to 0.1.10, a nullable `Option` of a scalar was not a pointer.
                Note::Pointer => is_pointer |= !self.is_former || field.name.is_empty(),
                Note::PointerItems => has_pointer_items = !self.is_former,
                Note::Skipped(attribute) => hidden_by = Some(attribute),
                Note::Converted(attribute) => {
                    self.layout.converted.insert(owner_id);
                    hidden_by = Some(attribute);
                }
                Note::FormerName(former) if self.is_former => name = former,
                Note::SuggestedMemberName(value) => layout.suggested_member_name = Some(value),
                Note::FormerName(_) | Note::Ignored(..) => {}
            }
        }
        if field.value_type.is_some() && !is_string_or_strings(&field.shape) {
            self.layout.converted.insert(owner_id);
            hidden_by =
                Some("`value_type`, which is for a string or a list of strings,".to_owned());
        }

        let value_type = self.convert_field_type(field, is_flattened);
        if is_flattened && self.layout.is_converted(&value_type) {
            self.layout.converted.insert(owner_id);
        }
        if is_pointer {
            self.remove_flattened_defaults(&value_type);
        }
        let value_type = match value_type {
            Type::List(item) if has_pointer_items => Type::List(Box::new(Type::Pointer(item))),
            Type::List(_) | Type::Map(..) => value_type,
            _ if is_pointer => Type::Pointer(Box::new(value_type)),
            _ => value_type,
        };

        let place = || format!("{}.{name}", short_name(&owner.openapi_name));
        layout.hidden_by = hidden_by.map(|cause| format!("{cause} can hide {}", place()));
        let has_apf_tags = is_flow_control(owner) || is_copied(field);
        let converted = model::Field {
            rules: self.engine_tags(&field.rules, has_apf_tags, place),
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

    fn convert_field_type(&mut self, field: &'a Field, is_flattened: bool) -> Type {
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

    /// Leaves out the derive's notes, and the `apf:` tags that belong to a flow control type. Other
    /// `apf:` tags are kept, to be rejected as unknown.
    fn engine_tags(
        &mut self,
        tags: &[Tag],
        has_apf_tags: bool,
        place: impl Fn() -> String,
    ) -> Vec<Tag> {
        let mut kept = Vec::new();
        for tag in tags {
            match Note::of(tag) {
                Some(Note::Ignored(reason, tag)) => {
                    self.unenforced.push(UnenforcedTag::new(&place(), &tag, &reason));
                }
                Some(_) => {}
                None if has_apf_tags && tag.is_apf() => {
                    let reason = "only `validation::flowcontrol` runs `apf:` tags";
                    self.unenforced.push(UnenforcedTag::new(&place(), tag, reason));
                }
                None => kept.push(tag.clone()),
            }
        }
        kept
    }

    fn add_named_string_type(&mut self, name: &str, value_type: &ValueType) -> Type {
        let id = self.push(name.to_owned(), value_type.rules.clone());
        let named = &mut self.types[id.0];
        named.definition = Definition::Alias(Type::String);
        let constant = |value: &String| Constant { value: value.clone(), rules: Vec::new() };
        named.constants = value_type.constants.iter().map(constant).collect();
        Type::Named(id)
    }

    fn convert_shape(&mut self, shape: &'a Shape) -> Type {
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

fn is_string_or_strings(shape: &Shape) -> bool {
    let item = if let Shape::List(list) = shape { &list.item } else { shape };
    matches!(
        item,
        Shape::String(_) | Shape::Bytes | Shape::Time | Shape::MicroTime | Shape::Quantity
    )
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
            (field.name == wanted.name && written_tags(field).eq(written_tags(wanted)))
                || has_field(&field.shape, wanted)
        }),
        _ => false,
    }
}

fn written_tags(field: &Field) -> impl Iterator<Item = &Tag> {
    field.rules.iter().filter(|tag| Note::of(tag).is_none())
}

/// Shortens `io.k8s.api.flowcontrol.v1.FlowSchema` to `v1.FlowSchema`.
fn short_name(openapi_name: &str) -> String {
    let dots: Vec<usize> = openapi_name.rmatch_indices('.').map(|(at, _)| at).take(2).collect();
    match dots[..] {
        [_, at] => openapi_name[at + 1..].to_owned(),
        _ => openapi_name.to_owned(),
    }
}
