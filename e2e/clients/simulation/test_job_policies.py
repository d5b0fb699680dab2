"""A Job's failure and success policies, and its limits per index."""

import pytest
from cluster import Cluster, eventually
from objects import Json, condition, job

TASK = "jobs/task"
INDEX = "batch.kubernetes.io/job-completion-index"
FAILURES = "batch.kubernetes.io/job-index-failure-count"
IGNORED = "batch.kubernetes.io/job-index-ignored-failure-count"
EVICTED = {"onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}


def on_exit(action: str, operator: str, code: int) -> Json:
    return {"action": action, "onExitCodes": {"operator": operator, "values": [code]}}


def start(cluster: Cluster, states: list[str], **spec: object) -> None:
    """Creates a Job with an index for each state."""
    rules = "; ".join(f"{state} if {INDEX}={index}" for index, state in enumerate(states))
    cluster.steer(f"namespaces/{cluster.namespace}", rules)
    indexed = job(completionMode="Indexed", completions=len(states), parallelism=len(states))
    cluster.create("jobs", "task", spec=indexed | spec)


def end(cluster: Cluster, kind: str, reason: str) -> str:
    """Waits for the Job's end, and returns its message."""
    eventually(lambda: cluster.condition(TASK, kind), ("True", reason))
    return condition(cluster.get(TASK), kind)["message"]


def evict(cluster: Cluster) -> str:
    eventually(cluster.images, ["v1"])
    [name] = cluster.names("pods")
    cluster.create(f"pods/{name}/eviction", name, apiVersion="policy/v1", kind="Eviction")
    return name


def test_an_exit_code_fails_the_job_at_once(cluster: Cluster) -> None:
    rules = [on_exit("Ignore", "NotIn", 42), on_exit("FailJob", "In", 42)]
    start(cluster, ["ready", "exit 42"], podFailurePolicy={"rules": rules})
    message = end(cluster, "Failed", "PodFailurePolicy")
    name = f"{cluster.namespace}/{cluster.names('pods')[-1]}"
    assert message == f"Container main for pod {name} failed with exit code 42 matching FailJob rule at index 1"
    cluster.await_status(TASK, failed=2, active=0)
    eventually(lambda: cluster.events("PodFailurePolicy"), f"Warning: {message}")


def test_a_condition_fails_the_job(cluster: Cluster) -> None:
    start(cluster, ["ready"], podFailurePolicy={"rules": [{"action": "FailJob", **EVICTED}]})
    cause = f"Pod {cluster.namespace}/{evict(cluster)} has condition DisruptionTarget"
    assert end(cluster, "Failed", "PodFailurePolicy") == f"{cause} matching FailJob rule at index 0"


def test_an_ignored_failure_counts_against_no_limit(cluster: Cluster) -> None:
    policy = {"rules": [{"action": "Ignore", **EVICTED}]}
    start(cluster, ["ready"], podFailurePolicy=policy, backoffLimit=0, backoffLimitPerIndex=0)
    evict(cluster)
    expected = [{INDEX: "0", FAILURES: "0", IGNORED: "1"}]
    eventually(lambda: [item["metadata"]["annotations"] for item in cluster.items("pods")], expected)
    cluster.steer(f"pods/{cluster.names('pods')[0]}", "exit 0")
    end(cluster, "Complete", "CompletionsReached")
    cluster.await_status(TASK, failed=0, failedIndexes="")


def test_each_index_has_its_own_limit(cluster: Cluster) -> None:
    policy = {"rules": [on_exit("FailIndex", "In", 42)]}
    start(cluster, ["exit 1", "exit 0", "exit 42"], backoffLimitPerIndex=1, podFailurePolicy=policy)
    assert end(cluster, "Failed", "FailedIndexes") == "Job has failed indexes"
    cluster.await_status(TASK, failed=3, failedIndexes="0,2", completedIndexes="1")
    attempts = [item["metadata"]["annotations"] for item in cluster.items("pods")]
    assert sorted(f"{it[INDEX]}/{it[FAILURES]}" for it in attempts) == ["0/0", "0/1", "1/0", "2/0"]


def test_too_many_failed_indexes_stop_the_others(cluster: Cluster) -> None:
    start(cluster, ["ready", "exit 1", "exit 1"], backoffLimitPerIndex=0, maxFailedIndexes=1)
    message = end(cluster, "Failed", "MaxFailedIndexesExceeded")
    assert message == "Job has exceeded the specified maximal number of failed indexes"
    cluster.await_status(TASK, failed=3, failedIndexes="1,2")


@pytest.mark.parametrize(
    "rule", [{"succeededIndexes": "1,2"}, {"succeededCount": 2}, {"succeededIndexes": "0-2", "succeededCount": 2}]
)
def test_a_success_policy_stops_the_other_pods(cluster: Cluster, rule: Json) -> None:
    start(cluster, ["ready", "exit 0", "exit 0"], successPolicy={"rules": [{"succeededIndexes": "0,1"}, rule]})
    assert end(cluster, "Complete", "SuccessPolicy") == "Matched rules at index 1"
    cluster.await_status(TASK, succeeded=2, failed=0, active=0)
    eventually(lambda: len(cluster.names("pods")), 2)
