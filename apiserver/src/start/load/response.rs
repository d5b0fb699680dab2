//! Reads the server's response to a manifest. Many people can read what `--load` prints, so it takes
//! the log's wording in place of a message that may quote too much.

use std::sync::Arc;

use api::loggable::{HIDDEN_MESSAGE, may_hold_password, shown_mismatch, shown_problem};
use api::quote::go_quote;
use bytes::Bytes;

use super::apply::ManifestAction;
use super::{Manifest, ManifestFault};
use crate::serving::request::RequestContext;
use crate::serving::response::RequestFailure::{Again, Forbidden, Status};
use crate::serving::response::failure_of;
use crate::serving::server::Server;

/// The server's response to the request for a manifest.
pub(super) struct LoadResponse {
    pub(super) server: Arc<Server>,
    pub(super) record: Arc<RequestContext>,
    pub(super) response: http::Response<Bytes>,
}

impl LoadResponse {
    /// Logs the warnings of a write, and returns the body unless the request was rejected.
    pub(super) fn into_body(
        self,
        manifest: &Manifest,
        action: ManifestAction,
    ) -> Result<Bytes, ManifestFault> {
        let is_write = action == ManifestAction::Write;
        for warning in self.record.whole_warnings().iter().filter(|_| is_write) {
            let loggable = warning.loggable.as_deref().unwrap_or(HIDDEN_MESSAGE);
            let shown = if may_hold_password(&warning.text) { loggable } else { &warning.text };
            tracing::warn!("{}: {}", manifest.location, go_quote(shown));
        }
        if self.response.status().is_success() {
            return Ok(self.response.into_body());
        }

        let code = self.response.status().as_u16();
        let secret_faults = kinds::secret_data::faults(&manifest.object.clone().into());
        let may_not_decode = matches!(code, 400 | 422 | 500);
        let message = match failure_of(&self.response) {
            _ if let Some(fault) = secret_faults.first() => fault.to_string(),
            _ if may_not_decode && let Some(fault) = self.decoding_fault(manifest) => fault,
            Some(Status(status) | Forbidden(status) | Again { status, .. }) => status.printable(),
            // A timeout or an overload, whose message has nothing of the object.
            _ => self.response.status().to_string(),
        };
        Err(ManifestFault::Rejected { code, message })
    }

    /// The field that does not decode, or else the unknown fields. The log's own cause names none in
    /// a Secret or in a large object.
    fn decoding_fault(&self, manifest: &Manifest) -> Option<String> {
        let served = self.server.registry.catalog.now();
        let resource = served.resources.of_kind(manifest.api_version(), manifest.kind())?;
        let (type_def, object) = (resource.type_def(), &manifest.object);
        // An apply also fails for a wrong type in a custom resource. Decoding does not notice that,
        // and takes what lies below the field for unknown.
        let is_failed_apply = self.response.status().is_server_error();
        if is_failed_apply && let Some(mismatch) = shown_mismatch(type_def, object) {
            return Some(mismatch);
        }
        let problems = match resource.decode(object.clone().into()) {
            Ok(decoded) => decoded.problems,
            Err(why) => return Some(why.without_values(type_def, object)),
        };
        let shown = Vec::from_iter(problems.iter().map(|it| shown_problem(it, object)));
        (!shown.is_empty()).then(|| shown.join(", "))
    }
}
