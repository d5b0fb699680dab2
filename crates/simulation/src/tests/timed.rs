//! Tests of time-dependent behaviour: CronJobs, autoscalers, token Secrets and timed pod states.

use std::ops::Range;
use std::sync::Arc;

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::credentials::{ACCOUNT_NAME, Signed, Signer, TOKEN_TYPE};
use crate::reconcile::conditions;
use crate::workloads::cron_job::ACTIVE_MAX;
use crate::workloads::timetable::CronSchedule;
use crate::{Id, Millis, Resource, Verb, time};

const MINUTE: Millis = 60_000;

impl ClusterModel {
    fn cron_job(&mut self, mut spec: Value, outcome: &str) -> Id {
        self.cluster.rules = outcome.parse().unwrap();
        let pod = json!({ "restartPolicy": "Never", "containers": [{ "name": "c" }] });
        spec["jobTemplate"] = json!({ "spec": { "selector": {}, "template": { "spec": pod } } });
        self.add(Resource::CronJob, "a", &spec)
    }

    pub(super) fn wait(&mut self, duration: Millis) {
        self.run_for(duration, &|_| ());
    }

    /// The scheduled time of each Job, in minutes since the model's start.
    fn job_start_minutes(&self) -> Vec<i64> {
        let jobs = self.cluster.list(Resource::Job, "");
        jobs.map(|job| job.name()[2..].parse::<i64>().unwrap() - 30_000_000).collect()
    }
}

#[test]
fn cron_schedules_fire_at_the_same_times_as_in_kubernetes() {
    for line in include_str!("schedules.txt").lines().skip(1) {
        let parts: Vec<_> = line.split('|').collect();
        let times: Vec<_> =
            parts[2].split(' ').map(|it| time::parse(&it.into()).unwrap()).collect();
        let timetable = CronSchedule::of(&json!({ "schedule": parts[0], "timeZone": parts[1] }));
        assert_eq!(timetable.is_some(), times.len() > 1, "{line}");
        let Some(timetable) = timetable else { continue };
        assert_eq!(timetable.previous_and_next(times[0], times[0]).unwrap().1, times[1], "{line}");
        for pair in times[1..].windows(2) {
            for now in [pair[0], pair[1] - 1] {
                assert_eq!(
                    timetable.previous_and_next(times[0], now),
                    Some((pair[0], pair[1])),
                    "{line}"
                );
            }
        }
    }
}

#[test]
fn a_cron_job_obeys_its_concurrency_policy_history_limit_and_active_job_limit() {
    for (schedule, policy, outcome, minutes) in [
        ("*/2 * * * *", "Allow", "exit 0", vec![6, 8, 10]),
        ("@every 1s", "Allow", "exit 0", vec![8, 9, 10]),
        ("* * * * *", "Allow", "ready", (1..).take(ACTIVE_MAX).collect()),
        ("* * * * *", "Forbid", "ready", vec![1]),
        ("* * * * *", "Replace", "ready", vec![10]),
        ("* * 30 2 *", "Allow", "exit 0", vec![]),
    ] {
        let mut model = ClusterModel::new(1);
        model.cron_job(json!({ "schedule": schedule, "concurrencyPolicy": policy }), outcome);
        model.wait(5 * MINUTE);
        model.restart();
        model.wait(5 * MINUTE + 5000);
        assert_eq!(model.job_start_minutes(), minutes, "{schedule} {policy}");
    }
}

#[test]
fn all_jobs_of_a_cron_job_share_one_pod_limit() {
    for (outcome, pods, minutes) in [("exit 0", 60, vec![3, 4]), ("ready", 100, vec![1])] {
        let mut model = ClusterModel::new(1);
        let spec = json!({ "schedule": "* * * * *", "successfulJobsHistoryLimit": 1000 });
        let id = model.cron_job(spec, outcome);
        model.edit(&id, |it| it["spec"]["jobTemplate"]["spec"]["parallelism"] = pods.into());
        model.wait(4 * MINUTE + 30_000);
        assert_eq!(model.job_start_minutes(), minutes, "{outcome}");
    }
}

#[test]
fn replaced_jobs_count_as_active_while_finalizers_block_their_deletion() {
    let mut model = ClusterModel::new(1);
    model.admission = |request| {
        if (request.verb, request.resource) == (Verb::Create, Resource::Job) {
            request.object["metadata"]["finalizers"] = json!(["example.com/keep"]);
        }
        true
    };
    model.cron_job(json!({ "schedule": "* * * * *", "concurrencyPolicy": "Replace" }), "ready");
    model.wait(10 * MINUTE);
    assert_eq!(model.job_start_minutes().len(), ACTIVE_MAX);
}

#[test]
fn a_cron_job_skips_runs_that_would_exceed_the_create_rate_limit() {
    for (last_run, minutes) in [(50_000, vec![1]), (55_000, vec![])] {
        let mut model = ClusterModel::new(1);
        let id = model.cron_job(json!({ "schedule": "* * * * *" }), "ready");
        let last_run = time::format(model.now + last_run);
        model.edit(&id, |cron_job| {
            cron_job["spec"]["jobTemplate"]["spec"]["completions"] = 100.into();
            cron_job["status"]["lastScheduleTime"] = last_run;
        });
        model.wait(MINUTE + 30_000);
        assert_eq!(model.job_start_minutes(), minutes);
    }
}

