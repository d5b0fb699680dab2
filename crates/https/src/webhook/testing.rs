//! A webhook for tests.

#![allow(clippy::unwrap_used, missing_docs, reason = "only tests enable this module")]

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::Services;
use crate::testing::{Mock, response};

/// A cluster without services.
pub struct NoServices;

impl Services for NoServices {
    fn addresses(&self, _: &str, name: &str, _: u16) -> Result<Vec<String>, String> {
        Err(format!("service {name:?} not found"))
    }
}

/// A webhook that serves until it is dropped.
pub struct Answering(pub Mock);

impl Answering {
    /// Starts a webhook that responds to each JSON body with the result of `answer`.
    pub async fn start(answer: impl Fn(Value) -> Value + Send + Sync + 'static) -> Self {
        let review = move |body: &str| answer(serde_json::from_str(body).unwrap_or_default());
        Self(Mock::start(move |seen| response("200 OK", &review(&seen.body).to_string())).await)
    }

    /// The `clientConfig` for this webhook.
    pub fn client_config(&self) -> Value {
        json!({ "url": self.0.url("/convert"), "caBundle": STANDARD.encode(&self.0.certificate) })
    }
}
