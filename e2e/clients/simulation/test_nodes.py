"""Scheduling, DaemonSets, budgets, and nodes that come and go."""

from collections.abc import Callable

from cluster import Cluster, eventually, settles
from objects import NODES, claim, condition, is_active, is_ready, owners, pod, totals, workload

AddNode = Callable[..., str]
AGENT = "daemonsets/agent"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
TAINT = {"key": "reserved", "effect": "NoSchedule"}


def hosts(cluster: Cluster, app: str = "shop") -> list[str]:
    """The node of each pod, or "" for one that is not ready."""
    return sorted(item["spec"]["nodeName"] if is_ready(item) else "" for item in cluster.items("pods", f"app={app}"))


def await_unschedulable(cluster: Cluster, target: str, why: str) -> None:
    eventually(lambda: why in condition(cluster.get(target), "PodScheduled")["message"])
    assert cluster.condition(target, "PodScheduled") == ("False", "Unschedulable")


def test_a_pod_waits_for_a_node_that_it_selects(cluster: Cluster, add_node: AddNode) -> None:
    term = {"matchExpressions": [{"key": "pool", "operator": "In", "values": [cluster.namespace]}]}
    cluster.create("pods", "shop", **pod(affinity={"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}))
    await_unschedulable(cluster, "pods/shop", "0/3 nodes are available: 3 node(s) didn't match Pod's node affinity")
    eventually(lambda: cluster.events("FailedScheduling").startswith("Warning"))
    node = add_node("a", spec={"taints": [TAINT]})
    settles(lambda: hosts(cluster), [""])
    cluster.patch(f"nodes/{node}", spec={"taints": None})
    eventually(lambda: hosts(cluster), [node])


def test_a_pod_waits_for_room(cluster: Cluster, add_node: AddNode) -> None:
    node = add_node("a", status={"capacity": {"cpu": "3"}})
    large = pod(nodeSelector={"pool": cluster.namespace})
    large["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "2"}}
    cluster.create("pods", "early", **large)
    eventually(lambda: hosts(cluster), [node])
    cluster.create("pods", "late", **large)
    await_unschedulable(cluster, "pods/late", "1 Insufficient cpu")
    cluster.delete("pods/early")
    eventually(lambda: hosts(cluster), [node])


def test_free_room_goes_by_priority_and_then_by_age(simulation: Cluster) -> None:
    name = simulation.namespace
    simulation.create("priorityclasses", name, value=1000, preemptionPolicy="Never")
    large = pod(nodeSelector={"kubernetes.io/hostname": "node-1"})
    large["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "20"}}
    simulation.create("replicasets", "a", spec=workload(large))
    eventually(simulation.images, ["v1"])
    for waiting, priority in {"old": "", "new": "", "urgent": name}.items():
        simulation.create("pods", waiting, spec=large["spec"] | {"priorityClassName": priority})
        await_unschedulable(simulation, f"pods/{waiting}", "Insufficient cpu")
    simulation.delete("pods?labelSelector=app&gracePeriodSeconds=0")
    for winner in ("urgent", "old", "new"):
        simulation.await_status(f"pods/{winner}", phase="Running")
        simulation.delete(f"pods/{winner}")


def test_attempts_to_schedule_share_an_event(private: Cluster) -> None:
    private.create("pods", "shop", **pod(nodeSelector={"pool": "none"}))
    await_unschedulable(private, "pods/shop", "0/3 nodes")
    private.delete("nodes/node-2")
    eventually(lambda: [(it["message"][:9], it["count"]) for it in private.items("events")], [("0/2 nodes", 2)])


def test_anti_affinity_allows_one_pod_per_node(cluster: Cluster) -> None:
    term = {"labelSelector": {"matchLabels": {"app": "shop"}}, "topologyKey": "kubernetes.io/hostname"}
    template = pod(affinity={"podAntiAffinity": {REQUIRED: [term]}})
    cluster.create("replicasets", "shop", spec=workload(template, replicas=5))
    settles(lambda: hosts(cluster), ["", "", *NODES])


def test_a_host_port_is_given_once_per_node(cluster: Cluster) -> None:
    for protocol in ("TCP", "UDP"):
        template = pod(app=protocol)
        template["spec"]["containers"][0]["ports"] = [{"containerPort": 53, "hostPort": 53, "protocol": protocol}]
        cluster.create("replicasets", protocol.lower(), spec=workload(template, replicas=4))
    settles(lambda: [hosts(cluster, "TCP"), hosts(cluster, "UDP")], [["", *NODES]] * 2)
    eventually(lambda: "3 node(s) didn't have free ports" in cluster.events("FailedScheduling"))
    assert cluster.events("NotSimulated") == ""


def test_gates_and_other_schedulers_are_respected(cluster: Cluster) -> None:
    cluster.create("pods", "custom", **pod(schedulerName="custom"))
    cluster.create("pods", "held", **pod(schedulingGates=[{"name": "example.com/quota"}]))
    settles(cluster.images, [None, None])
    cluster.patch("pods/held", spec={"schedulingGates": None})
    eventually(cluster.images, [None, "v1"])
    cluster.create("pods/custom/binding", "custom", target={"name": "node-1"})
    eventually(cluster.images, ["v1", "v1"])


def test_pods_go_with_their_node(cluster: Cluster, add_node: AddNode) -> None:
    old = add_node("a")
    cluster.create("replicasets", "shop", spec=workload(pod(nodeSelector={"pool": cluster.namespace})))
    eventually(lambda: hosts(cluster), [old])
    new = add_node("b")
    cluster.delete(f"nodes/{old}")
    eventually(lambda: hosts(cluster), [new])


def test_a_taint_evicts_the_pods_that_do_not_tolerate_it(cluster: Cluster, add_node: AddNode) -> None:
    node, taint = add_node("a"), {"key": "repair", "effect": "NoExecute"}
    for name, seconds in {"brief": 1, "patient": 3600, "tolerant": None}.items():
        cluster.create("pods", name, **pod(nodeName=node, tolerations=[{**taint, "tolerationSeconds": seconds}]))
    cluster.create("pods", "plain", {"finalizers": ["example.com/keep"]}, spec=pod(nodeName=node)["spec"])
    eventually(cluster.images, ["v1"] * 4)
    cluster.patch(f"nodes/{node}", spec={"taints": [taint]})
    eventually(lambda: cluster.condition("pods/plain", "DisruptionTarget"), ("True", "DeletionByTaintManager"))
    cluster.patch("pods/plain", metadata={"finalizers": None})
    settles(lambda: cluster.names("pods"), ["patient", "tolerant"])
    cluster.patch(f"nodes/{node}", spec={"taints": None})
    said = [
        f"Marking for deletion Pod {cluster.namespace}/plain",
        f"Cancelling deletion of Pod {cluster.namespace}/patient",
    ]
    eventually(lambda: all(line in cluster.events("TaintManagerEviction") for line in said))


def test_events_name_their_source(cluster: Cluster) -> None:
    cluster.create("daemonsets", "agent", spec=workload(pod(nodeSelector={"kubernetes.io/hostname": "node-1"})))
    cluster.create("persistentvolumeclaims", "data", spec=claim(storageClassName=""))
    expected = {
        "SuccessfulCreate": {"component": "daemonset-controller"},
        "FailedBinding": {"component": "persistentvolume-controller"},
        "Started": {"component": "kubelet", "host": "node-1"},
    }
    eventually(
        lambda: {it["reason"]: it["source"] for it in cluster.items("events") if it["reason"] in expected}, expected
    )


def test_daemons_follow_labels_and_taints_but_not_cordons(cluster: Cluster, add_node: AddNode) -> None:
    cordoned, tainted = add_node("a", spec={"unschedulable": True}), add_node("b", spec={"taints": [TAINT]})
    tolerant = pod(app="tolerant", nodeSelector={"pool": cluster.namespace}, tolerations=[TAINT])
    cluster.create("daemonsets", "agent", spec=workload())
    cluster.create("daemonsets", "tolerant", spec=workload(tolerant))
    eventually(lambda: hosts(cluster), [*NODES, cordoned])
    eventually(lambda: hosts(cluster, "tolerant"), [cordoned, tainted])
    cluster.await_status(AGENT, desiredNumberScheduled=4, currentNumberScheduled=4, numberReady=4, numberMisscheduled=0)
    cluster.patch(f"nodes/{cordoned}", metadata={"labels": {"pool": "other"}})
    eventually(lambda: hosts(cluster, "tolerant"), [tainted])


def test_daemons_roll_one_at_a_time_and_back(cluster: Cluster) -> None:
    cluster.create("daemonsets", "agent", spec=workload())
    eventually(cluster.images, ["v1"] * 3)
    with cluster.recording("pods") as states:
        cluster.patch(AGENT, spec={"template": pod("v2")})
        eventually(cluster.images, ["v2"] * 3)
    assert (min(totals(states, is_ready)), max(totals(states, is_active))) == (2, 3)
    assert owners(states[-1][0]) == ["DaemonSet/agent"]
    cluster.await_status(AGENT, observedGeneration=2, updatedNumberScheduled=3, numberAvailable=3)
    cluster.kubectl("rollout", "undo", AGENT)
    eventually(cluster.images, ["v1"] * 3)
    assert sorted(item["revision"] for item in cluster.items("controllerrevisions")) == [2, 3]


def test_on_delete_updates_only_deleted_daemons(cluster: Cluster) -> None:
    cluster.create("daemonsets", "agent", spec=workload(updateStrategy={"type": "OnDelete"}))
    eventually(cluster.images, ["v1"] * 3)
    cluster.patch(AGENT, spec={"template": pod("v2")})
    cluster.await_status(AGENT, observedGeneration=2)
    cluster.delete(f"pods/{cluster.names('pods')[0]}")
    settles(lambda: sorted(cluster.images(), key=str), ["v1", "v1", "v2"])


def test_a_budget_limits_evictions_and_a_drain(cluster: Cluster, add_node: AddNode) -> None:
    app, budget, old = cluster.namespace, "poddisruptionbudgets/shop", add_node("a")
    spec = workload(pod(app=app, nodeSelector={"pool": app}), replicas=2)
    cluster.create("deployments", "shop", spec=spec)
    cluster.create("poddisruptionbudgets", "shop", spec={"selector": spec["selector"], "maxUnavailable": "30%"})
    cluster.await_status(budget, expectedPods=2, currentHealthy=2, desiredHealthy=1, disruptionsAllowed=1)
    cluster.patch(f"nodes/{old}", spec={"unschedulable": True})
    eventually(lambda: "taints" in cluster.get(f"nodes/{old}")["spec"])

    def evict(name: str) -> str:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        return cluster.refusal("POST", f"pods/{name}/eviction", eviction)[:3]

    assert [evict(name) for name in cluster.names("pods")] == ["", "429"]
    cluster.await_status(budget, currentHealthy=1, disruptionsAllowed=0)
    assert cluster.condition(budget, "DisruptionAllowed") == ("False", "InsufficientPods")
    new = add_node("b")
    eventually(lambda: cluster.condition(budget, "DisruptionAllowed"), ("True", "SufficientPods"))
    cluster.kubectl("drain", old, f"--pod-selector=app={app}")
    eventually(lambda: hosts(cluster, app), [new, new])
