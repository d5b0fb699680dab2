//! Finds the audit events in a record, inside any envelope that a log store has wrapped them in.
//!
//! The search descends into each object, list and string that contains one of `EVENT_MARKERS`, so
//! it does not depend on a vendor's field names. It reads only the first member of an object that
//! yields events, because stores repeat an event in several fields, both as text and as columns.

use api::json::{Splitter, is_valid};
use serde::Deserialize;

use super::bounds::{self, TREE_BYTES_MAX};
use super::event::Event;
use super::{Position, RecordError, Sink, Text, columns, gke, server};

/// The maximum nesting of envelopes. It limits the work, because each level parses its text again.
const DEPTH_MAX: usize = 12;
/// Substrings that reveal an event, however many times it was quoted. `audit.k8s.io` comes early in
/// an event, so it also reveals a truncated one.
const EVENT_MARKERS: [&str; 5] =
    ["requestURI", "RequestUri", "requesturi", "protoPayload", "audit.k8s.io"];
/// The fields in which log stores keep the original log line.
pub(super) const LOG_LINE_FIELDS: [&str; 8] =
    ["@message", "message", "_raw", "log", "log_s", "line", "event.original", "_source"];
/// The fields in which log stores keep a list of records.
pub(super) const RECORD_LIST_FIELDS: [&str; 7] =
    ["items", "events", "logEvents", "records", "entries", "results", "hits"];
const NO_EVENT: RecordError = RecordError::Missing("requestURI");

pub(super) type Member<'a> = (Text<'a>, &'a str);
type SearchResult = Result<(), RecordError>;

#[derive(Deserialize)]
#[serde(untagged)]
enum Column {
    Name(String),
    Described { name: String },
}

/// Reads the events in a line of text. Other text may surround the JSON.
pub(super) fn read_line(line: &[u8], position: Position, sink: &mut dyn Sink) {
    let text = std::str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Into::into);
    let search = EventSearch { position, depth: 0, server: None };
    search.report(search.line(&text, sink), &text, sink);
}

/// Reads the events in a JSON value.
pub(super) fn read(json: &str, server: Option<&str>, position: Position, sink: &mut dyn Sink) {
    let search = EventSearch { position, depth: 0, server };
    search.report(search.value(json, sink), json, sink);
}

/// Tells the sink if a query result from Elasticsearch or Log Analytics says that it is incomplete.
pub(super) fn report_partial<'j>(
    get: impl Fn(&str) -> Option<&'j str>,
    position: Position,
    sink: &mut dyn Sink,
) {
    let member = |name| {
        get(name)
            .filter(|json| json.len() <= TREE_BYTES_MAX)
            .and_then(|json| api::json::parse(json.as_bytes()))
            .unwrap_or_default()
    };
    if member("timed_out") == true
        || member("_shards")["failed"].as_u64() > Some(0)
        || member("error")["code"] == "PartialError"
    {
        sink.unreadable(position, RecordError::Cut, b"");
    }
}

pub(super) fn has_event_marker(text: &str) -> bool {
    EVENT_MARKERS.iter().any(|mark| text.contains(mark))
}

/// The offset of the first non-empty JSON object in the text.
fn object_start(text: &str) -> Option<usize> {
    let mut braces = text.match_indices('{').map(|(at, _)| at);
    braces.find(|at| text[at + 1..].trim_start().starts_with('"'))
}

#[derive(Clone, Copy)]
struct EventSearch<'s> {
    position: Position,
    depth: usize,
    server: Option<&'s str>,
}

