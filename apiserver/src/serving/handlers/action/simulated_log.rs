//! Serves the log of a simulated pod. The log's text comes from the pod's annotation or command.
//!
//! For `--since` and `--timestamps`, existing lines are dated at the container's start. Lines that
//! are added during `--follow` are dated when they arrive. `--previous` gives the same text if the
//! container has crashed.

use std::convert::Infallible;
use std::sync::Arc;

use api::json::Fields;
use api::status::Status;
use api::time::Timestamp;
use axum::body::Body;
use futures_util::stream;
use registry::objects::Object;
use registry::resources::Resource;
use serde_json::Value;
use simulation::steering::LogReader;
use storage::EventKind;
use storage::cache::{Attribute, Filter, Subscription};
use tuning::Tunable;

use super::super::ResourceRequest;
use crate::serving::server::Server;

/// The number of lines per response chunk. The log is streamed, because timestamps can make it
/// thirty times as long.
const CHUNK_LINES: Tunable = Tunable::new(256);

/// Builds the response body that streams a simulated pod's log.
pub(super) fn of(call: &ResourceRequest, mut pod: Value) -> Result<Body, Status> {
    let query = &call.request.query;
    let is_set = |option| query.flag(option) == Some(true);
    let limit = |option| query.text(option).parse().unwrap_or(usize::MAX);
    let follows = is_set("follow") && !is_set("previous");
    let changes = if follows { subscribe(call, &mut pod) } else { None };

    let container = query.first("container").filter(|name| !name.is_empty());
    let container = container.unwrap_or(pod["spec"]["containers"][0].text("name"));
    let status = container_status(&pod, container);
    let named = format!("container {container:?} in pod {:?}", call.name);

    let state = &status["state"];
    let previous = &status["lastState"]["terminated"];
    let run = if is_set("previous") {
        if previous.is_null() {
            return Err(Status::bad_request(format!("previous terminated {named} not found")));
        }
        previous
    } else if state["waiting"]["reason"] == "ErrImagePull" {
        let why = format!("{named} is waiting to start: image can't be pulled");
        return Err(Status::bad_request(why));
    } else if state["waiting"]["reason"] == "ImagePullBackOff" {
        let why = format!("{named} is waiting to start: trying and failing to pull image");
        return Err(Status::bad_request(why));
    } else if state.has("waiting") && previous.is_null() {
        let why = format!("{named} is waiting to start: {}", state["waiting"].text("reason"));
        return Err(Status::bad_request(why));
    } else {
        state.get("running").or(state.get("terminated")).unwrap_or(previous)
    };

    let started = run["startedAt"].as_str().unwrap_or(pod["metadata"].text("creationTimestamp"));
    let reader = log_reader(call);
    let text = reader.text(&pod, status);
    let mut log = SimulatedLog {
        server: Arc::clone(&call.server),
        pods: Arc::clone(&call.resource),
        container: container.to_owned(),
        reader,
        changes: if may_log_more(&pod, container) { changes } else { None },
        sent: text.split_inclusive('\n').rev().skip(limit("tailLines")).map(str::len).sum(),
        text: text.into_owned(),
        stamp: is_set("timestamps").then(|| timestamp_prefix(started)),
        bytes_left: limit("limitBytes"),
        since: since_unix_seconds(call),
        wants_only_stderr: query.text("stream") == "Stderr",
    };
    log.skip_filtered_text(Timestamp::from_object(started).unwrap_or_default());

    let chunks = stream::unfold(log, |mut log| async move {
        Some((Ok::<_, Infallible>(log.next_chunk().await?), log))
    });
    Ok(Body::from_stream(chunks))
}

/// The Unix time from `sinceSeconds` or `sinceTime`. Older lines are left out.
fn since_unix_seconds(call: &ResourceRequest) -> Option<i64> {
    let query = &call.request.query;
    match query.text("sinceSeconds").parse::<i64>() {
        Ok(age) => Some(call.server.registry.clock.timestamp().unix_seconds().saturating_sub(age)),
        Err(_) => Timestamp::from_object(query.text("sinceTime")).ok().map(Timestamp::unix_seconds),
    }
}

