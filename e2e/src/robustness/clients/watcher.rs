//! A client that lists, watches, resumes where it left off, and lists again after a 410.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use serde_json::Value;

use super::formats::Format;
use super::reader::{ListedObjects, Query, list};
use super::writer::MARKER;
use super::{Round, Worker};
use crate::clock::{now, poll};
use crate::robustness::data::{number, revision};
use crate::robustness::findings::Property;
use crate::robustness::history::{EventType, ReadScope, RecordedRead, RecordedWatch};
use crate::robustness::tally::Count;

/// A watcher stops catching up this long after the round has ended.
const CATCHING_UP: Duration = Duration::from_secs(5);
/// A watch is stuck if it stays silent for this long while an event is due.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Why a watch request has ended.
enum WatchEnd {
    /// The watcher stops, because the round is over or because it has reported a violation.
    Finished,
    Interrupted,
    Expired,
}

impl Worker<'_, '_> {
    /// Lists and watches the collection like an informer. Stops when it sees the marker object that
    /// ends the round, has no more time to catch up, or reports a violation in a watch.
    pub(super) fn inform(&mut self, round: &Round<'_>, pause: Duration) {
        let scope = *self.rng.pick(&[ReadScope::All, ReadScope::All, ReadScope::Selected]);
        let format = Format::pick(&Format::OF_WATCHES, self.collection, self.rng);
        let query = Query::new(self.api_version(), scope, format).with_any_selectors(self.rng);
        let shared = self.session.shared;
        let mut position = None;
        let mut epoch = shared.addresses.epoch();

        loop {
            if round.ended.lock().is_some_and(|ended| ended.elapsed() > SILENCE_MAX * 2) {
                let example = format!("no watch from revision {position:?} delivers an event");
                return shared.report(Property::Agreement, self.collection, example);
            }

            std::thread::sleep(pause);
            self.session.move_to(self.rng.index(shared.scenario.setup.replicas()));
            let is_resumed = position.is_some();
            if !is_resumed {
                epoch = shared.addresses.epoch();
            }
            if !is_resumed && self.rng.percent(50) {
                let query = Query::new(query.version, scope, Format::Metadata);
                let Ok(listed) = list(self.session, self.collection, self.history, &query) else {
                    continue;
                };
                if listed.marker == Some(round.number) || is_late(round) {
                    return;
                }
                position = Some(listed.revision);
            }

            let before = position;
            let opening = shared.addresses.epoch();
            let end = self.watch(round, &query, &mut position).unwrap_or_else(|why| {
                shared.report(Property::Agreement, self.collection, why);
                WatchEnd::Finished
            });

            let has_failed = epoch % 2 == 1 || epoch != opening;
            if matches!(end, WatchEnd::Expired) {
                position = None;
                shared.note_gone(self.collection.kind);
                let has_failed = shared.addresses.has_failed_since(epoch);
                shared
                    .tally
                    .add(if has_failed { Count::ExpiredAfterFailure } else { Count::Expired }, 1);
            } else if is_resumed && position > before {
                shared
                    .tally
                    .add(if has_failed { Count::ResumedAfterFailure } else { Count::Resumed }, 1);
                // A restart can lose the watch history, and so cause a 410. This watch has
                // advanced, so only a failure since it was opened can explain a later 410.
                epoch = opening;
            }
            if matches!(end, WatchEnd::Finished) {
                return;
            }
        }
    }

    /// Sends one watch request. Without a `position`, it asks for the initial events too.
    fn watch(
        &mut self,
        round: &Round<'_>,
        query: &Query,
        position: &mut Option<u64>,
    ) -> Result<WatchEnd, String> {
        let from = match *position {
            Some(revision) => format!("resourceVersion={revision}"),
            None => "sendInitialEvents=true&resourceVersionMatch=NotOlderThan".to_owned(),
        };
        let path = query.path(self.collection);
        let seconds = self.rng.pick(&[2, 600, 600]);
        let call = query.format.watch(format!(
            "{path}&watch=1&allowWatchBookmarks=true&timeoutSeconds={seconds}&{from}"
        ));

        let request = self.session.describe(&call);
        let sent = self.history.lock().moment();
        let Ok((head, body)) = self.session.open(&call, &[200, 410]) else {
            return Ok(WatchEnd::Interrupted);
        };
        if head.status == 410 {
            return Ok(WatchEnd::Expired);
        }

        let mut events = BufReader::with_capacity(1 << 16, body);
        let tally = &self.session.shared.tally;
        tally.add(Count::Watches, 1);
        let wrong = |why| format!("{request}: {why}");
        let after = match *position {
            Some(revision) => revision,
            None => {
                let Some(listed) = self.initial_events(&mut events, query).map_err(wrong)? else {
                    return Ok(WatchEnd::Interrupted);
                };
                let ListedObjects { objects, revision, marker, .. } = listed;
                let request = request.clone();
                let scope = query.scope;
                let read = RecordedRead {
                    request,
                    sent,
                    is_consistent: true,
                    revision: Some(revision),
                    scope,
                    objects,
                };
                self.history.lock().record_read(read);
                if marker == Some(round.number) || is_late(round) {
                    return Ok(WatchEnd::Finished);
                }
                revision
            }
        };

        let mut stream = RecordedWatch {
            request: request.clone(),
            scope: query.scope,
            after,
            reached: after,
            events: Vec::new(),
        };
        let end = self.follow(&mut events, round, query, &mut stream).map_err(wrong);
        *position = Some(stream.reached);
        tally.add(Count::Events, stream.events.len() as u64);
        self.history.lock().record_stream(stream);
        end
    }

