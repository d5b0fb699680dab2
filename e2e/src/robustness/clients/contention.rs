//! Clients that race with each other: to patch one object, or to use what is left of a quota.

use std::time::Duration;

use serde_json::json;

use super::formats::METADATA;
use super::writer::CONTENDED;
use super::{Round, Worker};
use crate::case::Call;
use crate::harness::items;
use crate::rng::SeededRng;
use crate::robustness::configuration::{COUNTED, SECRETS_MAX};
use crate::robustness::data::number;
use crate::robustness::findings::Property;
use crate::robustness::session::{Session, merge_patch, post};

impl Worker<'_, '_> {
    /// Patches this client's label on the contended object to a higher number. Reports a lost
    /// update: any label that is lower than a value that was already acknowledged.
    pub(super) fn contend(&mut self, round: &Round<'_>, client_seed: u64) {
        let collection = self.collection;
        let shared = self.session.shared;
        let path = format!("{}/{CONTENDED}", collection.path(self.api_version()));
        let label = format!("client-{client_seed}");
        let value = self.history.lock().moment().tick;
        let set = |label: &str| {
            merge_patch(&path, &json!({ "metadata": { "labels": { label: value.to_string() } } }))
        };

        shared.note_written(collection.kind, collection.bytes);
        if self.rng.percent(20) {
            return self.session.send_and_disconnect(
                &set("left"),
                0,
                Duration::from_millis(self.rng.below(20)),
            );
        }

        let call = set(&label).with_header("Accept", METADATA);
        let mut due = round.counters.lock().clone();
        let Ok(response) = self.session.send(&call, &[200]) else { return };
        round.counters.lock().insert(label.clone(), value);
        due.insert(label, value);

        let labels = &response.json()["metadata"]["labels"];
        if let Some((label, value)) =
            due.iter().find(|(label, value)| number(&labels[*label]) < Some(**value))
        {
            let example = format!(
                "{}: {label} was {value}, and is {}",
                self.session.describe(&call),
                labels[label]
            );
            shared.report(Property::Stored, collection, example);
        }
    }
}

/// Tries to create a Secret, checks that the Secrets do not exceed their quota, and may delete one.
pub(super) fn use_quota(session: &mut Session<'_>, rng: &mut SeededRng) {
    let path = format!("/api/v1/namespaces/{COUNTED}/secrets");
    let create = post(&path, &json!({ "metadata": { "generateName": "counted-" } }));
    let _counted_below = session.send(&create, &[201, 403, 409]);
    let Ok(list) = session.send(&Call::get(&path), &[200]) else { return };
    let list = list.json();
    let names: Vec<_> =
        items(&list["items"]).iter().filter_map(|it| it["metadata"]["name"].as_str()).collect();
    if names.len() > SECRETS_MAX {
        session.shared.report(
            Property::Denied,
            "a quota",
            format!("{names:?} exist, but it allows {SECRETS_MAX}"),
        );
    }
    if names.len() >= SECRETS_MAX && rng.percent(10) {
        let _counted_later =
            session.send(&Call::of("DELETE", format!("{path}/{}", rng.pick(&names))), &[200, 404]);
    }
}
