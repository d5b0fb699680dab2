//! Applies a JSON, merge or strategic merge patch, and decodes the result.

use api::decode::{Tree, kind_of};
use api::json::Fields;
use api::loggable::{self, FieldWarning};
use api::meta::GroupVersionKind;
use api::quote::go_quote;
use api::raw::RawMember;
use api::schema::TypeDef;
use api::status::{Cause, GroupResource, Status};
use codec::body::{FieldValidation, missing_field_message, no_kind, not_text};
use codec::{json, raw};
use patch::strategic::{remainder_after_merge, unknown_fields};
use patch::typed::with_sent_quantities;
use patch::{Patched, go_text};
use registry::errors;
use serde_json::{Map, Value};

use super::PatchType;

/// An object and its strict decoding errors.
type DecodedObject = (Value, Vec<String>);

/// A patch, and the type of object that it applies to.
pub(in crate::serving::handlers) struct ObjectPatcher<'a> {
    pub patch_type: PatchType,
    pub patch: &'a Tree,
    /// The size of the patch as it was sent.
    pub body_bytes: usize,
    pub field_validation: FieldValidation,
    pub type_def: &'a TypeDef,
    pub raw: &'static [RawMember],
    /// The kind that the result must have; `None` for a custom resource, whose result only has to
    /// declare some kind, because validation checks it.
    pub kind: Option<&'a GroupVersionKind>,
    /// If true, and a JSON or merge patch leaves the document without an `apiVersion`, it is
    /// decoded as an empty object and its fields are reported as unknown.
    pub needs_version: bool,
    pub decode: &'a (dyn Fn(Value) -> Result<DecodedObject, String> + Sync),
}

impl ObjectPatcher<'_> {
    /// Patches the live object, and returns the result with the warnings about it.
    pub(in crate::serving::handlers) fn patched(
        &self,
        live: &Value,
    ) -> Result<(Value, Vec<FieldWarning>), Status> {
        // Avoid copying managedFields unless the patch may touch them, because they are half of a
        // typical object. An update without managedFields keeps the stored entries.
        let target = if self.patch_type == PatchType::Json || may_touch_managed_fields(self.patch) {
            live.clone()
        } else {
            patch::managed::copy_without_managed_fields(live)
        };

        let Patched { value, mut problems } = self.apply_patch(target)?;
        // The error message quotes the patched document. Instead of keeping a copy, apply the patch
        // again if an error occurs.
        let rejected = |why: String| decoding_error(&self.document_for_error(live), &why);
        if self.kind.is_none() {
            self.check_custom_type_meta(&value, live).map_err(|status| {
                status.with_loggable_cause("the patch removes or breaks kind or apiVersion")
            })?;
        }
        let undecoded = || self.apply_patch(live.clone()).map_or(Value::Null, |it| it.value);
        let (object, mut further) = self.decode_patched(value).map_err(|why| {
            let cause = loggable::decoding_failure(self.type_def, self.body_bytes, undecoded);
            rejected(why).with_loggable_cause(cause)
        })?;

        if self.patch_type == PatchType::Strategic && !further.is_empty() {
            let patched = self.apply_patch(live.clone())?.value;
            let paths = unknown_fields(self.type_def, &patched, further.len());
            further =
                paths.iter().map(|path| format!("unknown field {}", go_quote(path))).collect();
        }
        problems.extend(further);

        let warnings = |problems| {
            loggable::field_warnings(self.type_def, problems, self.body_bytes, undecoded)
        };
        match self.field_validation {
            FieldValidation::Strict if !problems.is_empty() => {
                let status = rejected(format!("strict decoding error: {}", problems.join(", ")));
                Err(status.with_loggable_cause(loggable::strict_failure(warnings(problems))))
            }
            FieldValidation::Strict | FieldValidation::Warn => Ok((object, warnings(problems))),
            FieldValidation::Ignore => Ok((object, Vec::new())),
        }
    }

    /// Returns the patched `object` with the quantities in its atomic lists spelled as the client
    /// sent them (`0.5`, not `500m`), for computing managedFields. `None` if no spelling differs.
    pub(super) fn as_sent(&self, live: &Value, object: &Value) -> Option<Value> {
        with_sent_quantities(self.type_def, object, || {
            Some(self.apply_patch(live.clone()).ok()?.value)
        })
    }

    /// Applies the patch to the live object, without decoding the result.
    fn apply_patch(&self, live: Value) -> Result<Patched, Status> {
        let patch = self.patch.clone();
        let mut patched = match self.patch_type {
            PatchType::Json => patch::json_patch(live, patch),
            PatchType::Merge => patch::merge_patch(live, patch),
            PatchType::Strategic | PatchType::Apply => {
                patch::strategic::strategic(self.type_def, live, patch)
            }
        }
        .map_err(errors::patch)?;
        if self.patch_type == PatchType::Merge && !self.raw.is_empty() {
            raw::sort_merged(self.raw, &mut patched.value, &self.patch.clone().into_value());
        }
        Ok(patched)
    }

    /// The text that error messages quote: the patched document or, for a strategic merge patch,
    /// the patch without the directives that were applied.
    fn document_for_error(&self, live: &Value) -> String {
        if self.patch_type == PatchType::Strategic {
            let patch = self.patch.clone().into_value();
            return go_text::plain(&remainder_after_merge(self.type_def, live, patch));
        }
        let text = |patched: Patched| String::from_utf8(json::to_vec(&patched.value)).ok();
        self.apply_patch(live.clone()).ok().and_then(text).unwrap_or_default()
    }

    /// Validation does not suffice, because a write of `status` takes both fields from the stored
    /// object.
    fn check_custom_type_meta(&self, patched: &Value, live: &Value) -> Result<(), Status> {
        let rejected = |why: &str| decoding_error(&self.document_for_error(live), why);
        check_type_meta_strings(patched).map_err(|why| rejected(&why))?;

        let api_version = patched.text("apiVersion");
        let (_, version) = api_version.split_once('/').unwrap_or(("", api_version));
        if version.contains('/') {
            return Err(rejected(&format!("unexpected GroupVersion string: {api_version}")));
        }
        if patched.text("kind").is_empty() {
            let document = self.document_for_error(live);
            return Err(rejected(&missing_field_message("Kind", document.as_bytes())));
        }
        if version.is_empty() {
            let subject = b"object has no apiVersion field";
            return Err(Status::internal_error(&missing_field_message("apiVersion", subject)));
        }
        Ok(())
    }

    fn decode_patched(&self, mut value: Value) -> Result<DecodedObject, String> {
        if self.patch_type == PatchType::Strategic {
            patch::strategic::restore(self.type_def, &mut value)?;
            return (self.decode)(value);
        }
        if let Some(kind) = self.kind {
            check_kind(kind, &value)?;
        }
        if self.needs_version && value.text("apiVersion").is_empty() {
            return self.decode_without_api_version(&value);
        }
        (self.decode)(value)
    }

    /// Decodes a document without a version: all fields but `kind` and `apiVersion` are unknown.
    fn decode_without_api_version(&self, value: &Value) -> Result<DecodedObject, String> {
        let fields = value.as_object().into_iter().flat_map(Map::keys);
        let unknown = fields.filter(|name| !matches!(name.as_str(), "kind" | "apiVersion"));
        let problems = unknown.map(|name| format!("unknown field {}", go_quote(name))).collect();
        let (object, _) = (self.decode)(Value::Object(Map::new()))?;
        Ok((object, problems))
    }
}

