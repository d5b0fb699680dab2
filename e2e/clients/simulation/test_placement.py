"""What keeps a pod off a node, besides selectors and resources."""

from collections.abc import Callable

from cluster import Cluster, eventually
from objects import claim, pod, workload


def test_a_claim_for_one_pod_makes_the_second_wait(cluster: Cluster) -> None:
    cluster.create("persistentvolumeclaims", "data", spec=claim(accessModes=["ReadWriteOncePod"]))
    spec = pod(volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])["spec"]
    cluster.create("pods", "first", spec=spec)
    eventually(lambda: cluster.phase("pods/first"), "Running")
    cluster.create("pods", "second", spec=spec)
    eventually(lambda: cluster.condition("pods/second", "PodScheduled"), ("False", "Unschedulable"))
    cluster.delete("pods/first")
    eventually(lambda: cluster.phase("pods/second"), "Running")


def test_pressure_taints_a_node(cluster: Cluster, add_node: Callable[..., str]) -> None:
    name = add_node("full", status={"conditions": [{"type": "DiskPressure", "status": "True"}]})
    eventually(lambda: "node.kubernetes.io/disk-pressure" in str(cluster.get(f"nodes/{name}")["spec"]))


def test_a_daemon_tolerates_an_unready_node_without_a_time_limit(cluster: Cluster) -> None:
    forever = {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute"}
    cluster.create("daemonsets", "agent", spec=workload(pod(tolerations=[{**forever, "tolerationSeconds": 5}])))
    eventually(lambda: bool(cluster.names("pods")))
    assert cluster.items("pods")[0]["spec"]["tolerations"][0] == forever
