//! Reads the server's response to a manifest. Many people can read what `--load` prints, so it takes
//! the log's wording in place of a message that may quote too much.

use std::sync::Arc;

use api::json::Fields as _;
use api::loggable::{self, HIDDEN_MESSAGE, may_hold_password};
use api::status::Status;
use bytes::Bytes;
use http::Response;
use registry::catalog::Catalog;

use super::apply::ManifestAction;
use super::{Manifest, ManifestFault};
use crate::serving::filters::LoaderFindings;
use crate::serving::request::Warning;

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
        let (mut head, body) = self.0.into_parts();
        let findings = head.extensions.remove::<Arc<LoaderFindings>>().unwrap_or_default();
        if action == ManifestAction::Write {
            for Warning { text, loggable } in &findings.warnings {
                let loggable = loggable.as_deref().unwrap_or(HIDDEN_MESSAGE);
                let shown = if may_hold_password(text) { loggable } else { text };
                tracing::warn!("{}: {}", manifest.location, api::quote::go_quote(shown));
            }
        }
        if head.status.is_success() {
            return Ok(body);
        }

        let code = head.status.as_u16();
        let is_about_fields = matches!(code, 400 | 422 | 500);
        let message = secret_fault(manifest)
            .or_else(|| is_about_fields.then(|| decoding_fault(catalog, manifest)).flatten())
            .unwrap_or_else(|| match &findings.refusal {
                Some(status) => printable(status),
                None => printable(&Status::failure(code, None, message_in(&body))),
            });
        Err(ManifestFault::Rejected { code, message })
    }
}

fn secret_fault(manifest: &Manifest) -> Option<String> {
    let faults = kinds::secret_data::faults(&manifest.object.clone().into());
    faults.first().map(ToString::to_string)
}

/// The field that does not decode, or else the unknown fields.
fn decoding_fault(catalog: &Catalog, manifest: &Manifest) -> Option<String> {
    let served = catalog.now();
    let resource = served.resources.of_kind(manifest.api_version(), manifest.kind())?;
    let object = &manifest.object;
    let problems = match resource.decode(object.clone().into()) {
        Ok(decoded) => decoded.problems,
        Err(why) => return Some(why.without_values(resource.type_def(), object)),
    };
    let shown = Vec::from_iter(problems.iter().map(|it| loggable::shown_problem(it, object)));
    (!shown.is_empty()).then(|| shown.join(", "))
}

fn printable(status: &Status) -> String {
    if status.has_private_message() { status.loggable_summary() } else { status.message.clone() }
}

/// The message of a response that is no refusal by a handler, such as a timeout.
fn message_in(body: &[u8]) -> String {
    match api::json::parse(body).filter(|status| status.has("message")) {
        Some(status) => status.text("message").to_owned(),
        None => String::from_utf8_lossy(body).into_owned(),
    }
}