    /// Reads the initial events. Returns `None` if the watch ends before their closing bookmark.
    fn initial_events(
        &self,
        events: &mut impl BufRead,
        query: &Query,
    ) -> Result<Option<ListedObjects>, String> {
        let mut listed = ListedObjects::default();
        while let Some(event) = query.format.next_event(events, self.collection.kind)? {
            let object = &event["object"];
            match event["type"].as_str() {
                Some("ADDED") => {
                    listed.add(self.collection, object, query.content_version(self.collection))?;
                }
                Some("BOOKMARK")
                    if object["metadata"]["annotations"]["k8s.io/initial-events-end"] == "true" =>
                {
                    listed.revision = revision(object).ok_or("a bookmark has no revision")?;
                    return Ok(Some(listed));
                }
                Some("ERROR") => return error(object).map(|_| None),
                other => return Err(format!("one of the initial events has the type {other:?}")),
            }
        }
        Ok(None)
    }

    /// Reads events into `stream`. At random, it disconnects early, or pauses like a slow client.
    fn follow(
        &mut self,
        events: &mut impl BufRead,
        round: &Round<'_>,
        query: &Query,
        stream: &mut RecordedWatch,
    ) -> Result<WatchEnd, String> {
        let most = *self.rng.pick(&[10, 100, usize::MAX]);
        let stalls_at = self.rng.index(200);
        for count in 0..most {
            if count == stalls_at {
                let longest = *self.rng.pick(&[2_000, 2_000, 8_000]);
                let stall = Duration::from_millis(self.rng.below(longest));
                poll(stall, Duration::from_millis(100), || *round.ended.lock());
            }

            let waiting = now();
            let event = query.format.next_event(events, self.collection.kind)?;
            if round.ended.lock().is_some_and(|ended| ended.max(waiting).elapsed() > SILENCE_MAX) {
                return Err(format!("it is stuck at revision {}", stream.reached));
            }
            let Some(event) = event else { break };

            let object = &event["object"];
            let kind = match event["type"].as_str() {
                Some("ADDED") => Some(EventType::Added),
                Some("MODIFIED") => Some(EventType::Modified),
                Some("DELETED") => Some(EventType::Deleted),
                Some("BOOKMARK") => None,
                Some("ERROR") => return error(object),
                other => return Err(format!("an event has the type {other:?}")),
            };

            let at = revision(object).unwrap_or_default();
            if at < stream.reached + u64::from(kind.is_some()) {
                return Err(format!(
                    "{} has revision {at}, after {}",
                    event["type"], stream.reached
                ));
            }

            if let Some(kind) = kind {
                let read = self.collection.read(object, query.content_version(self.collection))?;
                if let Some((index, seen)) = read {
                    stream.events.push((kind, index, seen));
                }
            }
            stream.reached = at;

            let metadata = &object["metadata"];
            let is_marker = metadata["name"] == MARKER
                && number(&metadata["labels"]["round"]) == Some(round.number);
            if is_marker || is_late(round) {
                return Ok(WatchEnd::Finished);
            }
        }
        Ok(WatchEnd::Interrupted)
    }
}

fn is_late(round: &Round<'_>) -> bool {
    round.ended.lock().is_some_and(|ended| ended.elapsed() > CATCHING_UP)
}

fn error(status: &Value) -> Result<WatchEnd, String> {
    match status["code"].as_u64() {
        Some(410) => Ok(WatchEnd::Expired),
        Some(429 | 503 | 504) => Ok(WatchEnd::Interrupted),
        _ => Err(format!("it ended with {status}")),
    }
}
