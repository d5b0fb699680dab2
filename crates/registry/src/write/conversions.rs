//! Webhook conversions for managedFields, which compare objects in each manager's version. That
//! code is synchronous, so it records a missing conversion and is rerun once that is fetched.

use api::status::Status;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::WriteContext;

/// The maximum number of webhook calls for one managedFields update. A few calls are needed for
/// each other API version that a field manager has used.
const ROUNDS_MAX: usize = 64;

/// The conversion webhook's responses during one write.
#[derive(Debug, Default)]
pub struct Conversions(Mutex<ConversionCache>);

#[derive(Debug, Default)]
struct ConversionCache {
    known: Vec<(ConversionRequest, Value)>,
    /// The first cache miss. Later misses are ignored, because they are based on an unconverted
    /// object.
    missed: Option<ConversionRequest>,
}

#[derive(Debug, PartialEq)]
struct ConversionRequest {
    object: Value,
    api_version: String,
}

impl Conversions {
    /// The cached conversion. On a miss, records it and returns the object unchanged.
    pub(super) fn get(&self, object: &Value, kind: &str, from: &str, to: &str) -> Value {
        let mut source = object.as_object().cloned().unwrap_or_default();
        source.extend([("apiVersion".to_owned(), json!(from)), ("kind".to_owned(), json!(kind))]);
        let request = ConversionRequest { object: source.into(), api_version: to.to_owned() };
        let mut state = self.0.lock();
        if let Some((_, response)) = state.known.iter().find(|(known, _)| *known == request) {
            return response.clone();
        }
        state.missed.get_or_insert(request);
        object.clone()
    }
}

impl WriteContext<'_> {
    /// Runs `track_fields`. If it needed a conversion that is not cached, this calls the webhook
    /// and runs it again, until it has all that it needs.
    pub(super) async fn with_conversions<T>(
        &self,
        track_fields: impl Fn() -> T,
    ) -> Result<T, Status> {
        let Conversions(state) = &self.options.conversions;
        *state.lock() = ConversionCache::default();
        for _ in 0..ROUNDS_MAX {
            let tracked = track_fields();
            let Some(request) = state.lock().missed.take() else { return Ok(tracked) };
            let response = Box::pin(self.call_webhook(&request)).await?;
            state.lock().known.push((request, response));
        }
        Err(Status::internal_error("the managers of the object use too many versions"))
    }

    async fn call_webhook(
        &self,
        ConversionRequest { object, api_version }: &ConversionRequest,
    ) -> Result<Value, Status> {
        let Some(webhook) = &self.resource.reviewed else {
            return Ok(object.clone());
        };
        let converted =
            webhook.to_version(&*self.registry.catalog, object.clone(), api_version).await;
        converted.map_err(|error| Status::other(error.to_string()))
    }
}
