//! Parses the lines of `data/types.jsonl` into the [`TypeDef`]s of a release.
//! `data/removed-types.jsonl` adds the types and fields that only earlier releases have, and
//! each release after that of `types.jsonl` has a file with the types that it adds or changes.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, OnceLock};

use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use api::meta::{DeleteOptions, ListMeta, ObjectMeta};
use api::schema::{
    Described, Field, List, ListType, PatchMerge, Presence, RecordedType, Shape, TypeDef, TypeRef,
    Union,
};
use features::{Change, PerRelease, Release};
use serde::Deserialize;
use serde_json::Value;

use super::{describe, tags};
use crate::marks::{self, MapType};

/// The recorded type files of the releases after that of `types.jsonl`, oldest first.
const LATER: [(&str, &str); 1] = [("1.38", include_str!("../../data/types-1.38.jsonl"))];

/// Selects the Kubernetes releases whose fields a type has.
#[derive(Clone, Copy)]
pub(super) enum ReleaseScope {
    Of(Release),
    /// The fields of all releases. Protobuf can use one such type for every release, because a
    /// field number is never reused.
    AnyRelease,
}

impl ReleaseScope {
    fn release(self) -> Release {
        match self {
            Self::Of(release) => release,
            Self::AnyRelease => Release::LATEST,
        }
    }
}

/// A type's line, parsed on first use.
struct TypeEntry {
    line: &'static str,
    /// The type's lines from earlier releases. They supply the fields that `line` no longer has.
    earlier: Vec<&'static str>,
    scope: ReleaseScope,
    parsed: OnceLock<ParsedType>,
}

struct ParsedType {
    type_def: Arc<TypeDef>,
    wire_paths: BTreeMap<&'static str, Vec<u32>>,
    /// The fields that have no description in kube-apiserver.
    undescribed: Vec<&'static str>,
}

impl TypeEntry {
    fn parsed(&self) -> &ParsedType {
        self.parsed.get_or_init(|| parse(self))
    }
}

impl RecordedType for TypeEntry {
    fn type_def(&self) -> &Arc<TypeDef> {
        &self.parsed().type_def
    }
}

fn entries(scope: ReleaseScope) -> BTreeMap<&'static str, TypeEntry> {
    let files =
        [include_str!("../../data/removed-types.jsonl"), include_str!("../../data/types.jsonl")];
    let later = LATER.into_iter().filter(|(since, _)| scope.release().includes(since));
    let mut types = BTreeMap::<_, TypeEntry>::new();
    for line in files.into_iter().chain(later.map(|(_, file)| file)).flat_map(str::lines) {
        // Cut the name out of the line; deserializing would parse every type up front.
        let name = line.split('"').nth(3).unwrap_or_default();
        types
            .entry(name)
            .and_modify(|entry| entry.earlier.push(std::mem::replace(&mut entry.line, line)))
            .or_insert(TypeEntry { line, earlier: Vec::new(), scope, parsed: OnceLock::new() });
    }
    types
}

fn entry(openapi_name: &str, scope: ReleaseScope) -> Option<&'static TypeEntry> {
    static OF_EACH: PerRelease<BTreeMap<&str, TypeEntry>> =
        PerRelease::new(|release| entries(ReleaseScope::Of(release)));
    static OF_ANY: LazyLock<BTreeMap<&str, TypeEntry>> =
        LazyLock::new(|| entries(ReleaseScope::AnyRelease));
    match scope {
        ReleaseScope::Of(release) => OF_EACH.get(release).get(openapi_name),
        ReleaseScope::AnyRelease => OF_ANY.get(openapi_name),
    }
}

pub(super) fn find(openapi_name: &str, scope: ReleaseScope) -> Option<&'static Arc<TypeDef>> {
    in_rust(openapi_name, scope).or_else(|| Some(&entry(openapi_name, scope)?.parsed().type_def))
}

/// Returns the protobuf field numbers that lead to each field of a type's inlined structs, by field
/// name.
#[must_use]
pub fn wire_paths(openapi_name: &str) -> Option<&'static BTreeMap<&'static str, Vec<u32>>> {
    Some(&entry(openapi_name, ReleaseScope::AnyRelease)?.parsed().wire_paths)
}

pub(super) fn is_described(openapi_name: &str, field: &str) -> bool {
    entry(openapi_name, ReleaseScope::Of(Release::RECORDED))
        .or_else(|| entry(openapi_name, ReleaseScope::Of(Release::LATEST)))
        .is_some_and(|entry| !entry.parsed().undescribed.contains(&field))
}

const IN_RUST_COUNT: usize = 5;

/// The types that are defined in Rust and so have no line.
pub(super) fn all_in_rust() -> [Option<&'static Arc<TypeDef>>; IN_RUST_COUNT] {
    [
        ObjectMeta::type_def(),
        ListMeta::type_def(),
        DeleteOptions::type_def(),
        FlowSchema::type_def(),
        PriorityLevelConfiguration::type_def(),
    ]
}

