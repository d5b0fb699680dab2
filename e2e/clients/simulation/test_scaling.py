"""ReplicationControllers and HorizontalPodAutoscalers."""

import pytest
from cluster import Cluster, eventually
from objects import owners, pod, workload


def test_a_replication_controller_adopts_creates_and_deletes(cluster: Cluster) -> None:
    shop = "replicationcontrollers/shop"
    cluster.create("pods", "orphan", **pod())
    eventually(cluster.images, ["v1"])
    cluster.create("replicationcontrollers", "shop", spec={"replicas": 3, "template": pod()})
    cluster.await_status(shop, replicas=3, availableReplicas=3, fullyLabeledReplicas=3, observedGeneration=1)
    eventually(lambda: [owners(item) for item in cluster.items("pods")], [["ReplicationController/shop"]] * 3)
    cluster.patch(f"{shop}/scale", spec={"replicas": 0})
    cluster.await_status(shop, replicas=0, observedGeneration=2)
    eventually(cluster.images, [])


@pytest.mark.parametrize(
    ("replicas", "expected", "reason"),
    [(1, 2, "FailedGetResourceMetric"), (4, 3, "FailedGetResourceMetric"), (0, 0, "ScalingDisabled")],
)
def test_an_autoscaler_keeps_its_limits(cluster: Cluster, replicas: int, expected: int, reason: str) -> None:
    cluster.create("deployments", "shop", spec=workload(replicas=replicas))
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "shop"}
    spec = {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 3}
    cluster.create("horizontalpodautoscalers", "shop", spec=spec)
    eventually(lambda: cluster.condition("horizontalpodautoscalers/shop", "ScalingActive"), ("False", reason))
    cluster.await_status("horizontalpodautoscalers/shop", currentReplicas=expected, desiredReplicas=expected)
    eventually(cluster.images, ["v1"] * expected)
