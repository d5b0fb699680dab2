//! The ways to turn any valid write into a dry run, or into a request that is refused.

use e2e::case::{Body, Call, Sender};
use serde_json::{Value, json};

use super::cluster::{REFUSED_USERS, as_administrator};
use super::writes::ValidWrite;

/// The obstacle's name, the request, and Kubernetes' status code.
type ObstacleRow = (String, Call, u16);

pub(super) fn rows(write: &ValidWrite) -> Vec<ObstacleRow> {
    let call = &write.call;
    let with_header = |name, value| call.clone().with_header(name, value);
    let mut rows = vec![
        row("a dry run", dry_run(call), write.status),
        row("an unknown kind of dry run", with_dry_run(call, "Some"), 422),
        row("a wrong token", with_header("Authorization", "Bearer wrong"), 401),
        row("no permission", call.clone().sent_by(Sender::Named("bob".to_owned())), 403),
        row("an unknown Accept", with_header("Accept", "text/unknown"), 406),
        row("an unknown Content-Type", with_header("Content-Type", "text/unknown"), 415),
    ];

    for (user, status) in REFUSED_USERS {
        rows.push(row(user, as_administrator(user, call.clone()), status));
    }

    let refusals = if call.method == "DELETE" {
        let without_body = with_query(call, "dryRun=All").with_body(Body::None);
        rows.push(row("a dry run in the query", without_body, write.status));
        wrong_delete_options(call, "")
    } else if call.path.ends_with("/eviction") {
        let in_body = with_field(call, "/deleteOptions/dryRun", json!(["All"]));
        rows.push(row("a dry run in the body", in_body, write.status));
        wrong_delete_options(call, "/deleteOptions")
    } else {
        wrong_objects(write)
    };

    for (name, call, status) in refusals {
        rows.push((format!("{name} in a dry run"), dry_run(&call), status));
        rows.push((name, call, status));
    }
    rows
}

fn row(name: &str, call: Call, status: u16) -> ObstacleRow {
    (name.to_owned(), call, status)
}

/// Rows with unacceptable DeleteOptions. `options` is their JSON pointer in the request's body.
fn wrong_delete_options(call: &Call, options: &str) -> Vec<ObstacleRow> {
    let with = |field, value: &str| with_field(call, &format!("{options}/{field}"), json!(value));
    vec![
        row("another UID", with("preconditions/uid", "other"), 409),
        row("an old resourceVersion", with("preconditions/resourceVersion", "1"), 409),
        // In an eviction, kube-apiserver marks the pod before it rejects this option. This server
        // leaves the pod unchanged.
        row("an unknown propagationPolicy", with("propagationPolicy", "Sideways"), 422),
    ]
}

fn wrong_objects(write: &ValidWrite) -> Vec<ObstacleRow> {
    let call = &write.call;
    let with = |field, value: &str| with_field(call, &format!("/metadata/{field}"), json!(value));
    let is_binding = call.path.contains("/binding");
    let is_apply = call.path.contains("fieldManager");
    let is_patch = call.method == "PATCH";

    let strict = with_query(&with("unknown", "a"), "fieldValidation=Strict");
    let strict_status = if is_apply {
        500
    } else if is_patch {
        422
    } else {
        400
    };

    let mut rows = vec![
        row("an unknown fieldValidation", with_query(call, "fieldValidation=Some"), 422),
        row("an unknown field", strict, strict_status),
    ];
    if call.path.contains("/namespaces/") && !call.path.ends_with("/finalize") {
        rows.push(row("another namespace", with("namespace", "default"), 400));
    }
    if call.method != "POST" {
        rows.push(row("another name", with("name", "other"), 400));
    }

    if write.status == 200 || is_binding {
        rows.push(row("an old resourceVersion", with("resourceVersion", "1"), 409));
        // Kubernetes ignores the UID in `bindings` and in a custom resource's subresources.
        if !call.path.ends_with("/bindings") && !call.path.contains("/widgets/a/") {
            let status = if is_patch && !call.path.contains("/scale") { 422 } else { 409 };
            rows.push(row("another UID", with("uid", "other"), status));
        }
    }

    // Most subresources ignore labels.
    if !call.path.contains("/a/") && !is_binding {
        rows.push(row(
            "an invalid label",
            with_field(call, "/metadata/labels", json!({ "-": "" })),
            422,
        ));
    }
    rows
}

pub(super) fn dry_run(call: &Call) -> Call {
    with_dry_run(call, "All")
}

fn with_dry_run(call: &Call, value: &str) -> Call {
    // The server ignores the query options of a DELETE that has a body.
    if call.method == "DELETE" {
        with_field(call, "/dryRun", json!([value]))
    } else {
        with_query(call, &format!("dryRun={value}"))
    }
}

pub(super) fn with_query(call: &Call, parameter: &str) -> Call {
    let separator = if call.path.contains('?') { '&' } else { '?' };
    Call { path: format!("{}{separator}{parameter}", call.path), ..call.clone() }
}

/// Sets a field of the body. If the body is a JSON patch, appends an `add` operation instead.
pub(super) fn with_field(call: &Call, pointer: &str, value: Value) -> Call {
    let mut call = call.clone();
    match &mut call.body {
        Body::Json(Value::Array(operations)) => {
            operations.push(json!({ "op": "add", "path": pointer, "value": value }));
        }
        Body::Json(body) => {
            *pointer.split('/').skip(1).fold(body, |parent, key| &mut parent[key]) = value;
        }
        other => panic!("{other:?} has no fields"),
    }
    call
}
