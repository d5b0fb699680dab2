"""Makes a case of four to nine nodes, and of pods with random hard requirements."""

from collections.abc import Callable

from model import Case, Dice, Json

PODS = 48
HOST = "kubernetes.io/hostname"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
NODE_LABELS = {"zone": ["a", "b", "c"], "disk": ["ssd", "hdd"], "cores": ["2", "8", "16"]}
APPS = ["web", "db", "cache"]
EFFECTS = ["NoSchedule", "NoSchedule", "NoExecute", "PreferNoSchedule"]


def invent(dice: Dice) -> Case[Json]:
    nodes = [node(dice, f"n{number}") for number in range(dice.randint(4, 9))]
    return Case("pods", [pod(dice) for _ in range(PODS)], {"nodes": nodes})


def several(dice: Dice, make: Callable[[Dice], Json]) -> list[Json]:
    return [make(dice) for _ in range(dice.one(1, 1, 1, 2))]


def node(dice: Dice, name: str) -> Json:
    labels = dice.some({key: dice.choice(values) for key, values in NODE_LABELS.items()}, 0.8) | {HOST: name}
    room: Json = {
        "cpu": dice.one("2", "4", "16"),
        "memory": dice.one("4Gi", "16Gi"),
        "pods": dice.one("4", "20", "110"),
        "ephemeral-storage": "10Gi",
    }
    room |= dice.some({"example.com/gpu": "2"}, 0.5)
    keys: list[str] = dice.weighted([(4, []), (1, ["x"]), (1, ["y"]), (1, ["x", "y"])])
    taints = [{"key": key, "value": dice.one("1", "2"), "effect": dice.choice(EFFECTS)} for key in keys]
    return {
        "metadata": {"name": name, "labels": labels},
        "spec": {"taints": taints} | dice.some({"unschedulable": True}, 0.1),
        "status": {"capacity": room, "allocatable": room},
    }


def pod(dice: Dice) -> Json:
    affinity = dice.some({"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": several(dice, node_term)}}}, 0.25)
    affinity |= dice.some(
        {kind: {REQUIRED: several(dice, pod_term)} for kind in ("podAffinity", "podAntiAffinity")}, 0.15
    )
    containers = [with_host_port(dice, container(dice, "c"))]
    if dice.chance(0.2):
        containers.append(container(dice, "second"))
    init = with_host_port(dice, container(dice, "init")) | dice.some({"restartPolicy": "Always"}, 0.5)
    key = dice.choice(list(NODE_LABELS))
    spreads = {spread["topologyKey"]: spread for spread in several(dice, spread_constraint)}

    spec: Json = {"containers": containers, "affinity": affinity}
    spec |= dice.some({"tolerations": several(dice, toleration)}, 0.4)
    spec |= dice.some({"nodeSelector": {key: dice.choice(NODE_LABELS[key])}, "initContainers": [init]}, 0.15)
    spec |= dice.some({"topologySpreadConstraints": list(spreads.values())}, 0.3)
    return {"metadata": {"labels": {"app": dice.choice(APPS), "version": dice.one("1", "2")}}, "spec": spec}


def container(dice: Dice, name: str) -> Json:
    requests = dice.some({"cpu": dice.one("100m", "500m", "1", "3"), "memory": dice.one("128Mi", "1Gi", "3Gi")}, 0.4)
    requests |= dice.some({"ephemeral-storage": "6Gi"}, 0.05)
    limits = dice.some({"example.com/gpu": "1"}, 0.05)
    return {"name": name, "image": "app:1", "resources": {"requests": requests, "limits": limits}}


def with_host_port(dice: Dice, plain: Json) -> Json:
    port: Json = {"containerPort": 80, "hostPort": dice.one(80, 81)}
    port |= dice.some({"protocol": "UDP", "hostIP": dice.one("127.0.0.1", "127.0.0.2")}, 0.25)
    return plain | dice.some({"ports": [port]}, 0.2)


def requirement(dice: Dice, key: str, values: list[str]) -> Json:
    operator = dice.one("In", "In", "NotIn", "Exists", "DoesNotExist", *(["Gt", "Lt"] if key == "cores" else []))
    count = {"In": dice.one(1, 2), "Exists": 0, "DoesNotExist": 0}.get(operator, 1)
    return {"key": key, "operator": operator, "values": dice.sample(values, count)}


def node_requirement(dice: Dice) -> Json:
    return requirement(dice, *dice.choice(list(NODE_LABELS.items())))


def node_term(dice: Dice) -> Json:
    if dice.chance(0.8):
        return {"matchExpressions": several(dice, node_requirement)}
    by_name = {"key": "metadata.name", "operator": dice.one("In", "NotIn"), "values": [f"n{dice.randrange(4)}"]}
    return {"matchFields": [by_name]}


def pod_term(dice: Dice) -> Json:
    by_label: Json = {"matchLabels": {"app": dice.choice(APPS)}}
    selector = by_label if dice.chance(0.75) else {"matchExpressions": [requirement(dice, "app", APPS)]}
    term: Json = {"topologyKey": dice.one(HOST, "zone", "zone", "disk"), "labelSelector": selector}
    return term | dice.some({"matchLabelKeys": ["version"]}, 0.15)


def spread_constraint(dice: Dice) -> Json:
    policies = {"minDomains": dice.one(2, 4), "nodeAffinityPolicy": "Ignore", "nodeTaintsPolicy": "Honor"}
    constraint = pod_term(dice) | {"maxSkew": dice.one(1, 1, 2), "whenUnsatisfiable": "DoNotSchedule"}
    return constraint | dice.some(policies, 0.25)


def toleration(dice: Dice) -> Json:
    keyed = dice.one({"operator": "Exists"}, {"value": dice.one("1", "2")}) | {"key": dice.one("x", "y")}
    cordon = {"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}
    matching: Json = dice.weighted([(3, keyed), (1, {"operator": "Exists"}), (1, cordon)])
    return matching | dice.some({"effect": dice.choice(EFFECTS)}, 0.4)
