//! Server-side apply: `KIND OBJECT \0 APPLIED`. The first byte chooses the kind. The object may
//! already have `managedFields`.
//!
//! What must hold: a manager never conflicts with itself; apply is idempotent; `managedFields`
//! round-trip.

use patch::fieldset::FieldSet;
use patch::managed::{ApplyError, Endpoint, OneVersion, Writer, apply, reset_on_main, update};
use serde_json::Value;

use crate::kinds::{self, Kind};
use crate::{assert_is_json, bounded, choice_and_texts, json};

pub(super) fn run(data: &[u8]) {
    let Some((choice, [live, applied])) = choice_and_texts(data) else { return };
    let kind = kinds::chosen(choice);
    let (Some(live), Some(applied)) = (kind.object(live), json(applied)) else { return };
    bounded(|| check(kind, &live, &applied));
}

fn check(kind: &Kind, live: &Value, applied: &Value) {
    let reset_fields = reset_on_main();
    let group_version = kind.api_version();
    let versions = OneVersion { group_version: &group_version, type_def: &kind.type_def };
    let endpoint = Endpoint {
        group_version: &group_version,
        kind: &kind.name,
        subresource: "",
        reset_fields: &reset_fields,
        versions: &versions,
    };
    let writer = Writer { manager: "fuzz", now: kinds::now() };
    let write = |live: &Value, force| {
        apply(&endpoint, Some(live), applied, writer, force).map(|merged| merged.object)
    };

    check_books(&update(&endpoint, Some(live), live.clone(), writer));
    let Ok(once) = write(live, true) else { return };
    assert_is_json(&once);
    check_books(&once);
    let Some(stored) = kind.stored(once) else { return };
    // After a forced apply, the same apply has no conflicts.
    let again = match write(&stored, false) {
        Ok(again) => again,
        Err(ApplyError::Conflict(conflicts)) => panic!("a conflict with oneself: {conflicts}"),
        Err(error) => panic!("it was applied before: {error}"),
    };
    check_books(&again);
    // A third apply changes nothing.
    let Some(second) = kind.stored(again) else { return };
    let third = write(&second, false).expect("it was applied before");
    assert_eq!(kind.stored(third).as_ref(), Some(&second));
}

/// Asserts that the field sets in managedFields survive a round trip.
fn check_books(object: &Value) {
    for entry in object["metadata"]["managedFields"].as_array().into_iter().flatten() {
        let fields = FieldSet::from_fields_v1(&entry["fieldsV1"]);
        let fields = fields.expect("what was written can be read");
        assert_eq!(fields.to_fields_v1(), entry["fieldsV1"]);
        assert_eq!(fields.paths().into_iter().collect::<FieldSet>(), fields);
    }
}
