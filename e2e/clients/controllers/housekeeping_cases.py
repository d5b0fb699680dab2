"""Makes a case about owners, namespaces, quotas, volumes, accounts, roles or nodes: a set-up, and three to six steps.

Left out on purpose, because real controllers race there or are not imitated: cycles of owners, invalid owner
references, roles that select each other, nodes that are not ready, `Recycle`, two claims that wait for one volume,
and what a real quota notices only at its recount after five minutes.
"""

import itertools
from collections.abc import Callable

from lockstep import Step
from model import STATE_ANNOTATION, Case, Dice, Json, merged
from servers import type_of
from side import HOLD, Request

CLAIMS = "persistentvolumeclaims"
VOLUMES = "persistentvolumes"

# A resource and a name.
type Target = tuple[str, str]
# Ways to make a request, each with its weight.
type Moves = list[tuple[int, Callable[[], Request]]]


def invent(dice: Dice, number: int) -> Case[Step]:
    generators = [nodes, *[volumes] * 4, *[owners] * 3, *[namespaces, quotas, accounts] * 2, roles]
    generator = generators[number % len(generators)]
    return Case(generator.__name__, generator(dice))


def random_steps(dice: Dice, moves: Moves) -> list[Step]:
    return [[dice.weighted(moves)()] for _ in range(dice.randint(3, 6))]


def maybe_held(dice: Dice, share: float, body: Json) -> Json:
    finalizers = dice.one([HOLD], [HOLD], [HOLD, "example.com/other"])
    return merged(body, {"metadata": dice.some({"finalizers": finalizers}, share)})


def overwrite_finalizers(dice: Dice, target: Target) -> Request:
    return Request("patch", *target, {"metadata": {"finalizers": dice.one(None, None, [HOLD])}})


def pod(spec: Json, resources: Json | None = None) -> Json:
    usual = {
        "containers": [{"name": "c", "image": "app:1", "resources": resources or {}}],
        "nodeName": "node-0",
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 5,
    }
    return {"spec": usual | spec}


def mounting(claim_name: str) -> Json:
    return {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim_name}}]}


def in_state(state: str) -> Json:
    return {"metadata": {"annotations": {STATE_ANNOTATION: state}}}


def claim(size: str) -> Json:
    resources = {"requests": {"storage": size}}
    return {"spec": {"storageClassName": "NAMESPACE-a", "accessModes": ["ReadWriteOnce"], "resources": resources}}


def owners(dice: Dice) -> list[Step]:
    """An object is owned only by earlier ones, and the cluster-scoped ones come first."""
    targets = [("clusterroles", f"NAMESPACE-{number}") for number in range(dice.one(0, 0, 1, 2))]
    for number in range(dice.randint(3, 6)):
        targets.append((dice.one("configmaps", "configmaps", "secrets", "widgets"), f"o{number}"))
    missing_owner = "clusterroles", "NAMESPACE-gone"

    def reference(resource: str, name: str) -> Json:
        blocks = dice.one(None, False, True, True)
        return type_of(resource) | {"name": name, "uid": f"UID({resource}/{name})", "blockOwnerDeletion": blocks}

    def ownership(index: int) -> Json:
        chosen = dice.sample(targets[max(0, index - 3) : index], min(index, dice.one(0, 1, 1, 1, 1, 2, 2, 3)))
        if dice.chance(0.1):
            chosen.append(missing_owner)
        return {"metadata": {"ownerReferences": [reference(*owner) for owner in chosen]}}

    def create(index: int) -> Request:
        return Request("create", *targets[index], maybe_held(dice, 0.35, ownership(index)))

    def delete() -> Request:
        early = min(dice.randrange(len(targets)), dice.randrange(len(targets)))
        policy = dice.one(None, "Background", "Foreground", "Foreground", "Orphan")
        return Request("delete", *targets[early], {"propagationPolicy": policy})

    def adopt() -> Request:
        index = dice.randrange(1, len(targets))
        return Request("patch", *targets[index], ownership(index))

    setup: list[Step] = [[]]
    for request in map(create, range(len(targets))):
        setup[-1].append(request)
        # The collector acts at once on a missing owner, so the step ends there.
        if missing_owner[1] in repr(request):
            setup.append([])

    moves: Moves = [
        (5, delete),
        (2, lambda: Request("release", *dice.choice(targets))),
        (1, lambda: overwrite_finalizers(dice, dice.choice(targets))),
        (1, adopt),
        (1, lambda: create(dice.randrange(len(targets)))),
    ]
    return [step for step in setup if step] + random_steps(dice, moves)


