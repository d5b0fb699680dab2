//! Managed fields compare objects in the version of each manager. That is pure code, and cannot wait
//! for a conversion webhook: it notes what it lacks, and is run again when that was fetched.

use api::status::Status;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::WriteContext;

/// How many conversions one write may ask for at a time; each other version takes a few.
const ROUNDS_MAX: usize = 64;

/// What the webhook said during one write.
#[derive(Debug, Default)]
pub struct Conversions(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    known: Vec<(Question, Value)>,
    /// The first that was not known; what was asked after it was made of a wrong answer.
    missed: Option<Question>,
}

#[derive(Debug, PartialEq)]
struct Question {
    object: Value,
    api_version: String,
}

impl Conversions {
    /// The object in another version if that is known, and else as it is.
    pub(super) fn get(&self, object: &Value, kind: &str, from: &str, to: &str) -> Value {
        let mut asked = object.as_object().cloned().unwrap_or_default();
        asked.extend([("apiVersion".to_owned(), json!(from)), ("kind".to_owned(), json!(kind))]);
        let question = Question { object: asked.into(), api_version: to.to_owned() };
        let mut state = self.0.lock();
        if let Some((_, answer)) = state.known.iter().find(|(known, _)| *known == question) {
            return answer.clone();
        }
        state.missed.get_or_insert(question);
        object.clone()
    }
}

impl WriteContext<'_> {
    /// What `keep_books` gives when it lacks no conversion.
    pub(super) async fn converting<T>(&self, track_fields: impl Fn() -> T) -> Result<T, Status> {
        let Conversions(state) = &self.options.conversions;
        *state.lock() = State::default();
        for _ in 0..ROUNDS_MAX {
            let kept = track_fields();
            let Some(question) = state.lock().missed.take() else { return Ok(kept) };
            let answer = Box::pin(self.ask(&question)).await?;
            state.lock().known.push((question, answer));
        }
        Err(Status::internal_error("the managers of the object use too many versions"))
    }

    async fn ask(&self, Question { object, api_version }: &Question) -> Result<Value, Status> {
        let served = self.registry.served();
        let wanted = served.resources.of_kind(api_version, &self.resource.kind.kind);
        let Some(reviewed) = wanted.and_then(|wanted| wanted.reviewed.as_ref()) else {
            return Ok(object.clone());
        };
        let converted = reviewed.only_converted(&*self.registry.catalog, object.clone()).await;
        converted.map_err(|error| Status::other(error.to_string()))
    }
}