/// Whether the patch's `metadata` contains `managedFields` or a directive such as `$patch`. If so,
/// the result may depend on the stored managedFields.
fn may_touch_managed_fields(patch: &Tree) -> bool {
    match patch.member("metadata") {
        Some(Tree::Object(fields)) => {
            fields.iter().any(|(name, _)| name == "managedFields" || name.starts_with('$'))
        }
        _ => false,
    }
}

fn check_type_meta_strings(value: &Value) -> Result<(), String> {
    for name in ["apiVersion", "kind"] {
        if let Some(other) = value.get(name).filter(|value| !(value.is_null() || value.is_string()))
        {
            return Err(not_text(name, kind_of(other)));
        }
    }
    Ok(())
}

/// Rejects a patched document that declares another kind. The result of a strategic merge patch is
/// not checked: it is always decoded as the resource's kind.
fn check_kind(own: &GroupVersionKind, value: &Value) -> Result<(), String> {
    check_type_meta_strings(value)?;

    let kind = Some(value.text("kind")).filter(|kind| !kind.is_empty()).unwrap_or(&own.kind);
    let api_version = value.text("apiVersion");
    if api_version.is_empty() {
        return if *kind == own.kind {
            Ok(())
        } else {
            Err(format!(
                "no kind {} is registered for the internal version of group {} in scheme \
                 \"apiserver\"",
                go_quote(kind),
                go_quote(&own.group)
            ))
        };
    }

    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let said = GroupVersionKind::new(group, version, kind);
    if said == *own { Ok(()) } else { Err(no_kind(&said)) }
}

/// A 422 for a patched document that cannot be decoded as its kind.
fn decoding_error(document: &str, why: &str) -> Status {
    let body = format!("Invalid value: {}: {why}", go_quote(document));
    let cause = Cause {
        reason: "FieldValueInvalid".to_owned(),
        message: body.clone(),
        field: "patch".to_owned(),
        ..Cause::default()
    };
    let nameless = GroupResource { group: "", resource: "" };
    Status::invalid(nameless, "", &format!("patch: {body}"), vec![cause])
}