impl EventSearch<'_> {
    fn report(self, found: SearchResult, text: &str, sink: &mut dyn Sink) {
        if let Err(error) = found {
            sink.unreadable(self.position, error, text.as_bytes());
        }
    }

    fn line(self, text: &str, sink: &mut dyn Sink) -> SearchResult {
        if text.starts_with(['"', '[']) && is_valid(text) {
            return self.value(text, sink);
        }
        let (lead, mut rest) = text.split_at(object_start(text).ok_or(RecordError::NotJson)?);
        let search =
            EventSearch { server: server::name_from_line_prefix(lead).or(self.server), ..self };
        if let Ok(event) = serde_json::from_str::<Event<'_>>(rest) {
            return event.send(search.server, sink);
        }

        loop {
            let json = Splitter::new(rest).value()?;
            let found = search.value(json, sink);
            rest = &rest[json.len()..];
            match object_start(rest).filter(|_| !sink.is_full()) {
                Some(next) => rest = &rest[next..],
                None => return found,
            }
            self.report(found, json, sink);
        }
    }

    fn value(self, json: &str, sink: &mut dyn Sink) -> SearchResult {
        let inner = Self { depth: self.depth + 1, ..self };
        match json.as_bytes().first().filter(|_| self.depth < DEPTH_MAX) {
            Some(b'"') => inner.line(serde_json::from_str::<Text<'_>>(json)?.0.trim(), sink),
            Some(b'[') => inner.list(json, sink),
            Some(b'{') => match serde_json::from_str::<Event<'_>>(json) {
                Ok(event) => event.send(self.server, sink),
                Err(_) => inner.object(&members(json)?, sink),
            },
            _ => Err(NO_EVENT),
        }
    }

    fn list(self, json: &str, sink: &mut dyn Sink) -> SearchResult {
        let elements = elements(json)?;
        let Some(first) = elements.first() else { return Ok(()) };
        if first.starts_with('{')
            && let Some(row) =
                elements.iter().copied().map(insights_cell).collect::<Option<Vec<_>>>()
        {
            return self.object(&row, sink);
        }

        // A row of scalars, such as Loki's `[time, line]`.
        if !first.starts_with(['{', '[']) && !has_event_marker(first) {
            if !has_event_marker(json) {
                return Err(NO_EVENT);
            }
            let mut marked = elements.iter().filter(|element| has_event_marker(element));
            return marked.try_for_each(|element| self.value(element, sink));
        }

        for element in elements {
            self.report(self.value(element, sink), element, sink);
        }
        Ok(())
    }

    fn object(self, members: &[Member<'_>], sink: &mut dyn Sink) -> SearchResult {
        let get = |name: &str| member(members, name);
        report_partial(get, self.position, sink);

        if members.iter().any(|(name, _)| name.0.starts_with(gke::PAYLOAD)) {
            return gke::read(members, sink);
        }

        let server = server::name_from_members(members);
        let search = EventSearch { server: server.as_deref().or(self.server), ..self };
        if let Some(prefix) = members.iter().find_map(|(name, _)| columns::prefix(&name.0)) {
            // Search only the original log line. Other columns hold text that a client chose, which
            // could look like an event.
            return search.first(LOG_LINE_FIELDS.into_iter().filter_map(get), sink).or_else(|_| {
                let event = columns::event(members, prefix)?;
                serde_json::from_str::<Event<'_>>(&event)?.send(search.server, sink)
            });
        }

        let columns = get("columns").or(get("fields")).filter(|it| it.len() <= TREE_BYTES_MAX);
        if let Some(Ok(columns)) = columns.map(serde_json::from_str)
            && let Some(rows) = get("rows").or(get("values"))
        {
            return search.table(columns, rows, sink);
        }

        // An empty last page of results, or Splunk's closing record, has no events and is not an
        // error.
        let is_end = RECORD_LIST_FIELDS.into_iter().any(|list| get(list) == Some("[]"))
            || (get("lastrow").is_some() && get("result").is_none());
        // Search the label fields last, because they may repeat a part of the event or name its
        // fields.
        let (labels, others): (Vec<_>, Vec<_>) =
            members.iter().partition(|(name, _)| server::LABELS.contains(&&*name.0));
        let values = others.into_iter().chain(labels).map(|(_, value)| *value);
        search.first(values, sink).or_else(|error| if is_end { Ok(()) } else { Err(error) })
    }

    /// Reads the events of the first value that has any, and ignores the remaining values.
    fn first<'v>(self, values: impl Iterator<Item = &'v str>, sink: &mut dyn Sink) -> SearchResult {
        let mut failure = None;
        // Require a `{`, because a list of column names contains `requestURI` but no event.
        let may_have_event = |value: &&str| value.contains('{') && has_event_marker(value);
        for value in values.filter(may_have_event) {
            match self.value(value, sink) {
                Ok(()) => return Ok(()),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Err(failure.unwrap_or(NO_EVENT))
    }

    fn table(self, columns: Vec<Column>, rows: &str, sink: &mut dyn Sink) -> SearchResult {
        let name = |(Column::Name(name) | Column::Described { name })| name;
        let names: Vec<String> = columns.into_iter().map(name).collect();
        for row in elements(rows)? {
            let cells = elements(row)?;
            let members: Vec<_> = names.iter().map(|name| Text(name.into())).zip(cells).collect();
            let inner = Self { depth: self.depth + 1, ..self };
            let found =
                if self.depth < DEPTH_MAX { inner.object(&members, sink) } else { Err(NO_EVENT) };
            self.report(found, row, sink);
        }
        Ok(())
    }
}

/// The members of a JSON object in order, with their values unparsed.
pub(super) fn members(json: &str) -> serde_json::Result<Vec<Member<'_>>> {
    let mut members = Vec::new();
    Splitter::new(json).object(|splitter, name| {
        members.push((Text(name), splitter.value()?));
        bounds::check_count(members.len())
    })?;
    Ok(members)
}

/// The elements of a JSON list, unparsed.
fn elements(json: &str) -> serde_json::Result<Vec<&str>> {
    let mut elements = Vec::new();
    Splitter::new(json).array(|splitter| {
        elements.push(splitter.value()?);
        bounds::check_count(elements.len())
    })?;
    Ok(elements)
}

/// The value of the first member with that name.
fn member<'a>(members: &[Member<'a>], name: &str) -> Option<&'a str> {
    members.iter().find(|(key, _)| key.0 == name).map(|(_, value)| *value)
}

/// The `field` and the `value` of a cell in a result of CloudWatch Logs Insights.
fn insights_cell(json: &str) -> Option<Member<'_>> {
    let cell = members(json).ok()?;
    Some((serde_json::from_str(member(&cell, "field")?).ok()?, member(&cell, "value")?))
}
