//! Requests for the objects of a CRD that is not established because of its `caBundle`.

use api::status::Status;

use crate::resources::Resource;

/// Fails if the CRD waits for a valid `caBundle`, unless the bundle is blank and so counts as none.
///
/// # Errors
///
/// kube-apiserver's 500.
pub fn check_servable(resource: &Resource) -> Result<(), Status> {
    if resource.awaits_ca_bundle
        && resource.reviewed.as_ref().is_some_and(|webhook| !webhook.is_callable())
    {
        return Err(Status::internal_error("error resolving resource"));
    }
    Ok(())
}
