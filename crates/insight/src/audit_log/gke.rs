//! Reads GKE's audit entries from Cloud Logging. They lack the user's groups, the query string and
//! the request's duration.

use api::json::try_parse;
use serde_json::Value;

use super::envelope::Member;
use super::event::names_a_cause;
use super::{Record, RecordError, Sink, bounds, time};
use audit::Stage;

pub(super) const PAYLOAD: &str = "protoPayload";

/// An entry's fields. They are nested in JSON and YAML, while CSV has a column for each dotted
/// path.
struct LogEntry<'a>(Vec<(&'a str, Value)>);

impl LogEntry<'_> {
    /// The field at `path` as text; empty if there is no such field.
    fn text(&self, path: &[&str]) -> String {
        let get = |name: &str| self.0.iter().find(|(key, _)| *key == name).map(|it| &it.1);
        let nested = || path[1..].iter().try_fold(get(path[0])?, |value, name| value.get(name));
        match nested().or_else(|| get(&path.join("."))) {
            Some(Value::String(text)) => text.clone(),
            None | Some(Value::Null) => String::new(),
            Some(other) => other.to_string(),
        }
    }
}

pub(super) fn read(members: &[Member<'_>], sink: &mut dyn Sink) -> Result<(), RecordError> {
    bounds::check_parsed_size(members.iter().map(|(_, value)| *value))?;
    let fields = members.iter().map(|(name, it)| Ok((&*name.0, try_parse(it)?)));
    let entry = LogEntry(fields.collect::<Result<_, RecordError>>()?);

    let service = entry.text(&[PAYLOAD, "serviceName"]);
    let method = entry.text(&[PAYLOAD, "methodName"]);
    if method.is_empty() {
        return Err(RecordError::Missing("protoPayload.methodName"));
    }
    // A project's log also holds the calls to Google's other services.
    if service != "k8s.io" && !(service.is_empty() && method.starts_with("io.k8s.")) {
        sink.foreign();
        return Ok(());
    }

    let method = method.strip_prefix("io.k8s.").unwrap_or(&method);
    let verb = method.rsplit('.').next().unwrap_or_default();
    // A watch is logged twice. Skip the second entry, which marks its end.
    let is = |flag| entry.text(&["operation", flag]).eq_ignore_ascii_case("true");
    if verb == "watch" && is("last") && !is("first") {
        return Ok(());
    }

    // Map the gRPC status code to HTTP. Any status but 429 and 401 counts as a served request.
    let code = match entry.text(&[PAYLOAD, "status", "code"]).as_str() {
        "8" => 429,
        "16" => 401,
        _ => 200,
    };

    let operation = Some(entry.text(&["operation", "id"])).filter(|id| !id.is_empty());
    let record = Record {
        server: None,
        id: &operation.unwrap_or_else(|| entry.text(&["insertId"])),
        stage: Stage::ResponseComplete,
        verb,
        uri: &uri(&entry.text(&[PAYLOAD, "resourceName"]), verb, method.contains('.')),
        user: &entry.text(&[PAYLOAD, "authenticationInfo", "principalEmail"]),
        groups: None,
        agent: &entry.text(&[PAYLOAD, "requestMetadata", "callerSuppliedUserAgent"]),
        source: &entry.text(&[PAYLOAD, "requestMetadata", "callerIp"]),
        code,
        has_reason: names_a_cause(&entry.text(&[PAYLOAD, "status", "message"]))
            || !entry.text(&[PAYLOAD, "response", "reason"]).is_empty(),
        reached_authorization: code == 200
            || !entry.text(&["labels", "authorization.k8s.io/decision"]).is_empty(),
        queue_wait: None,
        received: time::micros(&entry.text(&["timestamp"]), "timestamp")?,
        stage_time: None,
    };

    sink.record(&record)
}

/// The request URI for a resource name: `core/v1/pods` becomes `/api/v1/pods`.
fn uri(name: &str, verb: &str, is_resource: bool) -> String {
    let query = if verb == "watch" { "?watch=true" } else { "" };
    match name.strip_prefix("core/") {
        _ if !is_resource => format!("/{}", name.trim_start_matches('/')),
        Some(rest) => format!("/api/{rest}{query}"),
        None => format!("/apis/{name}{query}"),
    }
}