def namespaces(dice: Dice) -> list[Step]:
    bodies: dict[Target, Json] = {
        ("configmaps", "a"): {},
        ("configmaps", "b"): {},
        ("secrets", "a"): {},
        ("widgets", "a"): {},
        ("serviceaccounts", "a"): {},
        (CLAIMS, "a"): claim("1Gi"),
        ("services", "a"): {"spec": {"ports": [{"port": 80}]}},
        ("pods", "a"): pod({}),
        ("pods", "b"): pod(mounting("a")),
    }
    content = sorted(dice.sample(list(bodies), dice.randint(2, 5)), key=list(bodies).index)
    namespace = "namespaces", "NAMESPACE"
    setup = [Request("create", *target, maybe_held(dice, 0.6, bodies[target])) for target in content]
    if dice.chance(0.3):
        setup.append(Request("hold", *namespace))

    delete = Request("delete", *namespace, {"propagationPolicy": dice.one(None, None, "Foreground", "Orphan")})
    moves: Moves = [
        (3, lambda: Request("release", *dice.choice(content))),
        (3, lambda: overwrite_finalizers(dice, dice.choice(content))),
        (1, lambda: delete),
        (1, lambda: Request("create", "configmaps", "late")),
        (1, lambda: Request("release", *namespace)),
    ]
    return [setup, [delete], *random_steps(dice, moves)[:5]]


