"""Jobs."""

from cluster import Cluster, eventually, settles
from objects import conditions, is_active, job, owners, totals

TASK = "jobs/task"
COMPLETE = [(kind, "True", "CompletionsReached") for kind in ("SuccessCriteriaMet", "Complete")]


def failed(reason: str) -> list[tuple[str, str, str]]:
    return [(kind, "True", reason) for kind in ("FailureTarget", "Failed")]


def test_completions_run_within_parallelism_and_stay_counted(cluster: Cluster) -> None:
    with cluster.recording("pods") as states:
        cluster.create("jobs", "task", spec=job(completions=4, parallelism=2))
        eventually(lambda: conditions(cluster.get(TASK)), COMPLETE)
    assert max(totals(states, is_active)) <= 2
    ends = [(item["status"]["phase"], owners(item), item["metadata"].get("finalizers")) for item in states[-1]]
    assert ends == [("Succeeded", ["Job/task"], None)] * 4
    assert {"startTime", "completionTime"} <= cluster.get(TASK)["status"].keys()
    cluster.delete("pods")
    settles(lambda: cluster.names("pods"), [])
    cluster.await_status(TASK, succeeded=4, failed=0, active=0, ready=0)


def test_a_job_fails_beyond_its_backoff_limit(cluster: Cluster) -> None:
    cluster.steer(f"namespaces/{cluster.namespace}", "unready if job-name=other; exit 7 if job-name=task; ready")
    cluster.create("jobs", "task", spec=job(backoffLimit=1))
    eventually(lambda: conditions(cluster.get(TASK)), failed("BackoffLimitExceeded"))
    cluster.await_status(TASK, failed=2, succeeded=0, active=0, completionTime=0)
    states = [item["status"]["containerStatuses"][0]["state"] for item in cluster.items("pods")]
    assert [state["terminated"]["exitCode"] for state in states] == [7, 7]


def test_restarts_count_against_the_backoff_limit(cluster: Cluster) -> None:
    cluster.create("jobs", "task", spec=job("exit 1", "OnFailure", backoffLimit=2))
    eventually(lambda: conditions(cluster.get(TASK)), failed("BackoffLimitExceeded"))
    cluster.await_status(TASK, failed=1, active=0)
    eventually(lambda: cluster.names("pods"), [])


def test_an_indexed_job_numbers_its_pods(cluster: Cluster) -> None:
    key = "batch.kubernetes.io/job-completion-index"
    cluster.steer(f"namespaces/{cluster.namespace}", f"ready if {key}=3")
    cluster.create("jobs", "task", spec=job(completionMode="Indexed", completions=5, parallelism=5))
    cluster.await_status(TASK, completedIndexes="0-2,4", succeeded=4, active=1, ready=1)
    for index, item in enumerate(cluster.items("pods")):
        assert item["metadata"]["labels"][key] == item["metadata"]["annotations"][key] == str(index)
        assert (item["metadata"]["generateName"], item["spec"]["hostname"]) == (f"task-{index}-", f"task-{index}")
        assert [variable["name"] for variable in item["spec"]["containers"][0]["env"]] == ["JOB_COMPLETION_INDEX"]
    cluster.steer(f"pods/{cluster.names('pods')[3]}", "exit 0")
    eventually(lambda: conditions(cluster.get(TASK)), COMPLETE)
    cluster.await_status(TASK, completedIndexes="0-4", succeeded=5)


def test_suspension_removes_pods_without_failing_them(cluster: Cluster) -> None:
    cluster.create("jobs", "task", spec=job("ready", suspend=True, backoffLimit=0))
    for _ in range(2):
        cluster.patch(TASK, spec={"suspend": True})
        eventually(lambda: conditions(cluster.get(TASK)), [("Suspended", "True", "JobSuspended")])
        eventually(lambda: cluster.names("pods"), [])
        cluster.patch(TASK, spec={"suspend": False})
        eventually(lambda: conditions(cluster.get(TASK)), [("Suspended", "False", "JobResumed")])
        cluster.await_status(TASK, active=1, ready=1, failed=0)


def test_a_deadline_ends_running_pods(cluster: Cluster) -> None:
    cluster.create("jobs", "task", spec=job("ready"))
    cluster.await_status(TASK, ready=1)
    cluster.patch(TASK, spec={"activeDeadlineSeconds": 2})
    eventually(lambda: conditions(cluster.get(TASK)), failed("DeadlineExceeded"))
    cluster.await_status(TASK, failed=1, active=0)
    eventually(lambda: cluster.names("pods"), [])


def test_a_finished_job_expires_with_its_pods(cluster: Cluster) -> None:
    for name, seconds in (("kept", 3600), ("task", 1)):
        cluster.create("jobs", name, spec=job(ttlSecondsAfterFinished=seconds))
    settles(lambda: cluster.names("jobs"), ["kept"])
    eventually(lambda: [owners(item) for item in cluster.items("pods")], [["Job/kept"]])


def test_another_managers_job_is_left_alone(cluster: Cluster) -> None:
    cluster.create("jobs", "task", spec=job(managedBy="example.com/queue"))
    settles(lambda: (cluster.get(TASK)["status"], cluster.names("pods")), ({}, []))


def test_a_deadline_of_zero_fails_before_any_pod(cluster: Cluster) -> None:
    cluster.create("jobs", "task", spec=job("ready", activeDeadlineSeconds=0))
    eventually(lambda: conditions(cluster.get(TASK)), failed("DeadlineExceeded"))
    cluster.await_status(TASK, failed=0)


def test_a_deleted_job_still_reports_its_pods(cluster: Cluster) -> None:
    cluster.create("jobs", "task", {"finalizers": ["example.com/hold"]}, spec=job("ready"))
    cluster.await_status(TASK, ready=1)
    cluster.delete(TASK)
    cluster.delete("pods")
    cluster.await_status(TASK, active=0, ready=0)
