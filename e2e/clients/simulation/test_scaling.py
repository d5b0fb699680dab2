"""ReplicationControllers and HorizontalPodAutoscalers."""

import pytest
from cluster import Cluster, eventually
from objects import conditions, owners, pod, workload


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


def test_a_policy_on_scale_holds_an_autoscaler_back(cluster: Cluster) -> None:
    name, scaler = cluster.namespace, "horizontalpodautoscalers/shop"
    cluster.create("deployments", "shop", spec=workload())
    rule = {"operations": ["UPDATE"], "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments/scale"]}
    check = {
        "expression": f"request.namespace != '{name}' || object.spec.replicas < 2",
        "messageExpression": "object.kind + ' by ' + request.userInfo.username",
    }
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [check]}
    cluster.create("validatingadmissionpolicies", name, spec=policy)
    cluster.create("validatingadmissionpolicybindings", name, spec={"policyName": name, "validationActions": ["Deny"]})
    eventually(
        lambda: "denied" in cluster.refusal("PATCH", "deployments/shop/scale?dryRun=All", {"spec": {"replicas": 2}})
    )
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "shop"}
    cluster.create(
        "horizontalpodautoscalers", "shop", spec={"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 3}
    )
    eventually(lambda: conditions(cluster.get(scaler)), [("AbleToScale", "False", "FailedUpdateScale")])
    why = "Scale by system:serviceaccount:kube-system:horizontal-pod-autoscaler"
    eventually(lambda: why in cluster.events("FailedRescale"))
    assert cluster.get("deployments/shop")["spec"]["replicas"] == 1

    cluster.delete(f"validatingadmissionpolicybindings/{name}")
    expected = [("AbleToScale", "True", "SucceededGetScale"), ("ScalingActive", "False", "FailedGetResourceMetric")]
    eventually(lambda: conditions(cluster.get(scaler)), expected)
    entries = cluster.get("deployments/shop")["metadata"]["managedFields"]
    managers = [
        (it["manager"], it.get("subresource")) for it in entries if "f:replicas" in it["fieldsV1"].get("f:spec", {})
    ]
    assert managers == [("kube-controller-manager", "scale")]