def quotas(dice: Dice) -> list[Step]:
    created: list[Target] = []

    def pod_limits() -> Json:
        limits = {"pods": dice.one("1", "3", "9"), "requests.cpu": dice.one("500m", "4")}
        return {"pods": "9"} | dice.some(limits | {"limits.memory": "2Gi", "memory": "1500Mi"}, 0.4)

    def all_limits() -> Json:
        counted = {
            "count/pods": "5",
            "configmaps": dice.one("2", "9"),
            "count/secrets": "2",
            "count/widgets.example.com": "2",
            "services": "2",
            "services.nodeports": "3",
            "services.loadbalancers": "1",
            CLAIMS: "2",
            "requests.storage": "5Gi",
            "NAMESPACE-a.storageclass.storage.k8s.io/requests.storage": "3Gi",
            "requests.example.com/gpu": "2",
            "requests.ephemeral-storage": "1Gi",
        }
        uncounted = {"count/gadgets.example.com": "1", "limits.example.com/gpu": "2"}
        return pod_limits() | dice.some(counted, 0.5) | dice.some(uncounted, 0.06)

    def create_scoped_quota() -> Request:
        classes = {
            "scopeName": "PriorityClass",
            "operator": dice.one("In", "NotIn"),
            "values": ["system-node-critical"],
        }
        by_class: Json = {"scopeSelector": {"matchExpressions": [classes]}}
        by_name: Json = {"scopes": [dice.one("Terminating", "NotTerminating", "NotBestEffort")]}
        return Request(
            "create", "resourcequotas", "scoped", {"spec": dice.one(by_name, by_class) | {"hard": pod_limits()}}
        )

    def change_limits() -> Request:
        hard = dice.some({"pods": None, "services": None}) | all_limits()
        return Request("patch", "resourcequotas", "all", {"spec": {"hard": hard}})

    def new_pod() -> Json:
        amounts: Json = {"cpu": dice.one("100m", "250m", "1"), "memory": dice.one("64Mi", "1G")}
        amounts |= dice.some({"example.com/gpu": "1", "ephemeral-storage": "100Mi"}, 0.2)
        helper: Json = {"name": "init", "image": "app:1", "resources": {"limits": {"cpu": "300m", "memory": "128Mi"}}}
        helper |= dice.some({"restartPolicy": "Always"}, 0.5)
        options = {
            "activeDeadlineSeconds": 3000,
            "priorityClassName": "system-node-critical",
            "initContainers": [helper],
        }
        return pod(dice.some(options, 0.25), dice.some({"limits": amounts}, 0.8))

    def new_service() -> Json:
        ports = [{"name": f"p{port}", "port": port} for port in dice.one([80], [80, 81])]
        return {"spec": {"type": dice.one("ClusterIP", "NodePort", "LoadBalancer"), "ports": ports}}

    def create() -> Request:
        bodies = {"pods": new_pod(), "services": new_service(), CLAIMS: claim(dice.one("1Gi", "2500M"))}
        resource = dice.one(*["pods"] * 4, "services", "services", CLAIMS, "configmaps", "secrets", "widgets")
        created.append((resource, f"o{len(created)}"))
        return Request("create", *created[-1], maybe_held(dice, 0.25, bodies.get(resource, {})))

    def change() -> Request:
        resource, name = dice.choice(created)
        match resource:
            case "pods":
                return Request("patch", resource, name, in_state(dice.one("exit 0", "exit 1")))
            case "services":
                return Request("patch", resource, name, {"spec": {"type": dice.one("ClusterIP", "NodePort")}})
            case _:
                return Request("release", resource, name)

    setup = [create() for _ in range(dice.randint(2, 5))]
    moves: Moves = [
        (3, create),
        (3, change),
        (3, lambda: Request("delete", *dice.choice(created))),
        (1, lambda: Request("release", *dice.choice(created))),
        (1, create_scoped_quota),
        (1, change_limits),
    ]
    quota = Request("create", "resourcequotas", "all", {"spec": {"hard": all_limits()}})
    return [setup, [quota], *random_steps(dice, moves)]