#[test]
fn missed_schedules_create_only_one_job_even_if_the_first_create_is_rejected() {
    let mut model = ClusterModel::new(2);
    let id = model.cron_job(json!({ "schedule": "* * * * *" }), "exit 0");
    model.now += 50_000_000 * MINUTE;
    model.admission = |request| request.resource != Resource::Job;
    model.wait(5000);
    assert_eq!(model.status(&id)["lastScheduleTime"], Value::Null);
    model.admission = |_| true;
    model.wait(20_000);
    assert_eq!(model.job_start_minutes(), [50_000_000]);
}

#[test]
fn a_timed_pod_state_survives_a_server_restart_and_its_crash_loop_backs_off() {
    let mut model = ClusterModel::new(3);
    model.cluster.rules = "shell-commands".parse().unwrap();
    let spec = json!({ "containers": [{ "name": "c", "command": ["sleep", "10"] }] });
    let id = model.add(Resource::Pod, "a", &spec);
    let restarts = |model: &ClusterModel| {
        model.status(&id)["containerStatuses"][0]["restartCount"].as_i64().unwrap()
    };
    model.wait(10_000);
    assert_eq!((model.ready_pods(), restarts(&model)), (1, 0));
    model.cluster.rules = Default::default();
    model.restart();
    model.wait(2000);
    assert_eq!((model.ready_pods(), restarts(&model)), (1, 1));
    model.wait(60 * MINUTE);
    let before = restarts(&model);
    model.wait(10 * 311_000);
    assert_eq!(restarts(&model) - before, 10);
}

#[test]
fn a_job_with_a_zero_ttl_is_kept_for_a_few_seconds() {
    let mut model = ClusterModel::new(5);
    let pod = json!({ "restartPolicy": "Never", "containers": [{ "name": "c" }] });
    let spec = json!({ "ttlSecondsAfterFinished": 0, "selector": {}, "template": { "spec": pod } });
    let id = model.add(Resource::Job, "a", &spec);
    let is_kept =
        |model: &ClusterModel| model.cluster.list(Resource::Job, "").any(|job| !job.is_deleted);
    model.wait(4000);
    assert!(is_kept(&model));
    assert_eq!(model.status(&id)["succeeded"], 1);
    model.wait(2000);
    assert!(!is_kept(&model));
}

#[test]
fn an_autoscaler_does_not_fight_another_autoscaler_or_a_manual_scale() {
    (0..20).map(ClusterModel::new).for_each(scale_with_two_autoscalers);
}

fn scale_with_two_autoscalers(mut model: ClusterModel) {
    let id = model.add_workload(Resource::ReplicaSet, json!({ "replicas": 1 }));
    let target = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "a" });
    let [_, second] = [("two", 2), ("four", 4)].map(|(name, size)| {
        let spec = json!({ "scaleTargetRef": target, "minReplicas": size, "maxReplicas": size });
        model.add(Resource::Autoscaler, name, &spec)
    });
    model.settle(&|_| ());
    assert_eq!(model.ready_pods(), 1);
    // Disable conflicts: a failed status write would lose `lastScaleTime`, and the autoscaler would
    // then scale again without waiting.
    model.has_conflicts = false;
    model.admission = |request| request.verb != Verb::Update;
    model.delete(&second, false);
    model.wait(100);
    model.admission = |_| true;
    model.wait(1000);
    assert_eq!(model.ready_pods(), 2, "a rejected correction is not one that was undone");
    model.edit(&id, |set| set["spec"]["replicas"] = 3.into());
    model.wait(10_000);
    assert_eq!(model.ready_pods(), 3);
    model.settle(&|_| ());
    assert_eq!(model.ready_pods(), 2);
}

#[test]
fn an_autoscaler_orders_its_conditions_and_names_its_first_metric() {
    for kind in ["Resource", "ContainerResource", "Pods", "Object", "External"] {
        let mut model = ClusterModel::new(1);
        model.add_workload(Resource::Deployment, json!({ "replicas": 1 }));
        let target = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "a" });
        let metrics = json!([{ "type": kind }, { "type": "Pods" }]);
        let spec = json!({ "scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 3, "metrics": metrics });
        let id = model.add(Resource::Autoscaler, "a", &spec);
        model.edit(&id, |it| it["status"]["conditions"] = json!([{ "type": "ScalingActive" }]));
        model.settle(&|_| ());
        let reasons =
            model.status(&id)["conditions"].as_array().unwrap().iter().map(|it| &it["reason"]);
        assert_eq!(
            Vec::from_iter(reasons),
            ["SucceededGetScale", &format!("FailedGet{kind}Metric")]
        );
    }
}

