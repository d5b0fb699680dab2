//! Validation of CRDs, with kube-apiserver's messages and order of errors.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use api::quote::is_printable;
use features::Release;
use serde_json::Value;
use validation::field::{Detail, Error, ErrorList, Path, Shown};
use validation::format::{self, Unit};

use super::nested::all_schemas;
use super::{
    approval, columns, conversion, defaults, go_format, metadata, names, schema_validation,
    structural,
};
use crate::rules::StoredExpressions;
use crate::schema::Node;

const SCOPES: [&str; 2] = ["Cluster", "Namespaced"];
const WARNING_BYTES_MAX: usize = 256;
/// The root keywords allowed when the status subresource is enabled, each with its Go name.
const ALLOWED_AT_ROOT: [(&str, &str); 22] = [
    ("description", "Description"),
    ("type", "Type"),
    ("format", "Format"),
    ("title", "Title"),
    ("maximum", "Maximum"),
    ("exclusiveMaximum", "ExclusiveMaximum"),
    ("minimum", "Minimum"),
    ("exclusiveMinimum", "ExclusiveMinimum"),
    ("maxLength", "MaxLength"),
    ("minLength", "MinLength"),
    ("pattern", "Pattern"),
    ("maxItems", "MaxItems"),
    ("minItems", "MinItems"),
    ("uniqueItems", "UniqueItems"),
    ("multipleOf", "MultipleOf"),
    ("required", "Required"),
    ("items", "Items"),
    ("properties", "Properties"),
    ("externalDocs", "ExternalDocs"),
    ("example", "Example"),
    ("x-kubernetes-preserve-unknown-fields", "XPreserveUnknownFields"),
    ("x-kubernetes-validations", "XValidations"),
];

/// The inputs of schema validation other than the schema itself.
struct SchemaContext<'d> {
    release: Release,
    /// The schemas before an update, by the name of their version.
    stored: BTreeMap<&'d str, &'d Value>,
    expressions: StoredExpressions<'d>,
}

impl<'d> SchemaContext<'d> {
    /// `before` is the `spec` before an update, and null for a new CRD.
    fn new(before: &'d Value, release: Release) -> Self {
        let versions = before.items("versions").iter();
        let stored: BTreeMap<_, _> =
            versions.map(|version| (version.text("name"), openapi_schema(version))).collect();
        let expressions =
            StoredExpressions::new(stored.values().copied(), all_schemas(before), release);
        Self { release, stored, expressions }
    }

    fn stores_schema_of(&self, version: &Value) -> bool {
        self.stored.get(version.text("name")) == Some(&openapi_schema(version))
    }
}

/// Validates a new CRD, like Kubernetes' `ValidateCustomResourceDefinition`. The caller defaults
/// it, initializes its `status` and validates the generic metadata.
pub fn validate_create(errors: &mut ErrorList, definition: &Value, release: Release) {
    let spec = definition.member("spec");
    metadata::validate_name(definition, errors);
    validate_spec(errors, spec, &Path::new("spec"), &SchemaContext::new(&Value::Null, release));
    validate_status(errors, definition);
    approval::validate(errors, definition);
    validate_preserve(errors, spec);
}

/// Validates a CRD update, like Kubernetes' `ValidateCustomResourceDefinitionUpdate`. The group and
/// plural are immutable, and so are the scope and kind once the CRD is established.
pub fn validate_update(errors: &mut ErrorList, definition: &Value, old: &Value, release: Release) {
    let spec = definition.member("spec");
    let before = old.member("spec");
    let path = Path::new("spec");
    validate_spec(errors, spec, &path, &SchemaContext::new(before, release));

    let conditions = old.member("status").items("conditions");
    let established = conditions
        .iter()
        .any(|each| each.text("type") == "Established" && each.text("status") == "True");
    let mut immutable = |new: &Value, old: &Value, path: &Path, key: &str| {
        if new.member(key) != old.member(key) {
            let bad_value = Shown::json(new.member(key));
            errors.push(Error::invalid(&path.child(key), bad_value, "field is immutable"));
        }
    };
    let names = spec.member("names");
    let names_before = before.member("names");
    let names_path = path.child("names");
    if established {
        immutable(spec, before, &path, "scope");
        immutable(names, names_before, &names_path, "kind");
    }
    immutable(spec, before, &path, "group");
    immutable(names, names_before, &names_path, "plural");

    validate_status(errors, definition);
    let state_of = |crd: &Value| approval::approval_state(crd).map(|(state, _)| state);
    if state_of(definition) != state_of(old) {
        approval::validate(errors, definition);
    }
    if !before.flag("preserveUnknownFields") {
        validate_preserve(errors, spec);
    }
}

