//! What a Job counts as a failure. The tests write the status of its pods themselves.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::cluster::object::{Object, number};
use crate::reconcile::conditions;
use crate::{Id, Resource, time};

const INDEX: &str = "batch.kubernetes.io/job-completion-index";

/// Creates a Job and lets it create its pods. Returns the model, the Job and the pods.
fn start_job(restart_policy: &str, mut spec: Value) -> (ClusterModel, Id, Vec<Id>) {
    let mut model = ClusterModel::new(0);
    model.has_conflicts = false;
    spec.set("template", json!({ "spec": { "restartPolicy": restart_policy } }));
    let job = model.add_workload(Resource::Job, spec);
    settle_job(&mut model);
    let pods = model.cluster.ids(Resource::Pod);
    (model, job, pods)
}

/// Runs only the controllers of Jobs until no work is left. The scheduler and the kubelet do not
/// run.
fn settle_job(model: &mut ClusterModel) {
    let has_ended = (0..1000).any(|_| {
        model.due.retain(|(id, _)| id.resource == Resource::Job);
        !model.step()
    });
    assert!(has_ended);
}

#[test]
fn restarts_of_all_containers_count_but_only_under_on_failure() {
    for (policy, limit, fails) in
        [("OnFailure", 2, true), ("OnFailure", 3, false), ("Never", 1, false)]
    {
        let (mut model, job, pods) = start_job(policy, json!({ "backoffLimit": limit }));
        model.edit(&pods[0], |pod| {
            for list in ["initContainerStatuses", "containerStatuses"] {
                pod["status"].set(list, json!([{ "restartCount": 1 }]));
            }
        });
        settle_job(&mut model);
        assert_eq!(
            conditions::is_true(model.status(&job), "FailureTarget"),
            fails,
            "{policy} {limit}"
        );
    }
}

#[test]
fn restarts_of_a_terminating_pod_count() {
    let (mut model, job, pods) = start_job("OnFailure", json!({ "backoffLimit": 2 }));
    model.edit(&pods[0], |pod| {
        pod["spec"].set("nodeName", "node-0");
        pod["status"].set("containerStatuses", json!([{ "restartCount": 2 }]));
    });
    model.delete(&pods[0], true);
    settle_job(&mut model);
    assert!(conditions::is_true(model.status(&job), "FailureTarget"));
}

#[test]
fn a_failed_pod_without_a_valid_index_is_not_counted_and_causes_no_back_off() {
    for (index, failed) in [("0", 1), ("1", 0), ("-1", 0), ("", 0)] {
        let spec = json!({ "completionMode": "Indexed", "completions": 1 });
        let (mut model, job, pods) = start_job("Never", spec);
        let end = model.now;
        let container = json!({ "state": { "terminated": { "finishedAt": time::format(end) } } });
        model.edit(&pods[0], |pod| {
            pod["metadata"]["annotations"].set(INDEX, index);
            pod.set("status", json!({ "phase": "Failed", "containerStatuses": [container] }));
        });
        settle_job(&mut model);
        assert_eq!(number(model.status(&job), "failed"), failed, "{index}");
        assert_eq!(model.now >= end + time::backoff(1), failed > 0, "{index}");
        assert_eq!(model.count_pods(Object::is_active), 1, "{index}");
        assert!(model.cluster.object(&pods[0]).unwrap().summary.finalizers.is_empty(), "{index}");
    }
}

#[test]
fn a_pod_terminating_at_job_success_counts_as_failed_only_under_terminating_or_failed() {
    for (policy, failed) in [("Failed", 0), ("TerminatingOrFailed", 1)] {
        let spec = json!({
            "completionMode": "Indexed", "completions": 2, "parallelism": 2,
            "podReplacementPolicy": policy, "successPolicy": { "rules": [{ "succeededCount": 1 }] },
        });
        let (mut model, job, pods) = start_job("Never", spec);
        model.edit(&pods[0], |pod| pod["spec"].set("nodeName", "node-0"));
        model.delete(&pods[0], true);
        model.edit(&pods[1], |pod| pod["status"].set("phase", "Succeeded"));
        settle_job(&mut model);
        assert!(!conditions::is_true(model.status(&job), "Complete"), "{policy}");
        model.edit(&pods[0], |pod| pod["status"].set("phase", "Failed"));
        settle_job(&mut model);
        assert!(conditions::is_true(model.status(&job), "Complete"), "{policy}");
        assert_eq!(number(model.status(&job), "failed"), failed, "{policy}");
    }
}