/// Looks up a type that is defined in Rust.
fn in_rust(openapi_name: &str, scope: ReleaseScope) -> Option<&'static Arc<TypeDef>> {
    static TAGGED: PerRelease<[OnceLock<Arc<TypeDef>>; IN_RUST_COUNT]> =
        PerRelease::new(|_| Default::default());
    let mut known = all_in_rust().into_iter().flatten().enumerate();
    let (index, type_def) = known.find(|(_, type_def)| type_def.openapi_name == openapi_name)?;
    let ReleaseScope::Of(release) = scope else { return Some(type_def) };
    Some(TAGGED.get(release)[index].get_or_init(|| tags::copy_with_tags(type_def, release)))
}

/// Looks up a type that `resources.jsonl` refers to; panics if it is unknown.
#[expect(clippy::expect_used, reason = "a test resolves every name in the committed lines")]
pub(super) fn required(openapi_name: &str, release: Release) -> &'static Arc<TypeDef> {
    find(openapi_name, ReleaseScope::Of(release)).expect("a recorded type")
}

/// Returns a reference to a field's type. A recorded type is parsed only when it is used, because
/// most types are never used and `JSONSchemaProps` is recursive.
#[expect(clippy::expect_used, reason = "a test resolves every name in the committed lines")]
fn reference(openapi_name: &str, scope: ReleaseScope) -> TypeRef {
    if let Some(type_def) = in_rust(openapi_name, scope) {
        let mut type_def = Arc::clone(type_def);
        if !scope.release().has(Change::OmittedCreationTimestamp)
            && let Some((index, _)) = type_def.cursor().find("creationTimestamp")
        {
            Arc::make_mut(&mut type_def).fields[index].presence = Presence::Nullable;
        }
        return TypeRef::Owned(type_def);
    }
    TypeRef::Recorded(entry(openapi_name, scope).expect("a recorded type"))
}

#[derive(Deserialize)]
struct TypeLine {
    name: &'static str,
    #[serde(default)]
    atomic: bool,
    #[serde(default)]
    unions: Vec<UnionLine>,
    fields: Vec<FieldLine>,
}

#[derive(Deserialize)]
struct UnionLine {
    discriminator: String,
    members: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FieldLine {
    name: &'static str,
    #[serde(default)]
    number: u32,
    #[serde(default)]
    wire_path: Vec<u32>,
    presence: PresenceLine,
    shape: &'static str,
    #[serde(default)]
    required: bool,
    default: Option<Value>,
    openapi_default: Option<Value>,
    #[serde(default)]
    values: Vec<&'static str>,
    list_type: Option<ListTypeLine>,
    list_map_keys: Option<Vec<String>>,
    patch_merge_key: Option<String>,
    #[serde(default)]
    patch_merge: bool,
    #[serde(default)]
    undescribed: bool,
}

#[derive(Deserialize, Clone, Copy)]
#[serde(rename_all = "camelCase")]
enum PresenceLine {
    Optional,
    OmitZero,
    Always,
    Nullable,
}

#[derive(Deserialize, Clone, Copy)]
#[serde(rename_all = "camelCase")]
enum ListTypeLine {
    Atomic,
    Set,
}

impl From<PresenceLine> for Presence {
    fn from(line: PresenceLine) -> Self {
        match line {
            PresenceLine::Optional => Self::Optional,
            PresenceLine::OmitZero => Self::OmitZero,
            PresenceLine::Always => Self::Always,
            PresenceLine::Nullable => Self::Nullable,
        }
    }
}

#[expect(clippy::expect_used, reason = "a test parses every committed line")]
fn parse(entry: &TypeEntry) -> ParsedType {
    let read = |line| serde_json::from_str::<TypeLine>(line).expect("a type");
    let mut line = read(entry.line);
    for field in entry.earlier.iter().rev().copied().flat_map(|earlier| read(earlier).fields) {
        if line.fields.iter().all(|later| later.name != field.name) {
            line.fields.push(field);
        }
    }

    if let ReleaseScope::Of(release) = entry.scope {
        line.fields.retain(|field| release.has_field(line.name, field.name));
    }

    let (package, name) = line.name.rsplit_once('.').unwrap_or(("", line.name));
    let wire_paths = line.fields.iter().filter(|field| !field.wire_path.is_empty());
    let wire_paths = wire_paths.map(|field| (field.name, field.wire_path.clone())).collect();
    let undescribed = line.fields.iter().filter(|field| field.undescribed);
    let undescribed = undescribed.map(|field| field.name).collect();

    let mut type_def = TypeDef {
        name: name.to_owned(),
        openapi_name: line.name.to_owned(),
        description: String::new(),
        fields: line
            .fields
            .into_iter()
            .map(|field| field.into_field(line.name, package, entry.scope))
            .collect(),
        atomic: line.atomic,
        open: false,
        unions: line.unions.into_iter().map(Union::from).collect(),
        rules: Vec::new(),
    };

    if let ReleaseScope::Of(release) = entry.scope {
        tags::attach_tags(&mut type_def, release);
    }
    describe::describe(&mut type_def);
    ParsedType { type_def: Arc::new(type_def), wire_paths, undescribed }
}

impl From<UnionLine> for Union {
    fn from(line: UnionLine) -> Self {
        Self { discriminator: line.discriminator, members: line.members.into_iter().collect() }
    }
}

impl FieldLine {
    fn into_field(mut self, type_name: &str, package: &str, scope: ReleaseScope) -> Field {
        let release = scope.release();
        self.values.retain(|value| release.has_enum_value(type_name, self.name, value));
        let presence = match (type_name, self.name) {
            ("io.k8s.api.resource.v1.ResourceSliceSpec", "devices")
                if !release.has(Change::OptionalSliceDevices) =>
            {
                Presence::Nullable
            }
            _ => self.presence.into(),
        };

        let map_type = marks::map_type(type_name, self.name);
        let shape = match self.shape(package, scope) {
            Shape::Struct(type_def) if map_type == Some(MapType::Granular) => granular(&type_def),
            shape => shape,
        };

        let zero = (presence == Presence::Always).then(|| shape.openapi_zero()).flatten();
        let openapi_default = self.openapi_default.or_else(|| self.default.clone()).or(zero);
        Field {
            name: self.name.to_owned(),
            description: String::new(),
            shape,
            presence,
            number: self.number,
            required: self.required,
            default: self.default,
            openapi_default,
            atomic: map_type == Some(MapType::Atomic),
            rules: Vec::new(),
            value_type: None,
            declaration: None,
        }
    }

