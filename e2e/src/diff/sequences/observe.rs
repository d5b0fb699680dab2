//! What is compared after a step, without the values that differ between any two servers.

use std::io::{BufRead as _, BufReader};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use crate::case::Call;
use crate::diff::compare::Outcome;
use crate::http::Timeouts;
use crate::normalise::is_age;
use crate::target::Target;

const EVENT_SECONDS: u64 = 2;

/// The place where a difference was seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    Response,
    Stored,
    Table,
    Events,
}

pub(super) fn table_request(object: &str) -> Call {
    Call::get(format!("{object}?includeObject=None"))
        .with_header("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io")
}

/// Keeps only a Table's rows, without ages.
pub(super) fn rows(mut table: Outcome) -> Outcome {
    if let Some(Value::Array(cells)) = table.body.pointer_mut("/rows/0/cells") {
        let ages = cells.iter_mut().filter(|cell| cell.as_str().is_some_and(is_age));
        for cell in ages {
            *cell = "<age>".into();
        }
        table.body = json!({"rows": table.body["rows"]});
    }
    table
}

/// Adds the claims of an issued token to the response. Their times are made relative to `iat`.
pub(super) fn with_claims(mut response: Outcome) -> Outcome {
    let payload =
        response.body["status"]["token"].as_str().and_then(|token| token.split('.').nth(1));
    let payload = payload.and_then(|text| URL_SAFE_NO_PAD.decode(text).ok());
    if let Some(mut claims) = payload.and_then(|json| serde_json::from_slice::<Value>(&json).ok()) {
        let issued = claims["iat"].as_i64().unwrap_or_default();
        for pointer in ["/exp", "/iat", "/nbf", "/kubernetes.io/warnafter"] {
            if let Some(time) = claims.pointer_mut(pointer) {
                *time = time.as_i64().map(|time| time - issued).into();
            }
        }
        response.body["claims"] = claims;
    }
    response
}

/// Returns the watch events from `before` to `after`, as a JSON object keyed by position. Returns
/// `None` if the watch fails, for example because its resourceVersion is too old.
pub(super) fn events(
    target: &Target,
    watch: &Call,
    before: &Outcome,
    after: &Outcome,
) -> Option<Outcome> {
    let version = |object: &Value| object["metadata"]["resourceVersion"].clone();
    let mut events = serde_json::Map::new();

    if version(&before.body) != version(&after.body) {
        let (head, body) = target.open(watch, Timeouts::of_seconds(EVENT_SECONDS)).ok()?;
        for line in BufReader::new(body).lines().map_while(Result::ok) {
            let event: Value = serde_json::from_str(&line).ok()?;
            if head.status != 200 || event["type"] == "ERROR" {
                return None;
            }
            let is_last =
                event["type"] == "DELETED" || version(&event["object"]) == version(&after.body);
            events.insert(events.len().to_string(), event);
            if is_last {
                break;
            }
        }
    }
    Some(Outcome { code: 200, body: events.into(), warnings: Vec::new() })
}