def volumes(dice: Dice) -> list[Step]:
    # No two volumes have the same size, so that one of them fits best.
    sizes = {"NAMESPACE-1": "2Gi", "NAMESPACE-2": "3Gi", "NAMESPACE-3": "5Gi"}
    unusual: Json = {"storageClassName": "NAMESPACE-b", "volumeMode": "Block"}
    without_uid: Json = {"claimRef": {"uid": None, "resourceVersion": None}}
    user = pod(mounting("a") | {"nodeName": "", "nodeSelector": {"kubernetes.io/hostname": "node-0"}})
    use = Request("create", "pods", "user", user)

    def claim_name() -> str:
        return dice.one("a", "a", "a", "b")

    def volume_name() -> str:
        return dice.weighted([(4, "NAMESPACE-1"), (1, "NAMESPACE-2")])

    def claim_or_volume() -> Target:
        return dice.one((CLAIMS, claim_name()), (VOLUMES, volume_name()))

    def create_class(name: str) -> Request:
        body = {
            "provisioner": dice.weighted([(2, "kubernetes.io/no-provisioner"), (1, "example.com/disks")]),
            "allowVolumeExpansion": True,
            "volumeBindingMode": dice.weighted([(3, "Immediate"), (1, "WaitForFirstConsumer")]),
            "reclaimPolicy": dice.one("Delete", "Retain"),
        }
        return Request("create", "storageclasses", name, body)

    def create_volume(name: str) -> Request:
        sources: list[Json] = [
            {"csi": {"driver": "example.com", "volumeHandle": name}},
            {"nfs": {"server": "nfs.invalid", "path": "/"}},
            # Never below /tmp, because the real binder would remove that path from this machine's disk.
            {"hostPath": {"path": "/nowhere/NAMESPACE"}},
        ]
        spec = dice.choice(sources) | {
            "storageClassName": "NAMESPACE-a",
            "capacity": {"storage": sizes[name]},
            "persistentVolumeReclaimPolicy": dice.one("Retain", "Retain", "Delete"),
            "accessModes": dice.one(["ReadWriteOnce"], ["ReadWriteOnce"], ["ReadWriteOnce", "ReadWriteMany"]),
        }
        spec |= dice.some(unusual, 0.08)
        spec |= dice.some({"claimRef": {"namespace": "NAMESPACE", "name": claim_name()}}, 0.15)
        labels = {"tier": dice.one("gold", "gold", "iron")}
        return Request("create", VOLUMES, name, {"metadata": {"labels": labels}, "spec": spec})

    def create_claim(name: str) -> Request:
        spec = dice.some(unusual | {"accessModes": ["ReadWriteMany"]}, 0.08)
        spec |= dice.some({"selector": {"matchLabels": {"tier": "gold"}}, "volumeName": volume_name()}, 0.2)
        return Request(
            "create", CLAIMS, name, merged(claim(dice.one("1Gi", "1Gi", "1500Mi", "2500Mi")), {"spec": spec})
        )

    def edit_volume() -> Request:
        spec = dice.one(
            {"claimRef": None}, without_uid, {"persistentVolumeReclaimPolicy": dice.one("Retain", "Delete")}
        )
        patch: Json = {"spec": spec} if dice.chance(0.8) else {"metadata": {"labels": {"tier": "gold"}}}
        return Request("patch", VOLUMES, volume_name(), patch)

    def restore(deletion: Request) -> Request:
        patch: Json
        if deletion.resource == VOLUMES:
            binding = dice.one({"claimRef": None}, without_uid) if dice.chance(0.75) else {}
            patch = {"spec": binding | dice.some(unusual)}
        else:
            patch = dice.some({"metadata": {"annotations": None}})
        return Request("restore", deletion.resource, deletion.name, patch)

    moves: Moves = [
        (6, lambda: Request("delete", *claim_or_volume())),
        (6, lambda: Request("purge", *claim_or_volume())),
        (4, lambda: Request("purge", VOLUMES, "NAMESPACE-1")),
        (6, edit_volume),
        (4, lambda: create_claim(claim_name())),
        (4, lambda: create_volume(dice.choice(list(sizes)))),
        (1, lambda: overwrite_finalizers(dice, claim_or_volume())),
        (1, lambda: Request("hold", *claim_or_volume())),
        (2, lambda: use),
        (1, lambda: Request("patch", "pods", "user", in_state("exit 0"))),
        (1, lambda: Request("delete", "pods", "user")),
        (2, lambda: Request("patch", CLAIMS, "a", {"spec": {"resources": {"requests": {"storage": "9Gi"}}}})),
    ]
    steps = random_steps(dice, moves)
    for [earlier], later in itertools.pairwise(steps):
        if earlier.verb in ("delete", "purge") and earlier.resource != "pods" and dice.chance(0.65):
            later[0] = restore(earlier)

    setup = [create_class(name) for name in ("NAMESPACE-a", "NAMESPACE-b") if dice.chance(0.8)]
    setup += [create_volume(name) for name in list(sizes)[: dice.weighted([(1, 0), (4, 1), (3, 2)])]]
    openings: list[tuple[int, list[Step]]] = [(3, []), (2, [[use]]), (1, [[Request("hold", CLAIMS, "a")]])]
    return [setup, [create_claim("a")], *dice.weighted(openings), *steps]


