"""CronJobs. A last run in the past makes one due at once, so no test waits for the clock."""

from cluster import Cluster, eventually, settles
from objects import job, owners

REPORT = "cronjobs/report"


def make_due(cluster: Cluster, schedule: str) -> None:
    cluster.patch(REPORT, spec={"suspend": True, "schedule": schedule})
    cluster.patch(f"{REPORT}/status", status={"lastScheduleTime": "2020-06-01T00:00:00Z"})
    cluster.patch(REPORT, spec={"suspend": False})


def start(cluster: Cluster, state: str | None = None, **spec: object) -> None:
    template = {"metadata": {"labels": {"team": "sales"}}, "spec": job(state)}
    cluster.create("cronjobs", "report", spec={"schedule": "@yearly", "jobTemplate": template, **spec})
    make_due(cluster, "@yearly")


def test_the_last_missed_run_starts_and_leaves_with_the_history(cluster: Cluster) -> None:
    start(cluster, timeZone="Asia/Tokyo")
    eventually(lambda: sorted(cluster.get(REPORT)["status"]), ["lastScheduleTime", "lastSuccessfulTime"])
    assert cluster.get(REPORT)["status"]["lastScheduleTime"].endswith("-12-31T15:00:00Z")
    assert [owners(item) for item in cluster.items("jobs", "team=sales")] == [["CronJob/report"]]
    annotations = cluster.items("jobs")[0]["metadata"]["annotations"]
    assert annotations["batch.kubernetes.io/cronjob-scheduled-timestamp"].endswith("-01-01T00:00:00+09:00")
    cluster.patch(REPORT, spec={"successfulJobsHistoryLimit": 0})
    settles(lambda: cluster.names("jobs") + cluster.names("pods"), [])


def test_an_active_job_forbids_the_next_or_is_replaced(cluster: Cluster) -> None:
    start(cluster, "ready", concurrencyPolicy="Forbid")
    eventually(lambda: len(cluster.get(REPORT)["status"]["active"]), 1)
    first = cluster.names("jobs")
    make_due(cluster, "0 0 2 1 *")
    settles(lambda: cluster.names("jobs"), first)
    cluster.patch(REPORT, spec={"concurrencyPolicy": "Replace"})
    eventually(lambda: [name in first for name in cluster.names("jobs")], [False])


def test_a_run_after_its_deadline_is_left_out(cluster: Cluster) -> None:
    start(cluster, startingDeadlineSeconds=1)
    settles(lambda: cluster.names("jobs"), [])
    cluster.patch(REPORT, spec={"startingDeadlineSeconds": None})
    eventually(lambda: len(cluster.names("jobs")), 1)
