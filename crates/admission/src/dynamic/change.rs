//! Decodes a mutated object and converts it back to the request's version.

use api::decode::Tree;
use serde_json::Value;

use super::request::Request;
use registry::objects::metadata;
use registry::resources::Resource;

/// Decodes a mutated document and returns it with its strict decoding errors. If a subresource has
/// its own kind, such as Scale, the document is returned unchanged.
pub(super) fn read(
    request: &Request<'_>,
    resource: &Resource,
    document: Value,
) -> Result<(Value, Vec<String>), String> {
    match request.has_resource_kind() {
        true => decoded(resource, document),
        false => Ok((document, Vec::new())),
    }
}

/// Decodes a webhook's patched document like [`read`], and also returns whether it differs from
/// `before`. kube-apiserver compares them before it applies defaults or prunes a custom resource.
pub(super) fn read_and_compare(
    request: &Request<'_>,
    resource: &Resource,
    before: &Value,
    document: Value,
) -> Result<(Value, bool), String> {
    let differs = document != *before;
    if !differs || !request.has_resource_kind() || !resource.is_typed() {
        return read(request, resource, document).map(|(object, _)| (object, differs));
    }

    let decoded = resource.decode(Tree::from(document)).map_err(|error| error.to_string())?;
    let mut object = decoded.value;
    resource.set_type_meta(&mut object);
    let differs = *resource.without_empty_fields(&object) != *before;
    resource.apply_defaults(&mut object);
    Ok((object, differs))
}

/// Decodes and defaults a document; also returns its strict decoding errors.
fn decoded(resource: &Resource, document: Value) -> Result<(Value, Vec<String>), String> {
    let decoded = resource.decode(Tree::from(document)).map_err(|error| error.to_string())?;
    let mut object = decoded.value;
    if resource.is_typed() {
        resource.apply_defaults(&mut object);
        resource.set_type_meta(&mut object);
    } else {
        // Unlike a `null` in a request, one that a mutation adds is kept, and fails validation.
        resource.strategy.fill_defaults(&mut object);
    }
    Ok((object, decoded.problems))
}

/// The mutated object in the request's version; `None` if nothing changed. `before` and `after` are
/// in the version of `resource`.
pub(super) async fn to_request_version(
    request: &Request<'_>,
    resource: &Resource,
    object: &Value,
    before: &Value,
    mut after: Value,
) -> Result<Option<Value>, String> {
    let managed_fields = &object["metadata"]["managedFields"];
    if after["metadata"]["managedFields"] != *managed_fields
        && let Some(why) = ::patch::managed::decoding_error(&after)
    {
        metadata::set(&mut after, "managedFields", managed_fields.clone());
        let invalid = ".metadata.managedFields was in an invalid state after admission";
        let warning = format!(
            "{invalid}; this could be caused by an outdated mutating admission controller; please \
             fix your requests: {why}"
        );
        request.warn(&warning, invalid);
    }

    if !request.has_resource_kind() {
        return Ok((after != *before).then_some(after));
    }

    if *resource.without_empty_fields(&after) == *before {
        return Ok(None);
    }

    if resource.kind == request.resource.kind {
        return Ok(Some(after));
    }
    let back = request.converted(&after, resource, request.resource).await?;
    decoded(request.resource, back.into_owned()).map(|(object, _)| Some(object))
}