def accounts(dice: Dice) -> list[Step]:
    root_ca = "configmaps", "kube-root-ca.crt"
    old = "b2xk"

    def account_name() -> str:
        return dice.one("default", "robot", "robot")

    def secret_name() -> str:
        return dice.one("one", "one", "two")

    def anything() -> Target:
        return dice.one(root_ca, ("serviceaccounts", account_name()), ("secrets", secret_name()))

    def create_account() -> Request:
        body = dice.some({"secrets": [{"name": "one"}, {"name": "other"}]}, 0.4)
        return Request("create", "serviceaccounts", "robot", maybe_held(dice, 0.2, body))

    def create_secret(name: str) -> Request:
        account = account_name()
        annotations: Json = {"kubernetes.io/service-account.name": account}
        uid = dice.one("stale", f"UID(serviceaccounts/{account})")
        annotations |= dice.some({"kubernetes.io/service-account.uid": uid}, 0.25)
        # A token without an account is kept on purpose, for suites that were written for envtest.
        keys = ["ca.crt", "namespace", "extra", *(["token"] if account == "default" else [])]
        body = {
            "type": "kubernetes.io/service-account-token",
            "metadata": {"annotations": annotations},
            "data": dice.some(dict.fromkeys(keys, old), 0.2),
        }
        return Request("create", "secrets", name, maybe_held(dice, 0.15, body))

    def edit_secret() -> Request:
        data = {dice.one("token", "ca.crt", "namespace"): dice.one(None, old)}
        return Request("patch", "secrets", secret_name(), {"data": data})

    def edit_account() -> Request:
        patches: list[Json] = [{"secrets": [{"name": secret_name()}]}, {"automountServiceAccountToken": False}]
        return Request("patch", "serviceaccounts", account_name(), dice.choice(patches))

    def edit_root_ca() -> Request:
        patches: list[Json] = [
            {"data": {"ca.crt": dice.one(None, "old")}},
            {"data": {"extra": "1"}},
            {"binaryData": {"more": old}},
            {"metadata": {"labels": {"team": "a"}}},
            {"metadata": {"annotations": dice.one(None, {"kubernetes.io/description": "mine"}, {"team": "a"})}},
        ]
        return Request("patch", *root_ca, dice.choice(patches))

    moves: Moves = [
        (5, lambda: Request("delete", *anything())),
        (1, create_account),
        (2, lambda: create_secret(secret_name())),
        (1, lambda: Request("hold" if dice.chance(0.5) else "release", *anything())),
        (1, edit_secret),
        (1, edit_account),
        (2, edit_root_ca),
    ]
    return [[create_account()], [create_secret("one")], *random_steps(dice, moves)]


def roles(dice: Dice) -> list[Step]:
    # A role selects only roles of lower tiers.
    tiers = {"NAMESPACE-a": 0, "NAMESPACE-b": 0, "NAMESPACE-c": 0, "NAMESPACE-middle": 1, "NAMESPACE-top": 2}
    all_rules: list[Json] = [{"nonResourceURLs": ["/healthz"], "verbs": ["get"]}]
    for resource, verbs in itertools.product(["pods", "secrets"], [["get"], ["get", "list"], ["list", "get"]]):
        all_rules.append({"apiGroups": [""], "resources": [resource], "verbs": verbs})

    def any_role() -> Target:
        return "clusterroles", dice.choice(list(tiers))

    def rules() -> Json:
        return {"rules": dice.choices(all_rules, k=dice.one(0, 1, 1, 2, 3))}

    def selector(tier: int) -> Json:
        operator = dice.weighted([(2, "Exists"), (2, "DoesNotExist"), (1, "In"), (1, "NotIn")])
        by_team = {"key": "team", "operator": operator, "values": ["x"] if operator.endswith("In") else []}
        by_tier: Json = {"matchLabels": {"NAMESPACE": str(dice.randrange(tier))}}
        return by_tier | dice.some({"matchExpressions": [by_team]}, 0.5)

    def aggregation(name: str) -> Json:
        return {"aggregationRule": {"clusterRoleSelectors": [selector(tiers[name]) for _ in range(dice.one(1, 2))]}}

    def create(name: str) -> Request:
        body = aggregation(name) | dice.some(rules(), 0.2) if tiers[name] else rules()
        labels = {"NAMESPACE": str(tiers[name]), "team": dice.one("x", "y", None)}
        return Request(
            "create", "clusterroles", name, maybe_held(dice, 0.15, merged(body, {"metadata": {"labels": labels}}))
        )

    def reselect() -> Request:
        name = dice.one("NAMESPACE-middle", "NAMESPACE-top")
        return Request(
            "patch", "clusterroles", name, aggregation(name) if dice.chance(0.67) else {"aggregationRule": None}
        )

    def relabel() -> Request:
        labels = dice.one({"team": dice.one("x", "y", None)}, {"NAMESPACE": None})
        return Request("patch", *any_role(), {"metadata": {"labels": labels}})

    moves: Moves = [
        (2, lambda: Request("delete", *any_role())),
        (2, lambda: Request("patch", *any_role(), rules())),
        (2, reselect),
        (2, relabel),
        (1, lambda: create(dice.choice(list(tiers)))),
    ]
    return [[create(name) for name in tiers], *random_steps(dice, moves)]