#[test]
fn a_deleted_pod_stops_after_its_configured_delay_or_its_grace_period() {
    for (takes, seconds, phase) in [("10s", 10, "Succeeded"), ("1h", 30, "Failed")] {
        let mut model = ClusterModel::new(3);
        model.cluster.rules = format!("default stops in {takes}").parse().unwrap();
        let id = model.add(Resource::Pod, "a", &json!({ "containers": [{ "name": "c" }] }));
        model.edit(&id, |pod| pod["metadata"]["finalizers"] = json!(["example.com/keep"]));
        model.wait(MINUTE);
        model.delete(&id, true);
        model.cluster.rules = Default::default();
        model.restart();
        model.wait(seconds * 1000);
        assert_eq!(model.status(&id)["phase"], "Running");
        assert_eq!(model.event_messages("Killing"), ["kubelet: Stopping container c"]);
        model.wait(2000);
        assert_eq!(model.status(&id)["phase"], phase);
    }
}

#[derive(Debug)]
struct FakeSigner;

impl Signer for FakeSigner {
    fn root_ca(&self) -> &str {
        "ca"
    }

    fn token(&self, _: &str, _: &str, account: &str, _: &str) -> Signed {
        Ok(account.to_owned())
    }

    fn certificate(&self, _: &[u8], _: Range<i64>) -> Signed {
        Ok("certificate".to_owned())
    }
}

#[test]
fn a_new_token_secret_waits_a_moment_for_its_account() {
    let mut model = ClusterModel::new(5);
    model.cluster.signer.0 = Some(Arc::new(FakeSigner));
    for name in ["late", "never"] {
        let metadata =
            json!({ "namespace": "n", "name": name, "annotations": { ACCOUNT_NAME: name } });
        model.create(Resource::Secret, json!({ "metadata": metadata, "type": TOKEN_TYPE }));
    }
    model.wait(2000);
    model.add(Resource::ServiceAccount, "late", &Value::Null);
    model.settle(&|_| ());
    let secrets = model.cluster.list(Resource::Secret, "");
    assert_eq!(Vec::from_iter(secrets.map(|it| &it.value()["data"]["token"])), ["bGF0ZQ=="]);
}

#[test]
fn only_a_deleted_token_leaves_the_secrets_of_its_account() {
    let mut model = ClusterModel::new(5);
    model.cluster.signer.0 = Some(Arc::new(FakeSigner));
    let account = model.add(Resource::ServiceAccount, "robot", &Value::Null);
    let listed = json!([{ "name": "token" }, { "name": "absent" }]);
    model.edit(&account, |account| account.set("secrets", listed.clone()));
    let metadata =
        json!({ "namespace": "n", "name": "token", "annotations": { ACCOUNT_NAME: "robot" } });
    model.create(Resource::Secret, json!({ "metadata": metadata, "type": TOKEN_TYPE }));
    model.settle(&|_| ());

    model.delete(&Resource::Secret.id("n", "token"), false);
    model.settle(&|_| ());
    assert_eq!(model.cluster.value(&account).unwrap()["secrets"], json!([{ "name": "absent" }]));

    // The deletion is forgotten, so the name can be listed again before its Secret exists.
    model.edit(&account, |account| account.set("secrets", listed.clone()));
    model.settle(&|_| ());
    assert_eq!(model.cluster.value(&account).unwrap()["secrets"], listed);
}

#[test]
fn a_replaced_job_is_deleted_in_the_background_unless_finalizers_hold_its_pods() {
    for (finalizers, expected) in
        [(&[][..], Verb::DeleteBackground), (&["example.com/hold"], Verb::DeleteForeground)]
    {
        let mut model = ClusterModel::new(0);
        let spec = json!({ "schedule": "* * * * *", "concurrencyPolicy": "Replace" });
        let id = model.cron_job(spec, "ready");
        model.edit(&id, |it| {
            let template = &mut it["spec"]["jobTemplate"]["spec"]["template"];
            template.set("metadata", json!({ "finalizers": finalizers }));
        });
        model.wait(MINUTE + 1000);
        model.now += MINUTE;
        assert_eq!(model.first_write("cronjob-controller", &id).unwrap().0, expected);
    }
}

#[test]
fn a_day_old_certificate_request_is_not_signed() {
    for (hours, is_signed) in [(23, true), (24, false)] {
        let mut model = ClusterModel::new(5);
        model.cluster.signer.0 = Some(Arc::new(FakeSigner));
        let signer = "kubernetes.io/kube-apiserver-client";
        let spec = json!({ "signerName": signer, "usages": ["client auth"] });
        let id = model.add(Resource::CertificateRequest, "a", &spec);
        let approved = json!([{ "type": "Approved", "status": "True" }]);
        model.edit(&id, |request| request["status"]["conditions"] = approved);
        model.now += hours * 60 * MINUTE;
        model.settle(&|_| ());
        assert_eq!(model.status(&id)["certificate"].is_string(), is_signed);
        assert_eq!(conditions::is_true(model.status(&id), "Failed"), !is_signed);
    }
}
