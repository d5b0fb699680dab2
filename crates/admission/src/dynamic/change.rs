//! What becomes of an object that somebody changed in the version that they look at.

use api::decode::Tree;
use serde_json::Value;

use super::request::Request;
use registry::objects::metadata;
use registry::resources::Resource;

/// The document as expressions and patches left it, read as an object of the kind if it is one, and
/// what a strict reader has against it.
pub(super) fn read(
    request: &Request<'_>,
    resource: &Resource,
    document: Value,
) -> Result<(Value, Vec<String>), String> {
    match request.is_of_own_kind() {
        true => decoded(resource, document),
        false => Ok((document, Vec::new())),
    }
}

/// The document as an object of the kind, with defaults, and what a strict reader has against it.
fn decoded(resource: &Resource, document: Value) -> Result<(Value, Vec<String>), String> {
    let decoded = resource.decode(Tree::from(document))?;
    let mut object = decoded.value;
    resource.apply_defaults(&mut object);
    if resource.is_typed() {
        resource.set_type_meta(&mut object);
    }
    Ok((object, decoded.problems))
}

/// The object in the version of the request; `None` if nothing changed. `before` and `after` are of
/// the version of `resource`.
pub(super) async fn taken(
    request: &Request<'_>,
    resource: &Resource,
    object: &Value,
    before: &Value,
    mut after: Value,
) -> Result<Option<Value>, String> {
    if !request.is_of_own_kind() {
        return Ok((after != *before).then_some(after));
    }
    // managedFields are the server's.
    let books = object["metadata"]["managedFields"].clone();
    metadata::set(&mut after, "managedFields", books);
    let mut compared = after.clone();
    resource.drop_empty(&mut compared);
    if compared == *before {
        return Ok(None);
    }
    if resource.kind == request.resource.kind {
        return Ok(Some(after));
    }
    let back = request.converted(&after, resource, request.resource).await?;
    decoded(request.resource, back).map(|(object, _)| Some(object))
}
