"""How tests steer simulated pods, and what the simulation tells them."""

import pytest
from cluster import Cluster, eventually, settles
from objects import Json, pod, workload

SHOP = "pods/shop"


def test_the_annotation_acts_at_any_time(simulation: Cluster) -> None:
    def container() -> Json:
        return simulation.get(SHOP)["status"]["containerStatuses"][0]

    simulation.create("pods", "shop", **pod(state="image-error"))
    eventually(lambda: container()["state"]["waiting"]["reason"], "ImagePullBackOff")
    assert simulation.phase(SHOP) == "Pending"
    simulation.steer(SHOP, "exit 4")
    eventually(lambda: container()["restartCount"] > 1)
    assert container()["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    assert container()["lastState"]["terminated"]["exitCode"] == 4
    simulation.steer(SHOP, "ready")
    eventually(simulation.images, ["v1"])


@pytest.mark.parametrize(
    ("place", "value", "cause"),
    [("pod", "redy", '"redy"'), ("pod", "exit 256", "0 to 255"), ("namespace", "ready if a in b", "selector")],
)
def test_a_bad_state_is_reported_and_can_be_corrected(simulation: Cluster, place: str, value: str, cause: str) -> None:
    namespace = f"namespaces/{simulation.namespace}"
    simulation.steer(namespace, value if place == "namespace" else None)
    simulation.create("pods", "shop", **pod(state=value if place == "pod" else None))
    eventually(lambda: all(part in simulation.events("InvalidSimulationState") for part in ("Warning", place, cause)))
    assert simulation.phase(SHOP) == "Pending"
    simulation.steer(SHOP if place == "pod" else namespace, "ready")
    eventually(simulation.images, ["v1"])


def test_the_log_is_an_annotation(simulation: Cluster) -> None:
    simulation.create("pods", "shop", **pod())
    eventually(simulation.images, ["v1"])
    assert simulation.kubectl("logs", "shop") == ""
    simulation.patch(SHOP, metadata={"annotations": {"simulation.apiserver.test/log": "starting\nopen\n"}})
    assert simulation.kubectl("logs", "shop") == "starting\nopen\n"
    assert simulation.kubectl("logs", "shop", "--tail=1") == "open\n"


def test_a_status_written_by_hand_stays(simulation: Cluster) -> None:
    simulation.create("replicasets", "shop", spec=workload())
    simulation.await_status("replicasets/shop", readyReplicas=1)
    target = f"pods/{simulation.names('pods')[0]}"
    written = simulation.patch(f"{target}/status", status={"conditions": [{"type": "Ready", "status": "False"}]})
    simulation.steer(f"namespaces/{simulation.namespace}", "ready")
    simulation.await_status("replicasets/shop", readyReplicas=0)
    settles(lambda: simulation.get(target), written)


def test_an_ignored_field_gives_a_warning(simulation: Cluster) -> None:
    target = {"apiVersion": "example.com/v1", "kind": "Shop", "name": "shop"}
    autoscalers = f"/apis/autoscaling/v2/namespaces/{simulation.namespace}/horizontalpodautoscalers"
    simulation.create(autoscalers, "shop", spec={"scaleTargetRef": target, "maxReplicas": 1})
    eventually(lambda: "scaleTargetRef" in simulation.events("NotSimulated"))
    assert simulation.events("NotSimulated").startswith("Warning")


def test_a_pod_waits_for_its_resource_claim_and_gets_no_device(simulation: Cluster) -> None:
    simulation.create("pods", "shop", **pod(resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}]))
    simulation.create("pods", "younger", **pod())
    simulation.await_status("pods/younger", phase="Running")
    assert "nodeName" not in simulation.get(SHOP)["spec"]
    simulation.create(f"/apis/resource.k8s.io/v1/namespaces/{simulation.namespace}/resourceclaims", "gpu", spec={})
    simulation.await_status(SHOP, phase="Running")
    eventually(lambda: "device allocation" in simulation.events("NotSimulated"))
