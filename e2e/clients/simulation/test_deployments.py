"""Deployments and ReplicaSets."""

from cluster import Cluster, eventually, settles
from objects import NODES, conditions, first_seen, has_ended, image, is_ready, owners, pod, totals, workload

SHOP = "deployments/shop"
PREFIX = "deployment.kubernetes.io/"
AVAILABLE = ("Available", "True", "MinimumReplicasAvailable")
ROLLED_OUT = ("Progressing", "True", "NewReplicaSetAvailable")


def deploy(cluster: Cluster, replicas: int, **spec: object) -> None:
    cluster.create("deployments", "shop", spec=workload(replicas=replicas, **spec))
    await_rollout(cluster, "v1", replicas)


def await_rollout(cluster: Cluster, image: str, replicas: int) -> None:
    eventually(cluster.images, [image] * replicas)
    generation = cluster.get(SHOP)["metadata"]["generation"]
    all_of = dict.fromkeys(["replicas", "updatedReplicas", "readyReplicas", "availableReplicas"], replicas)
    cluster.await_status(SHOP, observedGeneration=generation, unavailableReplicas=0, **all_of)
    eventually(lambda: sorted(conditions(cluster.get(SHOP))), [AVAILABLE, ROLLED_OUT])


def revisions(cluster: Cluster) -> dict[int, tuple[str, int]]:
    """The image and size of each revision."""
    sets = ((item["metadata"]["annotations"], item["spec"]) for item in cluster.items("replicasets"))
    return {int(notes[PREFIX + "revision"]): (image(spec["template"]), spec["replicas"]) for notes, spec in sets}


def test_a_deployment_owns_a_replica_set_which_owns_pods(cluster: Cluster) -> None:
    deploy(cluster, 3)
    deployment, [replica_set], pods = cluster.get(SHOP), cluster.items("replicasets"), cluster.items("pods")
    name = replica_set["metadata"]["name"]
    labels = {"app": "shop", "pod-template-hash": name.removeprefix("shop-")}
    assert conditions(deployment) == [AVAILABLE, ROLLED_OUT]
    assert deployment["metadata"]["annotations"] == {PREFIX + "revision": "1"}
    assert deployment["metadata"]["generation"] == 1
    assert owners(replica_set) == ["Deployment/shop"]
    assert replica_set["metadata"]["labels"] == replica_set["spec"]["selector"]["matchLabels"] == labels
    notes = {"revision": "1", "desired-replicas": "3", "max-replicas": "4"}
    assert replica_set["metadata"]["annotations"] == {PREFIX + key: value for key, value in notes.items()}
    assert replica_set["status"]["fullyLabeledReplicas"] == 3
    for item in pods:
        assert owners(item) == [f"ReplicaSet/{name}"]
        assert (item["metadata"]["generateName"], item["metadata"]["labels"]) == (f"{name}-", labels)
        assert item["spec"]["nodeName"] in NODES
    assert len({item["status"]["podIP"] for item in pods}) == 3
    eventually(lambda: cluster.events("ScalingReplicaSet"), f"Normal: Scaled up replica set {name} from 0 to 3")
    eventually(lambda: cluster.events("SuccessfulCreate").count("Created pod"), 3)
    cluster.delete(SHOP)
    eventually(lambda: cluster.names("replicasets") + cluster.names("pods"), [])


def test_a_rolling_update_rounds_surge_up_and_unavailability_down(cluster: Cluster) -> None:
    deploy(cluster, 5)
    with cluster.recording("pods") as pods, cluster.recording("replicasets") as sets:
        cluster.patch(SHOP, spec={"template": pod("v2")})
        await_rollout(cluster, "v2", 5)
    assert max(totals(sets, lambda item: item["spec"]["replicas"])) == 7
    assert min(totals(pods, is_ready)) >= 4
    assert len(first_seen(pods, bool)) == 10
    assert revisions(cluster) == {1: ("v1", 0), 2: ("v2", 5)}


def test_recreate_never_runs_two_versions(cluster: Cluster) -> None:
    deploy(cluster, 3, strategy={"type": "Recreate"})
    with cluster.recording("pods") as states:
        cluster.patch(SHOP, spec={"template": pod("v2")})
        await_rollout(cluster, "v2", 3)
    assert max(len({image(item) for item in state if not has_ended(item)}) for state in states) == 1


