//! Rebuilds an event that a log store has split into columns, such as `RequestUri` and `User` in
//! Azure's `AKSAudit` table, or `kubernetes.audit.user.username` in Elasticsearch.

use api::json::try_parse;
use serde_json::{Map, Value};

use super::envelope::Member;
use super::{RecordError, bounds};

/// The fields of an event that are read.
const FIELDS: [&str; 14] = [
    "auditID",
    "stage",
    URI,
    "verb",
    "user",
    "impersonatedUser",
    "sourceIPs",
    "userAgent",
    "responseStatus",
    "requestReceivedTimestamp",
    "stageTimestamp",
    "annotations",
    "RequestReceivedTime",
    "StageReceivedTime",
];
const URI: &str = "requestURI";
const OBJECTS: [&str; 4] = ["user", "impersonatedUser", "responseStatus", "annotations"];
/// The ways to write an empty cell. Azure's `az` writes `None`, and Kibana writes `-`, or `'-` if
/// it escapes spreadsheet formulas.
const EMPTY: [&str; 5] = ["", "None", "null", "-", "'-"];

/// If `name` is the `requestURI` column, returns its prefix, such as `kubernetes.audit.`. All
/// columns of the event share that prefix.
pub(super) fn prefix(name: &str) -> Option<&str> {
    let (prefix, field) = name.split_at_checked(name.len().checked_sub(URI.len())?)?;
    (field.eq_ignore_ascii_case(URI) && (prefix.is_empty() || prefix.ends_with('.')))
        .then_some(prefix)
}

/// Builds the event's JSON from the columns whose names start with `prefix`.
pub(super) fn event(members: &[Member<'_>], prefix: &str) -> Result<String, RecordError> {
    let mut event = Map::new();
    let cells = members
        .iter()
        .filter_map(|(name, cell)| Some((name.0.strip_prefix(prefix).and_then(field)?, *cell)));
    bounds::check_parsed_size(cells.clone().map(|(_, cell)| cell))?;

    for ((field, rest), cell) in cells {
        let Some(value) = value(cell, rest.is_empty() && OBJECTS.contains(&field))? else {
            continue;
        };
        if field == "sourceIPs" {
            append(&mut event, field, value);
        } else if rest.is_empty() {
            event.insert(field.to_owned(), unwrap_list(value));
        } else if OBJECTS.contains(&field)
            && let Value::Object(object) = event.entry(field).or_insert_with(|| Map::new().into())
        {
            if rest.starts_with("groups") {
                append(object, "groups", value);
            } else {
                object.insert(rest.to_owned(), unwrap_list(value));
            }
        }
    }

    // Reject an export that lacks the status or the groups. Without the status, the 429s would be
    // lost. Without the groups, requests would match the wrong FlowSchemas.
    let event = Value::Object(event);
    let is_flat = members.iter().any(|(name, _)| name.0.ends_with("user.username"));
    if event["responseStatus"].is_null() && event["stage"] != "RequestReceived" {
        return Err(RecordError::Missing("responseStatus"));
    }
    if is_flat && !members.iter().any(|(name, _)| name.0.contains("user.groups")) {
        return Err(RecordError::Missing("user.groups"));
    }

    Ok(event.to_string())
}

/// The event's field that a column belongs to, and the path within it.
fn field(column: &str) -> Option<(&'static str, &str)> {
    // The Azure portal appends ` [UTC]` to times, and Splunk `{}` to lists.
    let column = column.split([' ', '{']).next()?;
    let (first, rest) = column.split_once('.').unwrap_or((column, ""));
    let field = match FIELDS.into_iter().find(|field| field.eq_ignore_ascii_case(first))? {
        "RequestReceivedTime" => "requestReceivedTimestamp",
        "StageReceivedTime" => "stageTimestamp",
        field => field,
    };
    Some((field, rest))
}

fn value(cell: &str, is_object: bool) -> Result<Option<Value>, RecordError> {
    Ok(match try_parse(cell)? {
        Value::Null => None,
        Value::String(text) if EMPTY.contains(&text.trim()) => None,
        Value::String(text) if is_object => Some(try_parse(&text)?),
        Value::String(text) => Some(text.trim().into()),
        other => Some(other),
    })
}

/// Unwraps the first element of a list, because Elasticsearch's `fields` wraps every value in one.
fn unwrap_list(value: Value) -> Value {
    match value {
        Value::Array(list) => list.into_iter().next().unwrap_or_default(),
        other => other,
    }
}

/// Appends a cell's elements to the list `name`. Exports write a list as JSON, as text joined by
/// newlines or commas, or as one column for each element.
fn append(object: &mut Map<String, Value>, name: &str, value: Value) {
    let elements = match value {
        Value::Array(list) => list,
        Value::String(text) => match try_parse(&text) {
            Ok(Value::Array(list)) => list,
            _ => text.lines().flat_map(|line| line.split(", ")).map(Value::from).collect(),
        },
        other => vec![other],
    };
    if let Value::Array(list) = object.entry(name).or_insert(Value::Array(Vec::new())) {
        list.extend(elements);
    }
}