    fn shape(&self, package: &str, scope: ReleaseScope) -> Shape {
        let mut shape = shape(self.shape, package, &self.values, scope);
        if let Shape::List(list) = &mut shape {
            list.list_type = match (&self.list_map_keys, self.list_type) {
                (Some(keys), _) => ListType::Map(keys.clone()),
                (None, Some(ListTypeLine::Atomic)) => ListType::Atomic,
                (None, Some(ListTypeLine::Set)) => ListType::Set,
                (None, None) => ListType::Unset,
            };
            list.patch_merge = match &self.patch_merge_key {
                Some(key) => Some(PatchMerge::ByKey(key.clone())),
                None => self.patch_merge.then_some(PatchMerge::Primitives),
            };
        }
        shape
    }
}

/// A non-atomic copy of an atomic struct, for a field marked `x-kubernetes-map-type: granular`.
fn granular(type_def: &TypeDef) -> Shape {
    Shape::Struct(TypeRef::Owned(Arc::new(TypeDef { atomic: false, ..type_def.clone() })))
}

/// Parses a shape such as `[]string`. `values` are the enum values of the strings in it.
fn shape(text: &'static str, package: &str, values: &[&'static str], scope: ReleaseScope) -> Shape {
    if let Some(item) = text.strip_prefix("[]") {
        let item = shape(item, package, values, scope);
        return Shape::List(Box::new(List { item, list_type: ListType::Unset, patch_merge: None }));
    }
    if let Some(value) = text.strip_prefix("{}") {
        return Shape::Map(Box::new(shape(value, package, values, scope)));
    }
    match text {
        // The leak is bounded: each type is parsed at most once for each scope, and lives as long
        // as the process.
        "string" => Shape::String(values.to_vec().leak()),
        "bool" => Shape::Bool,
        "int32" => Shape::Int32,
        "int64" => Shape::Int64,
        "double" => Shape::Double,
        "bytes" => Shape::Bytes,
        "time" => Shape::Time,
        "microTime" => Shape::MicroTime,
        "quantity" => Shape::Quantity,
        "intOrString" => Shape::IntOrString,
        _ => named_shape(text, package, scope),
    }
}

/// Parses a named shape: `json:<name>` is arbitrary JSON, `.Volume` a struct in the same package,
/// and anything else the full name of a struct.
fn named_shape(text: &'static str, package: &str, scope: ReleaseScope) -> Shape {
    if let Some(name) = text.strip_prefix("json:") {
        return Shape::Json(name);
    }
    let name = match text.strip_prefix('.') {
        Some(own) => format!("{package}.{own}"),
        None => text.to_owned(),
    };
    Shape::Struct(reference(&name, scope))
}

/// The names of all types in `types.jsonl`.
#[cfg(test)]
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("../../data/types.jsonl").lines();
    lines.map(|line| line.split('"').nth(3).expect("a name"))
}

/// All recorded types, with the fields of all releases.
#[cfg(test)]
pub(super) fn of_any_release() -> impl Iterator<Item = &'static Arc<TypeDef>> {
    entries(ReleaseScope::AnyRelease)
        .into_keys()
        .filter_map(|name| find(name, ReleaseScope::AnyRelease))
}