/// Rejects `spec.preserveUnknownFields: true`; only a schema can turn pruning off.
fn validate_preserve(errors: &mut ErrorList, spec: &Value) {
    if spec.flag("preserveUnknownFields") {
        let detail = "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in \
                      spec.versions[*].schema instead";
        let path = Path::new("spec").child("preserveUnknownFields");
        errors.push(Error::invalid(&path, true, detail));
    }
}

/// The per-version fields that are equal in all versions. kube-apiserver moves these up to `spec`,
/// so their errors have paths such as `spec.validation`, not `spec.versions[0].schema`.
struct SharedFields<'d> {
    equal: Vec<(&'static str, &'d Value)>,
}

impl<'d> SharedFields<'d> {
    fn of(versions: &'d [Value]) -> Self {
        let equal = |name| {
            let first = versions.first()?.member(name);
            versions[1..]
                .iter()
                .all(|version| version.member(name) == first)
                .then_some((name, first))
        };
        let names = ["schema", "subresources", "additionalPrinterColumns", "selectableFields"];
        Self { equal: names.into_iter().filter_map(equal).collect() }
    }

    /// Returns the field's value if it is equal in all versions.
    fn get(&self, name: &str) -> Option<&'d Value> {
        self.equal.iter().find(|(equal, _)| *equal == name).map(|(_, value)| *value)
    }
}

fn validate_spec(errors: &mut ErrorList, spec: &Value, path: &Path, context: &SchemaContext<'_>) {
    validate_group(errors, spec.text("group"), &path.child("group"));

    let scope = spec.text("scope");
    let scope_path = path.child("scope");
    if scope.is_empty() {
        errors.push(Error::required(&scope_path, ""));
    } else if !SCOPES.contains(&scope) {
        errors.push(Error::not_supported(&scope_path, scope, &SCOPES));
    }
    let preserves = spec.flag("preserveUnknownFields");
    if preserves && all_schemas(spec).any(|schema| schema.has("default")) {
        let detail = "must be false in order to use defaults in the schema";
        errors.push(Error::invalid(&path.child("preserveUnknownFields"), true, detail));
    }

    validate_versions(errors, spec, &path.child("versions"), context);
    // kube-apiserver validates the first version's name again as the legacy `spec.version`.
    if let Some(first) =
        spec.items("versions").first().filter(|first| !first.text("name").is_empty())
    {
        names::label(errors, first.text("name"), &path.child("version"));
    }

    let names = spec.member("names");
    names::require(errors, names, &path.child("names"));
    names::validate(errors, names, &path.child("names"));
    validate_shared(errors, spec.items("versions"), path, context);

    let strategy = spec.member("conversion").text("strategy");
    if preserves && spec.has("conversion") && strategy != "None" {
        let detail = "must be None if spec.preserveUnknownFields is true";
        errors.push(Error::invalid(&path.child("conversion").child("strategy"), strategy, detail));
    }
    conversion::validate(
        errors,
        spec.member("conversion"),
        &path.child("conversion"),
        context.release,
    );
}

fn validate_group(errors: &mut ErrorList, group: &str, path: &Path) {
    let problems = format::dns_subdomain(group, Unit::Characters);
    if group.is_empty() {
        errors.push(Error::required(path, ""));
    } else if !problems.is_empty() {
        errors.push(Error::invalid(path, group, problems.join(",")));
    } else if !group.contains('.') {
        errors.push(Error::invalid(path, group, "should be a domain with at least one dot"));
    }
}

fn openapi_schema(version: &Value) -> &Value {
    version.member("schema").member("openAPIV3Schema")
}

