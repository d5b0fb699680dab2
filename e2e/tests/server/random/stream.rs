//! A watch that a background thread reads continuously.

use std::io::{BufRead as _, BufReader};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use e2e::case::Call;
use e2e::http::Timeouts;
use e2e::target::Target;
use serde_json::Value;

use super::checker::{Event, version};
use super::kind::TestedKind;

const EVENT_WAIT: Duration = Duration::from_secs(60);
/// The capacity of the event buffer, which exceeds the events of one round.
const EVENTS_MAX: usize = 20_000;

pub(crate) struct WatchStream(Receiver<Event>);

impl WatchStream {
    /// Watches a kind from now on.
    pub(crate) fn open(target: &Target, kind: TestedKind) -> Self {
        let list = target.call(&Call::of("GET", kind.path())).unwrap();
        let list: Value = serde_json::from_slice(&list.body).unwrap();
        let from = version(&list);
        let path = format!("{}?watch=1&resourceVersion={from}&timeoutSeconds=36000", kind.path());
        let timeouts = Timeouts { each: Duration::from_secs(36_000), whole: None };
        let (head, body) = target.open(&Call::of("GET", path), timeouts).unwrap();
        assert_eq!(head.status, 200);

        let lines = BufReader::new(body).lines();
        let (sender, events) = sync_channel(EVENTS_MAX);
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                let mut event: Value = serde_json::from_str(&line).unwrap();
                let what = event["type"].as_str().unwrap().to_owned();
                // The receiver is gone once the test has ended.
                if sender.send(Event { what, object: event["object"].take() }).is_err() {
                    return;
                }
            }
        });
        Self(events)
    }

    /// Takes all events up to and including resourceVersion `end`, which must arrive.
    pub(crate) fn read_to(&self, end: u64) -> Vec<Event> {
        let mut events = Vec::new();
        loop {
            let event = self.0.recv_timeout(EVENT_WAIT).unwrap();
            assert_ne!(event.what, "ERROR", "{}", event.object);
            let last = event.version();
            events.push(event);
            if last >= end {
                assert_eq!(last, end, "the last event of the round did not come");
                return events;
            }
        }
    }
}
