//! Reads the server's response to a manifest. Many people can read what `--load` prints, so it takes
//! the log's wording in place of a message that may quote too much.

use std::sync::Arc;

use api::loggable::{self, HIDDEN_MESSAGE, may_hold_password};
use api::quote::go_quote;
use bytes::Bytes;

use super::apply::ManifestAction;
use super::{Manifest, ManifestFault};
use crate::serving::request::RequestContext;
use crate::serving::response::RequestFailure::{self, Again, Forbidden, Status};
use crate::serving::server::Server;

/// The server's response to the request for a manifest.
pub(super) struct LoadResponse {
    pub(super) server: Arc<Server>,
    pub(super) head: http::response::Parts,
    pub(super) body: Bytes,
}

impl LoadResponse {
    /// Logs the warnings of a write, and returns the body unless the request was rejected.
    pub(super) fn into_body(
        self,
        manifest: &Manifest,
        action: ManifestAction,
    ) -> Result<Bytes, ManifestFault> {
        let record = self.head.extensions.get::<Arc<RequestContext>>();
        let record = record.filter(|_| action == ManifestAction::Write);
        for warning in record.into_iter().flat_map(|record| record.whole_warnings()) {
            let loggable = warning.loggable.as_deref().unwrap_or(HIDDEN_MESSAGE);
            let shown = if may_hold_password(&warning.text) { loggable } else { &warning.text };
            tracing::warn!("{}: {}", manifest.location, go_quote(shown));
        }
        if self.head.status.is_success() {
            return Ok(self.body);
        }

        let code = self.head.status.as_u16();
        let secret_faults = kinds::secret_data::faults(&manifest.object.clone().into());
        let failure = self.head.extensions.get::<Option<Arc<RequestFailure>>>().cloned().flatten();
        let message = match failure.as_deref() {
            _ if let Some(fault) = secret_faults.first() => fault.to_string(),
            _ if let Some(fault) = self.decoding_fault(manifest) => fault,
            Some(Status(status) | Forbidden(status) | Again { status, .. }) => status.printable(),
            // A timeout or an overload, whose message has nothing of the object.
            _ => self.head.status.to_string(),
        };
        Err(ManifestFault::Rejected { code, message })
    }

    /// The field that does not decode, or else the unknown fields. The log's own cause names none in
    /// a Secret or in a large object.
    fn decoding_fault(&self, manifest: &Manifest) -> Option<String> {
        let code = Some(self.head.status.as_u16()).filter(|it| matches!(it, 400 | 422 | 500))?;
        let served = self.server.registry.catalog.now();
        let resource = served.resources.of_kind(manifest.api_version(), manifest.kind())?;
        let object = &manifest.object;
        // An apply also fails for a wrong type in a custom resource. Decoding does not notice that,
        // and takes what lies below the field for unknown.
        if let (500, Some(mismatch)) = (code, loggable::shown_mismatch(resource.type_def(), object))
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
}
