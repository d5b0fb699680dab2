//! Writes and paged lists that are under way when their CRD changes.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use e2e::case::{Body, Call};
use serde_json::{Value, json};

use super::admission::{configure, hook};
use super::support::{TABLE, WAIT, WIDGETS, version, widget, widgets};
use crate::support::{CRDS, Requests as _, Running, Webhook, admission_review, names};

enum WriteProgress {
    Review,
    Done,
}

/// A server whose writes of widgets wait in a webhook until the test lets them go on.
struct HeldWrites {
    running: Running,
    steps: Receiver<WriteProgress>,
    report: SyncSender<WriteProgress>,
    allow: SyncSender<()>,
    _webhook: Webhook,
}

impl HeldWrites {
    fn with(names: &[&str]) -> Self {
        let running = Running::new();
        running.define(&widgets());
        patch_crd_spec(&running, &with_field("first"));
        for name in names {
            running.call_ok("POST", WIDGETS, widget(name));
        }

        let (report, steps) = sync_channel(1);
        let (allow, allowed) = sync_channel(1);
        let reviews = report.clone();
        let webhook = Webhook::start(running.folder(), move |review| {
            reviews.send(WriteProgress::Review).ok()?;
            allowed.recv().ok()?;
            Some(admission_review(&json!({ "uid": review["request"]["uid"], "allowed": true })))
        });

        let entry = json!({ "objectSelector": {}, "timeoutSeconds": 30, "rules": [{ "operations": ["*"],
            "apiGroups": ["example.com"], "apiVersions": ["*"], "resources": ["*/*"] }] });
        configure(&running, "Validating", &[hook(&webhook, "/hold", &entry)]);
        Self { running, steps, report, allow, _webhook: webhook }
    }

    /// Sends a write, and patches the CRD with `spec` while the webhook holds review number
    /// `review` (counted from 1). Returns the status code, the number of reviews, and the body.
    fn send(&self, call: &Call, review: usize, spec: &Value) -> (u16, usize, Value) {
        let Self { running, report, .. } = self;
        std::thread::scope(|scope| {
            let write = scope.spawn(|| {
                let response = running.response(call);
                report.send(WriteProgress::Done).unwrap();
                response
            });

            let mut reviews = 0;
            while matches!(self.steps.recv_timeout(WAIT).unwrap(), WriteProgress::Review) {
                reviews += 1;
                if reviews == review {
                    patch_crd_spec(running, spec);
                }
                self.allow.send(()).unwrap();
            }

            let response = write.join().unwrap();
            assert_eq!(response.head.header("warning"), None);
            (
                response.head.status,
                reviews,
                serde_json::from_slice(&response.body).unwrap_or_default(),
            )
        })
    }
}

fn patch_crd_spec(running: &Running, spec: &Value) {
    let (code, crd) =
        running.patch(&format!("{CRDS}/widgets.example.com"), json!({ "spec": spec }));
    assert_eq!(code, 200, "{crd}");
}

fn with_field(name: &str) -> Value {
    let mut v1 =
        version("v1", &json!({ "size": { "type": "integer" }, name: { "type": "string" } }));
    v1["subresources"]["scale"] =
        json!({ "specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size" });
    json!({ "versions": [v1] })
}

fn write(method: &str, path: &str, media_type: &str, body: Value) -> Call {
    Call::of(method, format!("{WIDGETS}{path}"))
        .with_header("Content-Type", &format!("application/{media_type}"))
        .with_body(Body::Json(body))
}

#[test]
fn every_kind_of_write_is_repeated_under_the_new_schema() {
    let held = HeldWrites::with(&[]);
    for (field, method, path, media_type, expected) in [
        ("created", "POST", "", "json", 201),
        ("replaced", "PUT", "/a", "json", 200),
        ("tried", "PUT", "/a?dryRun=All", "json", 200),
        ("patched", "PATCH", "/a", "merge-patch+json", 200),
    ] {
        let mut object = widget("a");
        object["spec"][field] = json!("kept");
        if method == "PUT" {
            object["metadata"] = held.running.get(&format!("{WIDGETS}/a")).1["metadata"].take();
        }
        let call = write(method, path, media_type, object);
        let (code, reviews, written) = held.send(&call, 1, &with_field(field));
        assert_eq!(
            (code, reviews, &written["spec"][field]),
            (expected, 2, &json!("kept")),
            "{field}"
        );
    }

    let merge = |path, patch| write("PATCH", path, "merge-patch+json", patch);
    for (field, call, expected) in [
        ("applied", write("PATCH", "/b?fieldManager=m", "apply-patch+yaml", widget("b")), 201),
        ("status", merge("/a/status", json!({ "status": { "size": 2 } })), 200),
        ("scaled", merge("/a/scale", json!({ "spec": { "replicas": 3 } })), 200),
        ("spared", write("DELETE", "/a", "json", json!({ "dryRun": ["All"] })), 200),
        ("deleted", Call::of("DELETE", format!("{WIDGETS}/b")), 200),
    ] {
        let (code, reviews, body) = held.send(&call, 1, &with_field(field));
        assert_eq!((code, reviews), (expected, 2), "{field}: {body}");
    }

    let (_, left) = held.running.get(WIDGETS);
    assert_eq!(names(&left), ["a"]);
    assert_eq!(["spec", "status"].map(|part| &left["items"][0][part]["size"]), [3, 2]);

    let create = write("POST", "", "json", widget("c"));
    let mut strict = version("v1", &json!({ "size": { "type": "integer", "minimum": 2 } }));
    assert_eq!(held.send(&create, 1, &json!({ "versions": [strict] })).0, 422);
    patch_crd_spec(&held.running, &with_field("last"));
    strict["served"] = json!(false);
    assert_eq!(held.send(&create, 1, &json!({ "versions": [strict] })).0, 404);
}

