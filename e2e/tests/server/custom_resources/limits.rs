//! Limits on client-controlled input: metric labels and nesting depth.

use e2e::case::{Call, Sender};
use serde_json::json;

use super::support::{WIDGETS, version, widget, widgets};
use crate::support::{Requests as _, Running, crd};

#[test]
fn unknown_subresources_do_not_become_metric_labels() {
    let running = Running::new();
    running.define(&widgets());
    let late = Call::of("GET", format!("{WIDGETS}/a/made-up?timeout=1ns"));
    assert_eq!(running.text(&late.sent_by(Sender::Anonymous)).0, 504);
    assert!(!running.metrics().contains("made-up"));
}

#[test]
fn a_deeply_nested_object_is_rejected_or_can_be_read_back() {
    let running = Running::new();
    let free = json!({ "free": { "x-kubernetes-preserve-unknown-fields": true } });
    running.define(&crd("widgets", "Widget", &[version("v1", &free)]));
    for levels in 100..126 {
        let mut object = widget(&format!("w{levels}"));
        object["spec"] =
            json!({ "free": (0..levels).fold(json!(1), |inner, _| json!({ "a": inner })) });
        match running.send("POST", WIDGETS, object.clone()).0 {
            201 => {
                assert_eq!(running.get(&format!("{WIDGETS}/w{levels}")).1["spec"], object["spec"]);
            }
            code => assert!(code == 400 && levels > 110, "{code} for {levels} levels"),
        }
    }
}
