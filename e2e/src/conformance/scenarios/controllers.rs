//! Scenarios that need controllers, but no node.

use serde_json::{Value, json};

use super::Scenario;
use super::objects::pod;
use super::session::{Outcome, Session, items};
use crate::json::merge;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new("a-namespace-deletes-its-pods-first", pods_are_deleted_first),
        Scenario::new("a-quota-counts-pods-by-scope", quota_counts_by_scope),
        Scenario::new("a-suspended-cron-job-starts-no-job", suspended_cron_job),
        Scenario::new("a-replication-controller-reports-a-full-quota", full_quota_is_reported),
    ]
}

fn pods_are_deleted_first(session: &Session<'_>) -> Outcome {
    let namespace = format!("/api/v1/namespaces/{}", session.namespace()?);
    let mut held = pod("held");
    held["metadata"]["finalizers"] = json!(["example.com/hold"]);
    session.create(&format!("{namespace}/pods"), &held)?;
    session
        .create(&format!("{namespace}/configmaps"), &json!({ "metadata": { "name": "kept" } }))?;
    session.delete(&namespace)?;

    // The controller writes its conditions at the end of a pass.
    let passed =
        json!({ "status": { "conditions": [{ "type": "NamespaceDeletionContentFailure" }] } });
    session.wait_for(&namespace, &passed)?;
    let pod = session.get(&format!("{namespace}/pods/held"))?;
    let is_deleted = pod.json["metadata"]["deletionTimestamp"].is_string();
    pod.equal("has a deletionTimestamp", &json!(true), &json!(is_deleted))?;
    let untouched = json!({ "metadata": { "deletionTimestamp": null } });
    session.get(&format!("{namespace}/configmaps/kept"))?.has(&untouched)?;

    let release = json!({ "metadata": { "finalizers": null } });
    session.patch(&format!("{namespace}/pods/held"), &release)?;
    session.wait_until_gone(&namespace)
}

fn quota_counts_by_scope(session: &Session<'_>) -> Outcome {
    const SCOPES: [&str; 4] = ["BestEffort", "NotBestEffort", "Terminating", "NotTerminating"];
    let namespace = format!("/api/v1/namespaces/{}", session.namespace()?);
    for scope in SCOPES {
        let spec = json!({ "hard": { "pods": "5" }, "scopes": [scope] });
        let quota = json!({ "metadata": { "name": scope.to_lowercase() }, "spec": spec });
        session.create(&format!("{namespace}/resourcequotas"), &quota)?;
    }
    let wait_until_counted_in = |scopes: &[&str]| {
        SCOPES.iter().try_for_each(|scope| {
            let pods = if scopes.contains(scope) { "1" } else { "0" };
            let path = format!("{namespace}/resourcequotas/{}", scope.to_lowercase());
            session.wait_for(&path, &json!({ "status": { "used": { "pods": pods } } })).map(drop)
        })
    };
    wait_until_counted_in(&[])?;

    let mut demanding = pod("counted");
    demanding["spec"]["activeDeadlineSeconds"] = json!(3600);
    demanding["spec"]["containers"][0]["resources"] = json!({ "requests": { "cpu": "100m" } });
    for (mut pod, scopes) in [
        (pod("counted"), ["BestEffort", "NotTerminating"]),
        (demanding, ["NotBestEffort", "Terminating"]),
    ] {
        // No node takes the pod and a finalizer holds it, so that only this scenario removes it.
        pod["metadata"]["finalizers"] = json!(["example.com/hold"]);
        pod["spec"]["nodeSelector"] = json!({ "example.com/node": "absent" });
        session.create(&format!("{namespace}/pods"), &pod)?;
        wait_until_counted_in(&scopes)?;
        let path = format!("{namespace}/pods/counted");
        session.delete(&path)?;
        session.patch(&path, &json!({ "metadata": { "finalizers": null } }))?;
        wait_until_counted_in(&[])?;
    }
    Ok(())
}

/// A last run in the past makes a CronJob due at once, so the scenario does not wait for the clock.
fn suspended_cron_job(session: &Session<'_>) -> Outcome {
    let batch = format!("/apis/batch/v1/namespaces/{}", session.namespace()?);
    let mut template = json!({ "spec": pod("job")["spec"] });
    template["spec"]["restartPolicy"] = json!("Never");
    for name in ["suspended", "resumed"] {
        let job =
            json!({ "metadata": { "labels": { "of": name } }, "spec": { "template": template } });
        let spec = json!({ "schedule": "@yearly", "suspend": true, "jobTemplate": job });
        let cron_job = json!({ "metadata": { "name": name }, "spec": spec });
        session.create(&format!("{batch}/cronjobs"), &cron_job)?;
        let overdue = json!({ "status": { "lastScheduleTime": "2020-06-01T00:00:00Z" } });
        session.patch(&format!("{batch}/cronjobs/{name}/status"), &overdue)?;
    }
    let has_jobs = |name: &str, count: usize| {
        let jobs = session.get(&format!("{batch}/jobs?labelSelector=of%3D{name}"))?;
        jobs.equal("number of Jobs", &json!(count), &json!(items(&jobs.json["items"]).len()))
    };
    let resume = |name: &str| {
        session
            .patch(&format!("{batch}/cronjobs/{name}"), &json!({ "spec": { "suspend": false } }))?;
        session.eventually(|| has_jobs(name, 1))
    };
    resume("resumed")?;
    has_jobs("suspended", 0)?;
    resume("suspended")
}

fn full_quota_is_reported(session: &Session<'_>) -> Outcome {
    let namespace = format!("/api/v1/namespaces/{}", session.namespace()?);
    let hard = json!({ "hard": { "pods": "1" } });
    let quota = json!({ "metadata": { "name": "one" }, "spec": hard });
    session.create(&format!("{namespace}/resourcequotas"), &quota)?;
    session.wait_for(&format!("{namespace}/resourcequotas/one"), &json!({ "status": hard }))?;
    let mut template = pod("web");
    merge(&mut template, &json!({ "metadata": { "labels": { "app": "web" } } }));
    // kube-apiserver enforces a quota once its cache has the status.
    session.create(&format!("{namespace}/pods"), &pod("filler"))?;
    let one_more = || session.post(&format!("{namespace}/pods?dryRun=All"), &template)?.code(403);
    session.eventually(one_more)?;

    let controllers = format!("{namespace}/replicationcontrollers");
    let spec = json!({ "replicas": 2, "template": template });
    session.create(&controllers, &json!({ "metadata": { "name": "web" }, "spec": spec }))?;
    let path = format!("{controllers}/web");
    let conditions = |conditions: Value| json!({ "status": { "conditions": conditions } });
    let failure = json!([{ "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate" }]);
    session.wait_for(&path, &conditions(failure))?;
    session.patch(&path, &json!({ "spec": { "replicas": 0 } }))?;
    session.wait_for(&path, &conditions(json!([]))).map(drop)
}