def test_a_stuck_rollout_times_out_and_is_undone(cluster: Cluster) -> None:
    deploy(cluster, 3, strategy={"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 0}})
    [original] = cluster.names("replicasets")
    cluster.patch(SHOP, spec={"template": pod("v2", "image-error")})
    cluster.await_status(SHOP, replicas=5, updatedReplicas=2, availableReplicas=3, unavailableReplicas=2)
    assert conditions(cluster.get(SHOP)) == [AVAILABLE, ("Progressing", "True", "ReplicaSetUpdated")]
    cluster.patch(SHOP, spec={"progressDeadlineSeconds": 1})
    eventually(lambda: conditions(cluster.get(SHOP)), [AVAILABLE, ("Progressing", "False", "ProgressDeadlineExceeded")])
    cluster.kubectl("rollout", "undo", SHOP)
    await_rollout(cluster, "v1", 3)
    assert "successfully rolled out" in cluster.kubectl("rollout", "status", SHOP)
    assert revisions(cluster) == {2: ("v2", 0), 3: ("v1", 3)}
    assert cluster.get(f"replicasets/{original}")["metadata"]["annotations"][PREFIX + "revision-history"] == "1"


def test_a_paused_deployment_scales_but_does_not_roll(cluster: Cluster) -> None:
    deploy(cluster, 1)
    cluster.patch(SHOP, spec={"paused": True, "replicas": 2, "template": pod("v2")})
    eventually(lambda: cluster.condition(SHOP, "Progressing"), ("Unknown", "DeploymentPaused"))
    settles(lambda: revisions(cluster), {1: ("v1", 2)})
    cluster.patch(SHOP, spec={"paused": False})
    await_rollout(cluster, "v2", 2)


def test_history_is_limited(cluster: Cluster) -> None:
    deploy(cluster, 1, revisionHistoryLimit=1)
    for version in ("v2", "v3"):
        cluster.patch(SHOP, spec={"template": pod(version)})
        await_rollout(cluster, version, 1)
    settles(lambda: revisions(cluster), {2: ("v2", 0), 3: ("v3", 1)})


def test_pods_are_available_after_min_ready_seconds(cluster: Cluster) -> None:
    for name, seconds in (("slow", 599), ("quick", 2)):
        cluster.create("deployments", name, spec=workload(pod(app=name), minReadySeconds=seconds))
    cluster.await_status("deployments/quick", availableReplicas=1)
    cluster.await_status("deployments/slow", readyReplicas=1, availableReplicas=0)


def test_scaling_down_removes_unready_pods_first(cluster: Cluster) -> None:
    deploy(cluster, 3)
    unready, healthy, crashing = cluster.names("pods")
    cluster.steer(f"pods/{unready}", "unready")
    cluster.steer(f"pods/{crashing}", "exit 9")
    cluster.await_status(SHOP, readyReplicas=1)
    assert cluster.condition(SHOP, "Available") == ("False", "MinimumReplicasUnavailable")
    cluster.patch(f"{SHOP}/scale", spec={"replicas": 1})
    eventually(lambda: cluster.names("pods"), [healthy])
    assert revisions(cluster) == {1: ("v1", 1)}


def test_a_replica_set_adopts_releases_and_replaces_pods(cluster: Cluster) -> None:
    cluster.create("pods", "stray", **pod())
    eventually(cluster.images, ["v1"])
    cluster.create("replicasets", "shop", spec=workload(pod("v2"), replicas=2))
    eventually(cluster.images, ["v2", "v1"])
    eventually(lambda: owners(cluster.get("pods/stray")), ["ReplicaSet/shop"])
    cluster.delete(f"pods/{cluster.names('pods')[0]}")
    cluster.patch("pods/stray", metadata={"labels": {"app": "debug"}})
    eventually(cluster.images, ["v2", "v2", "v1"])
    eventually(lambda: owners(cluster.get("pods/stray")), [])


def test_a_deployment_adopts_an_orphaned_replica_set(cluster: Cluster) -> None:
    deploy(cluster, 2)
    pods = cluster.names("pods")
    cluster.delete(f"{SHOP}?propagationPolicy=Orphan")
    eventually(lambda: cluster.names("deployments"), [])
    deploy(cluster, 2)
    assert [owners(item) for item in cluster.items("replicasets")] == [["Deployment/shop"]]
    assert cluster.names("pods") == pods
