//! The loads that an ordinary user sends in the isolation benchmark.

use std::time::Duration;

use serde_json::json;

use super::catalog::{apply_config_map, apply_report, apply_route};
use super::form::{JSON, METADATA_LIST, TABLE, TEXT, YAML};
use super::session::unique_marker;
use super::shape::{Shape, Stored};
use super::stored::Collection;
use crate::harness::JSON_PATCH;

/// The loads under which Lease renewals are measured, for a server with `count` pods.
pub(super) fn beside_renewals(count: usize) -> Vec<Shape> {
    let pods = Stored::new(Collection::Pods, count);
    let reports = Stored::new(Collection::Reports, count);

    vec![
        Shape::new("no load", |_| {
            std::thread::sleep(Duration::from_millis(100));
            Ok(())
        }),
        pods.select(", one at a time", "?limit=1", 1, JSON),
        pods.list(JSON),
        pods.list(JSON.gzip()),
        pods.list(TABLE),
        pods.list(METADATA_LIST),
        pods.select(" by label", "?labelSelector=sixth%3D0", count.div_ceil(6), YAML),
        pods.select(" by a long selector", &long_selector(count), 0, JSON),
        pods.stream(TABLE),
        reports.list(TABLE),
        reports.in_other_version().stream(JSON),
        reports.get(YAML),
        reports.label(),
        delete_collection(reports),
        apply_config_map(count),
        apply_report(count),
        apply_route(count),
        Shape::document("OpenAPI v2", "/openapi/v2", JSON.gzip(), "PodSpec"),
        Shape::document("/metrics", "/metrics", TEXT.gzip(), "apiserver_request_total"),
        // This load is last, because a server keeps working on a changed CRD after its response.
        change_schema(reports),
    ]
}

/// The loads under which large writes of another priority level are measured.
pub(super) fn beside_large_writes(pods: usize) -> Vec<Shape> {
    let loads = [apply_report(pods), Stored::new(Collection::Reports, pods).list(TABLE)];
    let renamed = loads.map(|mut load| {
        load.name = format!("large write beside: {}", load.name);
        load
    });
    renamed.into()
}

/// A label selector in which only the last term fails to match a pod, so that all terms are
/// evaluated. That term stays last if a server sorts the terms by key.
fn long_selector(pods: usize) -> String {
    let terms: String = (0..pods.min(1_000)).map(|number| format!("!label-{number},")).collect();
    format!("?labelSelector={terms}zone")
}

/// Deletes the collection as a dry run, so that each request finds the same objects.
fn delete_collection(reports: Stored) -> Shape {
    reports.shape("delete all large custom resources, dry run", move |session| {
        let path = format!("{}?dryRun=All", Collection::Reports.path());
        session.read(JSON.request("DELETE", &path), JSON, reports.count)
    })
}

/// Changes a CRD's schema, which makes a server read all its custom resources again, and gets one.
fn change_schema(reports: Stored) -> Shape {
    reports.shape("change the schema of large custom resources, and get one", move |session| {
        let path = format!("{}/reports.example.test", Collection::Definitions.path());
        let properties = json!({ unique_marker(): { "type": "string" } });
        let pointer = "/spec/versions/0/schema/openAPIV3Schema/properties";
        let patch = json!([{ "op": "add", "path": pointer, "value": properties }]);
        session.write("PATCH", &path, JSON_PATCH, patch.to_string())?;
        session.read(JSON.request("GET", &reports.object(session)), JSON, 1)
    })
}
