//! Calls the conversion webhook for the managedFields code, which compares objects in each field
//! manager's API version. That code is synchronous and cannot call a webhook itself. It reads from
//! a cache instead, and after a cache miss it is run again with the webhook's result.

use api::status::Status;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::WriteContext;

/// The maximum number of webhook calls for one managedFields update. A few calls are needed for
/// each other API version that a field manager has used.
const MAX_WEBHOOK_CALLS: usize = 64;

/// The conversion webhook's responses during one write.
#[derive(Debug, Default)]
pub struct Conversions(Mutex<ConversionCache>);

#[derive(Debug, Default)]
struct ConversionCache {
    known: Vec<(ConversionRequest, Value)>,
    /// The first conversion that was not in the cache. Later misses in the same run are ignored,
    /// because the run continued with an unconverted object.
    missed: Option<ConversionRequest>,
}

#[derive(Debug, PartialEq)]
struct ConversionRequest {
    object: Value,
    api_version: String,
}

impl Conversions {
    /// Returns the converted object from the cache. On a cache miss, records the missing conversion
    /// and returns the object unchanged.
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
        for _ in 0..MAX_WEBHOOK_CALLS {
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
        Ok(converted?)
    }
}