fn validate_versions(
    errors: &mut ErrorList,
    spec: &Value,
    path: &Path,
    context: &SchemaContext<'_>,
) {
    let versions = spec.items("versions");
    for (index, version) in versions.iter().enumerate() {
        if openapi_schema(version).is_null() {
            let path = path.index(index).child("schema").child("openAPIV3Schema");
            errors.push(Error::required(&path, ""));
        }
    }

    let shared = SharedFields::of(versions);
    let status = shared.get("subresources");
    let mut unique = true;
    let mut seen = BTreeSet::new();
    for (index, version) in versions.iter().enumerate() {
        let name = version.text("name");
        let path = path.index(index);
        unique &= seen.insert(name);
        names::label(errors, name, &path.child("name"));
        validate_warning(errors, version, &path);
        let subresources = status.unwrap_or_else(|| version.member("subresources"));
        if shared.get("schema").is_none() {
            let path = path.child("schema");
            let has_status = subresources.has("status");
            validate_schema(errors, version, has_status, &path, context);
        }
        validate_unshared(errors, version, &shared, &path);
    }

    let bad_value = || {
        let internal = |version| go_format::version(version, |name| shared.get(name).is_some());
        let bad_value = versions.iter().map(internal).collect::<Vec<_>>();
        if spec.member("versions").is_null() { Shown::null() } else { Shown::json(&bad_value) }
    };
    if !unique {
        errors.push(Error::invalid(path, bad_value(), "must contain unique version names"));
    }
    if versions.iter().filter(|version| version.flag("storage")).count() != 1 {
        let detail = "must have exactly one version marked as storage version";
        errors.push(Error::invalid(path, bad_value(), detail));
    }
}

/// Validates a version's subresources, printer columns and selectable fields, if they differ
/// between versions.
fn validate_unshared(
    errors: &mut ErrorList,
    version: &Value,
    shared: &SharedFields<'_>,
    path: &Path,
) {
    if shared.get("subresources").is_none() {
        let path = path.child("subresources");
        columns::validate_subresources(errors, version.member("subresources"), &path);
    }
    if shared.get("additionalPrinterColumns").is_none() {
        let path = path.child("additionalPrinterColumns");
        columns::validate_columns(errors, version.items("additionalPrinterColumns"), &path);
    }
    let fields = version.items("selectableFields");
    if shared.get("selectableFields").is_none() && !fields.is_empty() {
        let path = path.child("selectableFields");
        if shared.get("schema").is_some() || openapi_schema(version).is_null() {
            // kube-apiserver looks only for a per-version schema here, not for the shared one.
            let detail = "may only be set when `version.schema.openAPIV3Schema` is not included";
            errors.push(Error::invalid(&path, "", detail));
        } else {
            columns::validate_selectable_fields(errors, fields, openapi_schema(version), &path);
        }
    }
}

/// Validates the fields that are equal in all versions, under their paths in `spec`.
fn validate_shared(
    errors: &mut ErrorList,
    versions: &[Value],
    path: &Path,
    context: &SchemaContext<'_>,
) {
    let shared = SharedFields::of(versions);
    if let Some(first) = versions.first().filter(|_| shared.get("schema").is_some()) {
        let has_status =
            versions.iter().any(|version| version.member("subresources").has("status"));
        validate_schema(errors, first, has_status, &path.child("validation"), context);
    }

    if let Some(subresources) = shared.get("subresources") {
        columns::validate_subresources(errors, subresources, &path.child("subresources"));
    }
    if let Some(Value::Array(columns)) = shared.get("additionalPrinterColumns") {
        columns::validate_columns(errors, columns, &path.child("additionalPrinterColumns"));
    }

    if let (Some(Value::Array(fields)), Some(first)) =
        (shared.get("selectableFields"), versions.first())
    {
        let path = path.child("selectableFields");
        if shared.get("schema").is_some_and(|schema| !schema.is_null()) {
            columns::validate_selectable_fields(errors, fields, openapi_schema(first), &path);
        } else if !fields.is_empty() {
            errors.push(Error::invalid(
                &path,
                "",
                "may only be set when validations.schema is included",
            ));
        }
    }
}

fn validate_warning(errors: &mut ErrorList, version: &Value, path: &Path) {
    if !version.has("deprecationWarning") {
        return;
    }

    let warning = version.text("deprecationWarning");
    let mut fail = |detail: String| {
        let path = path.child("deprecationWarning");
        errors.push(Error::invalid(&path, Shown::json(&warning), detail));
    };
    if !version.flag("deprecated") {
        fail("can only be set for deprecated versions".to_owned());
        return;
    }

    if warning.len() > WARNING_BYTES_MAX {
        fail("must be <= 256 characters long".to_owned());
    }
    if warning.is_empty() {
        fail("must not be an empty string".to_owned());
    }
    if let Some((at, _)) = warning.char_indices().find(|(_, each)| !is_printable(*each)) {
        fail(format!(
            "must only contain printable UTF-8 characters; non-printable character found at index \
             {at}"
        ));
    }
}