#[test]
fn a_harmless_change_does_not_disturb_a_write() {
    let held = HeldWrites::with(&[]);
    let mut column = with_field("first");
    column["versions"][0]["additionalPrinterColumns"] =
        json!([{ "name": "Size", "type": "integer", "jsonPath": ".spec.size" }]);
    for (name, spec) in [("a", json!({ "names": { "shortNames": ["w"] } })), ("b", column)] {
        let (code, reviews, _) = held.send(&write("POST", "", "json", widget(name)), 1, &spec);
        assert_eq!((code, reviews), (201, 1), "{spec}");
    }
    assert_eq!(names(&held.running.get(WIDGETS).1), ["a", "b"]);
}

#[test]
fn a_deletecollection_goes_on_with_the_objects_that_it_has_listed() {
    let held = HeldWrites::with(&["a", "b", "c", "d"]);
    let call = Call::of("DELETE", format!("{WIDGETS}?limit=3"));
    let (code, reviews, deleted) = held.send(&call, 2, &with_field("new"));
    assert_eq!((code, reviews), (200, 4));
    assert_eq!(names(&deleted), ["a", "b", "c"]);
    assert_eq!(names(&held.running.get(WIDGETS).1), ["d"]);
}

/// The new watch cache of a changed CRD has no history, so pages at a revision from before the
/// change come from the storage backend.
#[test]
fn pages_at_an_old_revision_are_the_same_after_a_crd_change() {
    let running = Running::new();
    let mut crd = widgets();
    crd["spec"]["versions"][0]["additionalPrinterColumns"] =
        json!([{ "name": "Size", "type": "integer", "jsonPath": ".spec.size" }]);
    running.define(&crd);

    running.call_ok("POST", &WIDGETS.replace("default", "kube-system"), widget("other"));
    for number in 0..9 {
        let mut object = widget(&format!("w{number}"));
        object["metadata"]["labels"] = json!({ "rest": (number % 4).to_string() });
        running.call_ok("POST", WIDGETS, object);
    }

    let revision = running.get(WIDGETS).1["metadata"]["resourceVersion"].take();
    let pages = |(query, accept): (&str, &str)| {
        let mut pages = Vec::new();
        let mut next = Some(format!(
            "resourceVersionMatch=Exact&resourceVersion={}",
            revision.as_str().unwrap()
        ));
        while let Some(position) = next {
            let call = Call::of("GET", format!("{WIDGETS}?{query}&{position}"));
            let (code, text) = running.text(&call.with_header("Accept", accept));
            assert_eq!(code, 200, "{text}");
            let page: Value = serde_json::from_str(&text).unwrap();
            let token = page["metadata"]["continue"].as_str().filter(|token| !token.is_empty());
            next = token.map(|token| format!("continue={token}"));
            pages.push(page);
        }
        pages
    };

    let lists = [
        ("limit=0", "*/*"),
        ("limit=3", "*/*"),
        ("limit=4", TABLE),
        ("limit=1&labelSelector=rest=0", "*/*"),
        ("limit=2&labelSelector=rest=1", "*/*"),
        ("limit=1&fieldSelector=metadata.name=w5", "*/*"),
    ];
    let early = lists.map(pages);

    running.call_ok("POST", WIDGETS, widget("w55"));
    running.call_ok("DELETE", &format!("{WIDGETS}/w4"), json!({}));
    assert_eq!(
        running.patch(&format!("{WIDGETS}/w5"), json!({ "metadata": { "labels": null } })).0,
        200
    );
    patch_crd_spec(&running, &json!({ "names": { "shortNames": ["w"] } }));
    assert_eq!(lists.map(pages), early);
}
