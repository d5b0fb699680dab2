"""The flag with other flags, stores and ways to start."""

import shutil
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
from cluster import BINARY, PATIENCE_SECONDS, Cluster, eventually, running, serving, settles
from objects import NODES, claim, first_seen, job, pod, workload


def test_nodes_and_a_storage_class_are_there_at_the_start(private: Cluster) -> None:
    assert (private.names("nodes"), private.names("storageclasses")) == (NODES, ["standard"])
    for node in private.items("nodes"):
        assert node["spec"] == {}
        assert node["status"]["allocatable"].items() >= {"cpu": "32", "memory": "128Gi", "pods": "110"}.items()


@pytest.mark.apiserver("--simulate-nodes=0", "--controllers=*")
def test_all_controllers_do_not_imply_the_simulation(private: Cluster) -> None:
    private.create("deployments", "shop", spec=workload())
    settles(lambda: private.names("nodes") + private.names("replicasets"), [])


@pytest.mark.apiserver("--controllers=*,-job")
def test_a_controller_can_be_left_out(private: Cluster) -> None:
    private.create("jobs", "task", spec=job())
    private.create("deployments", "shop", spec=workload())
    settles(private.images, ["v1"])
    assert private.get("jobs/task")["status"] == {}


def test_an_idle_simulation_writes_nothing(private: Cluster) -> None:
    def is_quiet() -> bool:
        # Revisions count all writes, so two of ours are consecutive only if none lies between them.
        before = private.patch("namespaces/default", metadata={"labels": {"mark": "before"}})
        time.sleep(3)
        after = private.patch("namespaces/default", metadata={"labels": {"mark": "after"}})
        return int(after["metadata"]["resourceVersion"]) == int(before["metadata"]["resourceVersion"]) + 1

    disk = {"metadata": {"name": "disk"}, "spec": claim()}
    service = {"type": "LoadBalancer", "selector": {"app": "shop"}, "ports": [{"port": 80}]}
    private.create("daemonsets", "a", spec=workload(pod(state="ready", app="a")))
    private.create("statefulsets", "b", spec=workload(volumeClaimTemplates=[disk]))
    private.create("deployments", "c", spec=workload(pod(state="image-error", app="c")))
    private.create("jobs", "d", spec=job())
    private.create("pods", "e", **pod(nodeSelector={"pool": "none"}))
    private.create("cronjobs", "f", spec={"schedule": "0 0 30 2 *", "jobTemplate": {"spec": job()}})
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "c"}
    private.create("horizontalpodautoscalers", "c", spec={"scaleTargetRef": target, "maxReplicas": 2})
    private.create("services", "shop", spec=service)
    private.create("poddisruptionbudgets", "all", spec={"selector": {}, "minAvailable": 1})
    eventually(private.images, ["v1"] * 4 + [None] * 3)
    eventually(is_quiet)


def test_a_restart_keeps_pods_and_resumes_a_rollout(tmp_path: Path) -> None:
    with serving(tmp_path) as cluster:
        cluster.create("statefulsets", "log", spec=workload(pod(state="unready"), replicas=2))
        cluster.await_status("pods/log-0", phase="Running")
        before = cluster.items("pods") + cluster.items("nodes")
    with serving(tmp_path) as cluster:
        settles(lambda: cluster.items("pods") + cluster.items("nodes"), before)
        cluster.steer("pods/log-0", "ready")
        eventually(cluster.images, ["v1", None])


def test_a_restart_removes_pods_that_a_deletion_has_only_marked(tmp_path: Path) -> None:
    # A denial of the second write leaves the same store as a stop before it.
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["DELETE"]}
    check = {"expression": "!request.dryRun && !has(oldObject.metadata.deletionTimestamp)"}
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [check]}
    binding = {"policyName": "keep", "validationActions": ["Deny"]}
    with serving(tmp_path) as cluster:
        eventually(lambda: cluster.names("serviceaccounts"), ["default"])
        cluster.create("validatingadmissionpolicies", "keep", spec=policy)
        cluster.create("validatingadmissionpolicybindings", "keep", spec=binding)
        cluster.create("pods", "bound", spec=pod()["spec"])
        cluster.create("pods", "waiting", spec={**pod()["spec"], "schedulerName": "other"})
        cluster.await_status("pods/bound", phase="Running")
        eventually(lambda: "denied" in cluster.refusal("DELETE", "pods/bound?dryRun=All"))
        for name in cluster.names("pods"):
            # Otherwise a controller would end the pod, and that update would remove it.
            cluster.patch(f"pods/{name}/status", status={"phase": "Failed"})
            assert "denied" in cluster.refusal("DELETE", f"pods/{name}?gracePeriodSeconds=0")
        assert [it["metadata"]["deletionGracePeriodSeconds"] for it in cluster.items("pods")] == [0, 0]
    with serving(tmp_path, "--disable-admission-plugins=ValidatingAdmissionPolicy") as cluster:
        eventually(lambda: cluster.names("pods"), [])


@pytest.mark.skipif(not shutil.which("etcd"), reason="there is no etcd")
def test_one_replica_simulates_and_another_takes_over(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # Sockets need no free port. etcd wants their names to look like addresses, in its working directory.
    monkeypatch.chdir(tmp_path)
    client, peer = "unix://localhost:1", "unix://localhost:2"
    urls = [f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}"]
    flags = ["--storage-backend=etcd", f"--etcd-servers={client}"]
    with running("etcd", *urls), ExitStack() as first:
        eventually(Path("localhost:1").exists)
        leader = first.enter_context(serving(tmp_path / "a", *flags))
        eventually(lambda: leader.names("serviceaccounts"), ["default"])
        with serving(tmp_path / "b", *flags) as cluster, cluster.recording("pods") as states:
            cluster.create("deployments", "shop", spec=workload(replicas=3))
            eventually(cluster.images, ["v1"] * 3)
            first.close()
            cluster.patch("deployments/shop", spec={"template": pod("v2")})
            eventually(cluster.images, ["v2"] * 3)
    assert len(first_seen(states, bool)) == 6


def test_envtests_kube_apiserver_simulates_and_deletes_namespaces(tmp_path: Path) -> None:
    subprocess.run([BINARY, "envtest-assets", tmp_path / "assets"], check=True)
    flags = [f"--cert-dir={tmp_path}", "--disable-admission-plugins=ServiceAccount"]
    with serving(tmp_path, *flags, program=tmp_path / "assets/kube-apiserver") as cluster:
        cluster.namespace = "brief"
        cluster.create("namespaces", "brief")
        cluster.create("deployments", "shop", spec=workload())
        eventually(cluster.images, ["v1"])
        cluster.delete("namespaces/brief")
        eventually(lambda: "brief" not in cluster.names("namespaces"))


@pytest.mark.parametrize(("context", "answer"), [("admin", "yes\n"), ("reader", "no\n"), ("guest", "")])
def test_run_takes_a_context(context: str, answer: str) -> None:
    command = [BINARY, "run", f"--context={context}", "--", "kubectl", "auth", "can-i", "create", "pods"]
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS)
    assert result.stdout == answer
    assert answer or "the contexts are admin," in result.stderr