fn validate_schema(
    errors: &mut ErrorList,
    version: &Value,
    has_status: bool,
    path: &Path,
    context: &SchemaContext<'_>,
) {
    let schema = openapi_schema(version);
    let is_stored = context.stores_schema_of(version);
    if !schema.is_object() {
        return;
    }

    if has_status {
        validate_root(errors, schema, path);
    }
    if schema.flag("nullable") {
        let path = path.child("openAPIV3Schema.nullable");
        errors.push(Error::forbidden(&path, "nullable cannot be true at the root"));
    }

    let path = path.child("openAPIV3Schema");
    if let Some(problem) = structural::unconvertible(schema) {
        // Most unconvertible keywords get a more specific error from `schema_validation`, which is
        // preferred.
        let found =
            schema_validation::validate(schema, None, &path, is_stored, &context.expressions);
        if found.is_empty() {
            errors.push(Error::invalid(&path, "", problem));
        }
        errors.extend(found);
        return;
    }

    // Parse first. The node keeps its patterns compiled, so that the structural check does not
    // compile a pattern again in each place where it is repeated.
    let node = Node::parse(schema, context.release).ok();
    let found = structural::validate(schema, &path);
    let node = node.filter(|_| found.is_empty());
    errors.extend(found);

    let found = node.as_ref().map(|node| defaults::validate(node, &path)).unwrap_or_default();
    let node = node.filter(|_| found.is_empty());
    errors.extend(found);

    errors.extend(schema_validation::validate(
        schema,
        node.as_ref(),
        &path,
        is_stored,
        &context.expressions,
    ));
}

/// Checks the root of a schema that has the status subresource. OpenAPI validation of a status
/// update uses only `properties.status`, so it would miss root keywords such as `allOf`. They are
/// therefore forbidden.
fn validate_root(errors: &mut ErrorList, schema: &Value, path: &Path) {
    let kind = schema.text("type");
    if !kind.is_empty() && kind != "object" {
        let detail = "only \"object\" is allowed as the type at the root of the schema if the \
                      status subresource is enabled";
        errors.push(Error::invalid(&path.child("openAPIV3Schema.type"), kind, detail));
        return;
    }
    let mut set = go_format::set_keywords(schema);
    if set.any(|name| !ALLOWED_AT_ROOT.iter().any(|(allowed, _)| *allowed == name)) {
        let allowed: Vec<&str> = ALLOWED_AT_ROOT.iter().map(|(_, go_name)| *go_name).collect();
        let detail = Detail::rule(format!(
            "only [{}] fields are allowed at the root of the schema if the status subresource is \
             enabled",
            allowed.join(" ")
        ));
        let bad_value = Shown::json(&go_format::schema(schema));
        errors.push(Error::invalid(&path.child("openAPIV3Schema"), bad_value, detail));
    }
}

/// Validates a CRD status update, like Kubernetes' `ValidateUpdateCustomResourceDefinitionStatus`.
/// `storedVersions` is not checked, so that a storage migration can set it freely.
pub fn validate_status_update(definition: &Value, errors: &mut ErrorList) {
    let accepted = definition.member("status").member("acceptedNames");
    names::validate(errors, accepted, &Path::new("status").child("acceptedNames"));
}

fn validate_status(errors: &mut ErrorList, definition: &Value) {
    let status = definition.member("status");
    let path = Path::new("status");
    validate_status_update(definition, errors);

    let stored = status.texts("storedVersions");
    let path = path.child("storedVersions");
    if stored.is_empty() {
        let detail = "must have at least one stored version";
        errors.push(Error::invalid(&path, Shown::null(), detail));
        return;
    }

    let versions = definition.member("spec").items("versions");
    // If two versions have the same name, only the first matches an entry of `storedVersions`.
    let mut unmatched: BTreeSet<_> = stored.iter().map(String::as_str).collect();
    for version in versions {
        // Each error contains all stored versions, so stop once the error list is full.
        if errors.is_truncated() {
            break;
        }
        let name = version.text("name");
        if !unmatched.remove(name) && version.flag("storage") {
            let detail = Detail::with_rule(
                format!("must have the storage version {name}"),
                "must have the storage version",
            );
            errors.push(Error::invalid(&path, Shown::json(&stored), detail));
        }
    }

    let names: BTreeSet<_> = versions.iter().map(|version| version.text("name")).collect();
    for (index, name) in stored.iter().enumerate() {
        if !names.contains(name.as_str()) {
            let path = path.index(index);
            let detail = format!(
                "missing from spec.versions; {name} was previously a storage version, and must \
                 remain in spec.versions until a storage migration ensures no data remains \
                 persisted in {name} and removes {name} from status.storedVersions"
            );
            errors.push(Error::invalid(&path, name, detail));
        }
    }
}
