//! Carrying out what a mutation says.

use std::sync::Arc;

use api::decode::Tree;
use api::schema::TypeDef;
use api::status::Status;
use expressions::admission::Change;
use patch::PatchError;
use patch::typed::{Duplicates, atomics, merge, validate};
use serde_json::{Map, Value};

use super::super::change::{read, taken};
use super::super::request::Request;
use codec::protobuf::known;
use registry::resources::Resource;

/// Why a change cannot be made.
#[derive(Debug)]
pub(super) enum ApplyError {
    /// The policy is at fault.
    Policy(String),
    /// The object that it makes is none.
    Object(Box<Status>),
}

/// What a change makes of an object; `None` if it stays what it is.
pub(super) async fn changed(
    request: &Request<'_>,
    resource: &Resource,
    object: &Value,
    change: Change,
) -> Result<Option<Value>, ApplyError> {
    let internal = |why: String| ApplyError::Object(Box::new(Status::internal_error(&why)));
    let before = request.converted(object, request.resource, resource).await.map_err(internal)?;
    let (after, is_strict) = match change {
        Change::Apply(members) => {
            let type_def = type_of(request, resource)?;
            (merged(&type_def, &before, members).map_err(ApplyError::Policy)?, false)
        }
        Change::Patch(operations) => {
            match patch::json_patch(before.clone(), Tree::from(operations)) {
                // It is read strictly if its type is known.
                Ok(patched) => (patched.value, resource.is_typed()),
                // What a patch tests for and does not find leaves the object alone.
                Err(PatchError::TestFailed(_)) => return Ok(None),
                Err(error) => return Err(ApplyError::Policy(format!("JSON Patch: {error}"))),
            }
        }
    };
    let (after, problems) = read(request, resource, after).map_err(internal)?;
    if is_strict && !problems.is_empty() {
        return Err(internal(format!("strict decoding error: {}", problems.join(", "))));
    }
    taken(request, resource, object, &before, after).await.map_err(internal)
}

fn type_of(request: &Request<'_>, resource: &Resource) -> Result<Arc<TypeDef>, ApplyError> {
    if request.is_of_own_kind() {
        return Ok(Arc::clone(resource.type_def()));
    }
    known::type_of(&request.kind).ok_or_else(|| {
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

/// The object with what was made of an `ApplyConfiguration` merged into it.
fn merged(
    type_def: &TypeDef,
    object: &Value,
    mut members: Map<String, Value>,
) -> Result<Value, String> {
    for member in ["apiVersion", "kind"] {
        if let Some(value) = object.get(member) {
            members.insert(member.to_owned(), value.clone());
        }
    }
    let applied = Value::Object(members);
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
