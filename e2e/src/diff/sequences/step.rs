//! One request of a sequence.

use serde_json::{Value, json};

use super::respell;
use crate::case::{Body, Call};
use crate::diff::pair::with_placeholders;
use crate::diff::schema::Schema;
use crate::harness::{APPLY_PATCH, JSON_PATCH, MERGE_PATCH, STRATEGIC_PATCH};
use crate::rng::SeededRng;

/// Where a request's body comes from.
#[derive(Clone, Copy)]
enum BodySource {
    Given,
    /// The stored object, with the given body merged in.
    Stored,
    /// The stored object, changed by `respell::respelt`. The number is the seed of the RNG.
    Respelt(u64),
}

#[derive(Clone)]
pub(super) struct SequenceStep {
    call: Call,
    body: Value,
    source: BodySource,
    /// Whether to pause after the write, so that informers and controllers can see it.
    pub(super) settles: bool,
}

impl SequenceStep {
    /// Parses `VERB PATH OPTION...`.
    pub(super) fn parse(
        line: &str,
        mut body: Value,
        seed: &Value,
        rng: &mut SeededRng,
    ) -> Result<Self, String> {
        let mut words = line.split_whitespace();
        let (verb, path) = words.next().zip(words.next()).ok_or("no verb and path")?;
        let patch = |kind| Call::of("PATCH", path).with_header("Content-Type", kind);
        let (mut call, source) = match verb {
            "GET" | "POST" | "PUT" | "DELETE" => (Call::of(verb, path), BodySource::Given),
            "UPDATE" => (Call::of("PUT", path), BodySource::Stored),
            "RESPELL" => (Call::of("PUT", path), BodySource::Respelt(rng.below(u64::MAX))),
            "APPLY" => (patch(APPLY_PATCH), BodySource::Given),
            "JSON" => (patch(JSON_PATCH), BodySource::Given),
            "MERGE" => (patch(MERGE_PATCH), BodySource::Given),
            "STRATEGIC" => (patch(STRATEGIC_PATCH), BodySource::Given),
            _ => return Err(format!("unknown verb {verb}")),
        };

        let mut settles = false;
        for option in words {
            match option {
                "settle" => settles = true,
                "seed" => body = merged(seed.clone(), &body),
                "named" => {
                    let metadata = json!({"name": seed["metadata"]["name"]});
                    let head = json!({"apiVersion": seed["apiVersion"], "kind": seed["kind"], "metadata": metadata});
                    body = merged(head, &body);
                }
                "as-user" => call = call.with_header("Impersonate-User", "$ns"),
                "as-node" => {
                    call = call
                        .with_header("Impersonate-User", "system:node:$ns")
                        .with_header("Impersonate-Group", "system:nodes");
                }
                _ => return Err(format!("unknown option {option}")),
            }
        }

        if verb == "APPLY" && body["metadata"]["name"].is_null() {
            body["metadata"]["name"] =
                path.split('?').next().and_then(|path| path.rsplit('/').next()).into();
        }
        Ok(Self { call, body, source, settles })
    }

    /// Returns the same write as a dry run, or `None` for a GET.
    pub(super) fn dry_run(&self) -> Option<Self> {
        let mut step = Self { settles: false, ..self.clone() };
        match &*step.call.method {
            "GET" => return None,
            // The server ignores the query options of a DELETE that has a body.
            "DELETE" if step.body.is_object() => step.body["dryRun"] = json!(["All"]),
            _ if step.call.path.contains('?') => step.call.path += "&dryRun=All",
            _ => step.call.path += "?dryRun=All",
        }
        Some(step)
    }

    /// Builds the request for a server whose current object is `stored`. Returns `None` if the step
    /// needs the object or its schema, and that is missing.
    pub(super) fn request(&self, stored: Option<&Value>, schema: Option<&Schema>) -> Option<Call> {
        let stored = || stored.cloned().map(with_placeholders);
        let body = match self.source {
            BodySource::Given => self.body.clone(),
            BodySource::Stored => merged(stored()?, &self.body),
            BodySource::Respelt(choice) => {
                respell::respelt(stored()?, schema?, &mut SeededRng::new(choice))
            }
        };
        Some(self.call.clone().with_body(if body.is_null() {
            Body::None
        } else {
            Body::Json(body)
        }))
    }
}

/// Applies a JSON merge patch.
fn merged(base: Value, patch: &Value) -> Value {
    let Value::Object(changes) = patch else { return patch.clone() };
    let mut fields = if let Value::Object(fields) = base { fields } else { Default::default() };
    for (name, change) in changes {
        let old = fields.shift_remove(name).unwrap_or_default();
        if !change.is_null() {
            fields.insert(name.clone(), merged(old, change));
        }
    }
    fields.into()
}