def nodes(dice: Dice) -> list[Step]:
    node = "nodes", "NAMESPACE"
    pod_names = ["a", "b", "c"]
    labels = {"kubernetes.io/hostname": "NAMESPACE", "kubernetes.io/os": "linux"}
    create_node = Request("create", *node, {"metadata": {"labels": labels}})

    def toleration() -> Json:
        matches: list[Json] = [
            {"operator": "Exists"},
            {"key": "a", "operator": "Exists"},
            {"key": dice.one("a", "b"), "value": dice.one("1", "2")},
        ]
        effects: list[Json] = [{}, {"effect": "NoSchedule"}]
        effects += [{"effect": "NoExecute", "tolerationSeconds": seconds} for seconds in (None, 0, 3000)]
        return dice.choice(matches) | dice.choice(effects)

    def create_pod(name: str) -> Request:
        tolerations = [toleration() for _ in range(dice.one(0, 1, 1, 2))]
        body = pod({"nodeName": "NAMESPACE", "tolerations": tolerations, "terminationGracePeriodSeconds": 3000})
        state = dice.one("ready", "ready", "ready", "exit 0", "image-error", "ready stops in 3000s")
        return Request("create", "pods", name, maybe_held(dice, 0.4, body | in_state(state)))

    def taint() -> Request:
        taints = [
            {"key": key, "value": dice.one("1", "2"), "effect": dice.one("NoExecute", "NoExecute", "NoSchedule")}
            for key in dice.one([], ["a"], ["a"], ["b"], ["a", "b"])
        ]
        return Request("patch", *node, {"spec": {"taints": taints}})

    def report_pressure() -> Request:
        kind = dice.one("MemoryPressure", "DiskPressure", "NetworkUnavailable")
        conditions = [{"type": "Ready", "status": "True"}, {"type": kind, "status": dice.one("True", "True", "False")}]
        return Request("patch-status", *node, {"conditions": conditions})

    def release_pod() -> Request:
        return Request("release", "pods", dice.choice(pod_names))

    moves: Moves = [
        (4, taint),
        (2, lambda: Request("patch", *node, {"spec": {"unschedulable": dice.one(True, True, None)}})),
        (2, lambda: Request("delete", *node)),
        (1, report_pressure),
        (1, lambda: Request("delete", "pods", dice.choice(pod_names))),
        (1, release_pod),
    ]
    steps = random_steps(dice, moves)
    for [earlier], later in itertools.pairwise(steps):
        if (earlier.verb, earlier.resource) == ("delete", "nodes"):
            later[0] = dice.one(create_node, create_node, release_pod())
    return [[create_node], [create_pod(name) for name in pod_names], *steps]