/// Subscribes to the pod's changes, and sets `pod` to its state at that moment. `None` if the pod
/// is gone.
fn subscribe(call: &ResourceRequest, pod: &mut Value) -> Option<Subscription<Object>> {
    let values = [("metadata.name", &call.name), ("metadata.namespace", &call.namespace)]
        .map(|(field, value)| (Attribute::Field(field.to_owned()), value.clone()));
    let filter = Filter { prefix: call.resource.key_prefix().to_owned(), values: values.into() };
    let mut changes = call.store.cache.subscribe_matching_with_state(&filter);
    *pod = changes.initial.take()?.entries.first()?.object.value(&call.resource);
    Some(changes)
}

struct SimulatedLog {
    server: Arc<Server>,
    pods: Arc<Resource>,
    container: String,
    reader: LogReader,
    /// The subscription to the pod's changes for `follow=true`. `None` if no more lines can come.
    changes: Option<Subscription<Object>>,
    text: String,
    /// The offset in `text` up to which the log has been sent or skipped.
    sent: usize,
    stamp: Option<String>,
    bytes_left: usize,
    since: Option<i64>,
    /// Whether the client asked for stderr only. The log is then empty, because a simulated pod
    /// writes only to stdout.
    wants_only_stderr: bool,
}

impl SimulatedLog {
    /// Skips the unsent log text if the request filters it out, by asking only for stderr or for
    /// newer lines. `written` is the timestamp of that text.
    fn skip_filtered_text(&mut self, written: Timestamp) {
        if self.wants_only_stderr || self.since.is_some_and(|since| written.unix_seconds() < since)
        {
            self.sent = self.text.len();
        }
    }

    async fn next_chunk(&mut self) -> Option<Vec<u8>> {
        if self.bytes_left == 0 {
            return None;
        }
        while self.sent == self.text.len() {
            self.await_change().await?;
        }
        let mut chunk = Vec::new();
        for line in self.text[self.sent..].split_inclusive('\n').take(CHUNK_LINES.get()) {
            if self.sent == 0 || self.text[..self.sent].ends_with('\n') {
                chunk.extend(self.stamp.iter().flat_map(|stamp| stamp.bytes()));
            }
            chunk.extend(line.bytes());
            self.sent += line.len();
        }
        chunk.truncate(self.bytes_left);
        self.bytes_left -= chunk.len();
        Some(chunk)
    }

    /// Waits for the pod's next change, and reloads the log text. Returns `None` once the container
    /// or the server has stopped.
    async fn await_change(&mut self) -> Option<()> {
        let change = self.changes.as_mut()?.events.recv();
        let change = self.server.stop.run_until_cancelled(change).await??;
        let pod = change.current.object.value(&self.pods);
        if change.kind != EventKind::Put || !may_log_more(&pod, &self.container) {
            self.changes = None;
        }
        let text = self.reader.text(&pod, container_status(&pod, &self.container));
        if !text.starts_with(&self.text) {
            self.sent = 0;
        }
        self.text = text.into_owned();
        let now = self.server.registry.clock.timestamp();
        self.skip_filtered_text(now);
        if let Some(time) = &mut self.stamp {
            *time = timestamp_prefix(&now.to_string());
        }
        Some(())
    }
}

fn log_reader(call: &ResourceRequest) -> LogReader {
    let rules = call.server.settings.simulation.as_ref().map_or("", |it| &it.rules);
    let namespace =
        call.server.registry.catalog.peek().object("", "namespaces", "", &call.namespace);
    LogReader::new(rules, &namespace.unwrap_or_default())
}

fn container_status<'a>(pod: &'a Value, container: &str) -> &'a Value {
    let lists = ["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"];
    let mut statuses = lists.into_iter().flat_map(|list| pod["status"].items(list));
    statuses.find(|status| status["name"] == container).unwrap_or_default()
}

/// Whether the container is running or has no status yet, in a pod that has not finished.
fn may_log_more(pod: &Value, container: &str) -> bool {
    let status = container_status(pod, container);
    !matches!(pod["status"].text("phase"), "Succeeded" | "Failed")
        && (status.is_null() || status["state"].has("running"))
}

fn timestamp_prefix(time: &str) -> String {
    time.replace('Z', ".000000000Z ")
}
