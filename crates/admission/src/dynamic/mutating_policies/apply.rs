//! Applies a policy's mutation: an apply configuration or a JSON patch.
//!
//! Upstream: `applyConfigPatcher.Patch` and `jsonPatcher.Patch` in
//! `k8s.io/apiserver/pkg/admission/plugin/policy/mutating/patch`.

use std::sync::Arc;

use api::decode::Tree;
use api::schema::TypeDef;
use api::status::Status;
use expressions::admission::Change;
use patch::PatchError;
use patch::typed::{Duplicates, atomics, merge, validate};
use serde_json::{Map, Value};

use super::super::change::{read, to_request_version};
use super::super::request::Request;
use codec::protobuf::known;
use registry::resources::Resource;

/// Why a change cannot be made.
#[derive(Debug)]
pub(super) enum ApplyError {
    /// The policy is at fault.
    Policy(String),
    /// The object cannot be converted or decoded.
    Object(Box<Status>),
}

/// The mutated object; `None` if it is unchanged.
pub(super) async fn changed(
    request: &Request<'_>,
    resource: &Resource,
    object: &Value,
    change: Change,
) -> Result<Option<Value>, ApplyError> {
    let internal = |why: String| {
        let cause = "the result of a MutatingAdmissionPolicy cannot be converted or decoded";
        ApplyError::Object(Box::new(Status::internal_error(&why).with_loggable_cause(cause)))
    };
    let before = request.converted(object, request.resource, resource).await.map_err(internal)?;

    let (after, is_strict) = match change {
        Change::Apply(fields) => {
            let type_def = type_of(request, resource)?;
            (merged(&type_def, &before, fields).map_err(ApplyError::Policy)?, false)
        }
        Change::Patch(operations) => {
            match patch::json_patch(Value::clone(&before), Tree::from(operations)) {
                // Built-in kinds are decoded strictly.
                Ok(patched) => (patched.value, resource.is_typed()),
                // A failed `test` operation leaves the object unchanged.
                Err(PatchError::TestFailed(_)) => return Ok(None),
                Err(error) => return Err(ApplyError::Policy(format!("JSON Patch: {error}"))),
            }
        }
    };

    let (after, problems) = read(request, resource, after).map_err(internal)?;
    if is_strict && !problems.is_empty() {
        return Err(internal(format!("strict decoding error: {}", problems.join(", "))));
    }
    to_request_version(request, resource, object, &before, after).await.map_err(internal)
}

fn type_of(request: &Request<'_>, resource: &Resource) -> Result<Arc<TypeDef>, ApplyError> {
    if request.has_resource_kind() {
        return Ok(Arc::clone(resource.type_def()));
    }
    known::type_of(request.release, &request.kind).ok_or_else(|| {
        let kind = &request.kind;
        let why = format!(
            "Resource kind {}, Kind={} not found. There can be a delay between when \
             CustomResourceDefinitions are created and when they are available.",
            kind.group_version(),
            kind.kind
        );
        ApplyError::Policy(why)
    })
}

/// Merges the result of an `ApplyConfiguration` expression into the object.
fn merged(
    type_def: &TypeDef,
    object: &Value,
    mut fields: Map<String, Value>,
) -> Result<Value, String> {
    for field in ["apiVersion", "kind"] {
        if let Some(value) = object.get(field) {
            fields.insert(field.to_owned(), value.clone());
        }
    }

    let applied = Value::Object(fields);
    let failed = |why: String| format!("error applying patch: {why}");
    validate(type_def, &applied, Duplicates::Refused).map_err(|error| {
        failed(format!("failed to convert patch object to typed object: {error}"))
    })?;

    let atomic = atomics(type_def, &applied);
    if !atomic.is_empty() {
        let atomic: Vec<String> = atomic.iter().map(ToString::to_string).collect();
        return Err(failed(format!(
            "invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: {}",
            atomic.join(", ")
        )));
    }

    validate(type_def, object, Duplicates::Allowed).map_err(|error| {
        failed(format!("failed to convert original object to typed object: {error}"))
    })?;
    Ok(merge(type_def, object, &applied))
}
