//! Reads the server's response to a manifest. Many people can read what `--load` prints, so it takes
//! the log's wording in place of a message that may quote too much.

use std::sync::Arc;

use api::loggable::{self, HIDDEN_MESSAGE, may_hold_password};
use api::quote::go_quote;
use bytes::Bytes;
use http::Response;
use registry::catalog::Catalog;

use super::apply::ManifestAction;
use super::{Manifest, ManifestFault};
use crate::serving::request::RequestContext;
use crate::serving::response::RequestFailure;

/// The server's response to the request for a manifest.
pub(super) struct LoadResponse(pub(super) Response<Bytes>);

impl LoadResponse {
    /// Logs the warnings of a write, and returns the body unless the request was rejected.
    pub(super) fn into_body(
        self,
        catalog: &Catalog,
        manifest: &Manifest,
        action: ManifestAction,
    ) -> Result<Bytes, ManifestFault> {
        let (head, body) = self.0.into_parts();
        if action == ManifestAction::Write
            && let Some(record) = head.extensions.get::<Arc<RequestContext>>()
        {
            for warning in record.whole_warnings() {
                let loggable = warning.loggable.as_deref().unwrap_or(HIDDEN_MESSAGE);
                let shown = if may_hold_password(&warning.text) { loggable } else { &warning.text };
                tracing::warn!("{}: {}", manifest.location, go_quote(shown));
            }
        }
        if head.status.is_success() {
            return Ok(body);
        }

        let code = head.status.as_u16();
        let secret_faults = kinds::secret_data::faults(&manifest.object.clone().into());
        let failure = head.extensions.get::<Option<Arc<RequestFailure>>>().cloned().flatten();
        let message = match failure.as_deref() {
            _ if let Some(fault) = secret_faults.first() => fault.to_string(),
            Some(
                RequestFailure::Status(status)
                | RequestFailure::Forbidden(status)
                | RequestFailure::Again { status, .. },
            ) => {
                let may_not_decode = matches!(code, 400 | 422 | 500);
                match may_not_decode.then(|| decoding_fault(catalog, manifest, code)).flatten() {
                    Some(fault) => fault,
                    None if status.has_private_message() => status.loggable_summary(),
                    None => status.message.clone(),
                }
            }
            // A timeout or an overload, whose message has nothing of the object.
            _ => head.status.to_string(),
        };
        Err(ManifestFault::Rejected { code, message })
    }
}

/// The field that does not decode, or else the unknown fields.
fn decoding_fault(catalog: &Catalog, manifest: &Manifest, code: u16) -> Option<String> {
    let served = catalog.now();
    let resource = served.resources.of_kind(manifest.api_version(), manifest.kind())?;
    let object = &manifest.object;
    // An apply also fails for a wrong type in a custom resource, which decoding does not notice.
    if code == 500
        && let Some(mismatch) = loggable::shown_mismatch(resource.type_def(), object)
    {
        return Some(mismatch);
    }
    let problems = match resource.decode(object.clone().into()) {
        Ok(decoded) => decoded.problems,
        Err(why) => return Some(why.without_values(resource.type_def(), object)),
    };
    let shown = Vec::from_iter(problems.iter().map(|it| loggable::shown_problem(it, object)));
    (!shown.is_empty()).then(|| shown.join(", "))
}
