"""Makes a case with one workload, and three to six changes to it and its pods."""

import itertools
import time
from collections.abc import Callable
from functools import partial

from lockstep import Step
from model import STATE_ANNOTATION, Case, Dice, Json
from side import HOLD, Request, Verb

NAME = "web"
LABELS = {"app": NAME}
KINDS = [(3, "deployments"), (2, "statefulsets"), (2, "jobs"), (2, "daemonsets"), (1, "replicasets"), (1, "cronjobs")]
BATCH_KINDS = ("jobs", "cronjobs")
# The simulated state of a pod by the end of its image's tag. `ok` has the default state, and `huge` fits no node.
STATES = {
    "unready": "unready",
    "crash": "exit 1",
    "missing": "image-error",
    "runs": "ready",
    "lingers": "ready stops in 3000s",
}
HOUR = 3600
YESTERDAY = int(time.time()) // HOUR * HOUR - 24 * HOUR

# Ways to make a step, each with its weight.
type Moves = list[tuple[int, Callable[[], Step]]]


def invent(dice: Dice) -> Case[Step]:
    return Generator(dice).case()


def create(resource: str, spec: Json) -> Request:
    return Request(
        "create", resource, NAME, {"metadata": {"labels": LABELS, "annotations": {"team": "a"}}, "spec": spec}
    )


def edit(resource: str, spec: Json) -> Step:
    return [Request("patch", resource, NAME, {"spec": spec})]


def yearly_at(moment: int) -> str:
    return time.strftime("0 %H %d %m *", time.gmtime(moment))


def last_scheduled_at(moment: int) -> Request:
    return Request("patch-status", "cronjobs", NAME, {"lastScheduleTime": time.strftime("%FT%TZ", time.gmtime(moment))})


class Generator:
    def __init__(self, dice: Dice) -> None:
        self.dice = dice
        self.kind = dice.weighted(KINDS)
        self.is_batch = self.kind in BATCH_KINDS
        self.serials = itertools.count(1)
        self.templates: list[Json] = []
        self.spec = self.batch_spec() if self.is_batch else self.server_spec()
        self.companions = self.companion_specs()
        self.is_paused: bool = self.spec.get("suspend", False)

    def case(self) -> Case[Step]:
        steps = [[create(resource, spec) for resource, spec in self.companions.items()], [create(self.kind, self.spec)]]
        if self.kind == "cronjobs":
            steps.append(self.make_run_due())

        for _ in range(self.dice.randint(3, 6)):
            last = steps[-1][-1]
            if (last.verb, last.resource) == ("delete", self.kind):
                steps.append(self.create_again())
            else:
                steps.append(self.dice.weighted(self.common_moves() + self.own_moves() + self.companion_moves())())
        return Case(self.kind, steps)

    # The objects

    def template(self, *tags: str) -> Json:
        tag = self.dice.one(*tags)
        container = {
            "name": "c",
            "image": f"app:{next(self.serials)}-{tag}",
            "ports": [{"name": "http", "containerPort": self.dice.one(80, 80, 8080)}],
            "resources": {"requests": {"cpu": "99"}} if tag == "huge" else {},
        }
        spec = {"containers": [container], "terminationGracePeriodSeconds": 3000}
        self.templates.append({"metadata": {"labels": LABELS}, "spec": spec})
        return self.templates[-1]

    def server_spec(self) -> Json:
        dice = self.dice
        template = self.template(*["ok"] * 7, "lingers", "unready")
        spec: Json = {"selector": {"matchLabels": LABELS}, "template": template} | dice.one({}, self.strategy())
        if self.kind != "replicasets":
            spec |= dice.some({"revisionHistoryLimit": dice.one(0, 1)})

        if self.kind == "daemonsets":
            terms = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "NAMESPACE", "operator": "DoesNotExist"}]}]}
            template["spec"]["affinity"] = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
        else:
            spec["replicas"] = dice.one(0, 1, 1, 2, 3, 3, 4, 5)

        if self.kind == "statefulsets":
            claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
            claims: Json = {"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}]}
            spec["serviceName"] = NAME
            spec |= dice.some({"podManagementPolicy": "Parallel", "ordinals": {"start": dice.one(0, 2)}})
            spec |= dice.one({}, claims, claims | self.retention())
        return spec

    def batch_spec(self) -> Json:
        dice = self.dice
        job = self.job_spec()
        if self.kind == "jobs":
            return job
        options = {
            "concurrencyPolicy": dice.one("Forbid", "Replace"),
            "successfulJobsHistoryLimit": dice.one(0, 1),
            "failedJobsHistoryLimit": 0,
            "timeZone": "Etc/UTC",
        }
        template = {"metadata": {"labels": LABELS}, "spec": job}
        return {"schedule": yearly_at(YESTERDAY), "jobTemplate": template} | dice.some(options)

    def job_spec(self) -> Json:
        dice = self.dice
        template = self.template("ok", "runs", "runs", "runs", "lingers", "crash", "missing", "huge")
        template["spec"]["restartPolicy"] = dice.one("Never", "Never", "OnFailure")
        never_restarts = template["spec"]["restartPolicy"] == "Never"
        options = {
            "parallelism": dice.one(0, 2, 2, 3),
            "completions": dice.one(1, 2, 4),
            "podReplacementPolicy": "Failed",
            "suspend": dice.one(True, False),
            "ttlSecondsAfterFinished": dice.one(0, HOUR),
        }
        spec: Json = {"template": template, "backoffLimit": dice.one(0, 1, 2)} | dice.some(options)

        if never_restarts:
            by_code: Json = {"onExitCodes": {"operator": "In", "values": [42]}}
            by_condition: Json = {"onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}
            rule = dice.one(by_code, by_condition) | {"action": dice.one("FailJob", "Ignore", "Count")}
            spec |= dice.some({"podFailurePolicy": {"rules": [rule]}})
        if dice.chance(0.35):
            spec |= {"completionMode": "Indexed", "completions": dice.one(2, 3), "parallelism": dice.one(1, 2, 3)}
            spec |= dice.some({"successPolicy": {"rules": [{"succeededCount": 1}]}})
            if never_restarts:
                spec |= dice.some({"backoffLimitPerIndex": dice.one(0, 1)})
        return spec

    def strategy(self) -> Json:
        limits: list[tuple[int | str, int | str]]
        limits = [(1, 0), (0, 1), (2, 2), ("25%", "25%"), ("100%", 0), (0, "50%"), (0, "100%")]
        surge, unavailable = self.dice.choice(limits)
        rolling: Json
        match self.kind:
            case "deployments":
                rolling = {"maxSurge": surge, "maxUnavailable": unavailable}
            case "daemonsets":
                rolling = {"maxSurge": 0 if unavailable else surge, "maxUnavailable": unavailable}
            case "statefulsets":
                rolling = {"partition": self.dice.one(0, 0, 1, 2, 5)}
            case _:
                return {}

        field, other_type = ("strategy", "Recreate") if self.kind == "deployments" else ("updateStrategy", "OnDelete")
        if self.dice.chance(0.25):
            return {field: {"type": other_type, "rollingUpdate": None}}
        return {field: {"type": "RollingUpdate", "rollingUpdate": rolling}}

    def retention(self) -> Json:
        policy = {when: self.dice.one("Retain", "Delete") for when in ("whenDeleted", "whenScaled")}
        return {"persistentVolumeClaimRetentionPolicy": policy}

    def budget(self) -> Json:
        fields = ["minAvailable", "maxUnavailable"]
        return dict.fromkeys(fields) | {self.dice.choice(fields): self.dice.one(0, 1, 1, 2, "50%", "100%")}

    def companion_specs(self) -> Json:
        dice = self.dice
        service: Json = {"selector": LABELS, "ports": [{"port": 80, "targetPort": dice.one(80, "http")}]}
        service |= dice.some({"clusterIP": "None", "publishNotReadyAddresses": True})
        budget = {"selector": {"matchLabels": LABELS}} | self.budget()
        quota = {"hard": {"pods": str(dice.randint(1, 4))}}
        return dice.some({"services": service, "poddisruptionbudgets": budget}) | dice.some(
            {"resourcequotas": quota}, 0.12
        )

    # The steps

    def common_moves(self) -> Moves:
        dice = self.dice
        rare_pod_moves = [
            partial(self.on_pod, "imitate", {"name": dice.one("stray", f"{NAME}-7")}),
            partial(self.on_pod, "patch-status", {"phase": "Failed", "reason": "Evicted", "conditions": None}),
            partial(self.on_pod, "delete", {"gracePeriodSeconds": 0}),
        ]
        annotate = [Request("patch", self.kind, NAME, {"metadata": {"annotations": {"team": "b"}}})]
        return [
            (1, partial(self.on_pod, "delete")),
            (1, partial(self.on_pod, "evict")),
            (1, partial(self.on_pod, "patch", {"metadata": {"labels": {"app": "debug"}}})),
            (3 if self.is_batch else 1, self.steer_pod),
            (1, dice.choice(rare_pod_moves)),
            (1, lambda: [self.deletion("Background", "Foreground", "Orphan")]),
            (1, lambda: dice.one(self.delete_child(), annotate)),
            (1, self.hold_and_delete),
        ]

    def own_moves(self) -> Moves:
        dice = self.dice
        change = partial(edit, self.kind)
        tags = "ok", "ok", "ok", "unready", "crash", "missing", "huge", "lingers"
        roll_out: Moves = [
            (5, lambda: change({"template": self.template(*tags)})),
            (1, lambda: change({"template": dice.choice(self.templates)})),
        ]
        scale: Moves = [(4, lambda: change({"replicas": dice.one(0, 1, 2, 3, 4, 6, 9)}))]
        new_strategy: Moves = [(1, lambda: change(self.strategy()))]
        suspend: Moves = [(2, partial(self.toggle, "suspend"))]

        match self.kind:
            case "deployments":
                return [
                    *roll_out,
                    *scale,
                    *new_strategy,
                    (1, partial(self.toggle, "paused")),
                    (1, self.expire_progress_deadline),
                    (1, lambda: change({"minReadySeconds": dice.one(1, 500)})),
                ]
            case "statefulsets":
                settings = [self.strategy(), self.retention(), {"minReadySeconds": 500}, {"ordinals": {"start": 1}}]
                return [*roll_out, *scale, *new_strategy, (2, lambda: change(dice.choice(settings)))]
            case "daemonsets":
                return [*roll_out, *new_strategy, (2, self.label_node)]
            case "replicasets":
                return roll_out + scale
            case "jobs":
                return [
                    *suspend,
                    (2, lambda: change({"parallelism": dice.one(0, 1, 2, 4)})),
                    (1, lambda: change({"activeDeadlineSeconds": 1})),
                    (1, lambda: change(dict.fromkeys(["parallelism", "completions"], dice.one(1, 4)))),
                ]
            case _:
                return [*suspend, (7, self.make_run_due)]

    def companion_moves(self) -> Moves:
        dice = self.dice
        moves: Moves = []
        if "services" in self.companions:
            changes: list[Json] = [
                {"selector": None},
                {"selector": {"app": "debug"}},
                {"publishNotReadyAddresses": dice.one(True, False)},
                {"ports": [{"port": 53, "protocol": "UDP"}]},
            ]
            moves.append((1, lambda: edit("services", dice.choice(changes))))
            moves.append((1, lambda: [Request("delete", dice.one("services", "endpoints", "endpointslices"), 0)]))
        if "poddisruptionbudgets" in self.companions:
            moves.append((1, lambda: edit("poddisruptionbudgets", self.budget())))
        if "resourcequotas" in self.companions:
            moves.append((1, lambda: edit("resourcequotas", {"hard": {"pods": "20"}})))
        return moves

    def on_pod(self, verb: Verb, body: Json | None = None) -> Step:
        return [Request(verb, "pods", self.dice.randrange(60), body)]

    def steer_pod(self) -> Step:
        states = ["exit 0", "exit 1", "exit 42"] if self.is_batch else ["unready", "ready"]
        return self.on_pod("patch", {"metadata": {"annotations": {STATE_ANNOTATION: self.dice.choice(states)}}})

    def child_resource(self) -> str:
        if self.kind == "statefulsets":
            return self.dice.one("controllerrevisions", "persistentvolumeclaims")
        return {"deployments": "replicasets", "cronjobs": "jobs"}.get(self.kind, "pods")

    def delete_child(self) -> Step:
        return [Request("delete", self.child_resource(), self.dice.randrange(60), {"propagationPolicy": "Background"})]

    def deletion(self, *policies: str) -> Request:
        return Request("delete", self.kind, NAME, {"propagationPolicy": self.dice.one(*policies)})

    def hold_and_delete(self) -> Step:
        held = self.dice.one(self.kind, self.child_resource())
        return [
            Request("patch", held, 0, {"metadata": {"finalizers": [HOLD]}}),
            self.deletion("Background", "Foreground"),
        ]

    def create_again(self) -> Step:
        template = {} if self.is_batch else {"template": self.dice.one(self.templates[0], self.templates[-1])}
        return [create(self.kind, self.spec | template)]

    def toggle(self, field: str) -> Step:
        self.is_paused = not self.is_paused
        return edit(self.kind, {field: self.is_paused})

    def label_node(self) -> Step:
        labels = {"NAMESPACE": self.dice.one("off", "off", None)}
        return [Request("patch", "nodes", self.dice.one("node-0", "node-1"), {"metadata": {"labels": labels}})]

    def expire_progress_deadline(self) -> Step:
        return [
            *edit(self.kind, {"progressDeadlineSeconds": 2}),
            Request("pause", self.kind, NAME, {"seconds": 10}),
            *edit(self.kind, {"progressDeadlineSeconds": 600}),
        ]

    def make_run_due(self) -> Step:
        """Saves waiting for the clock: the schedule names an hour of yesterday, which the status has not reached."""
        due = YESTERDAY + HOUR * next(self.serials)
        return [last_scheduled_at(due), *edit(self.kind, {"schedule": yearly_at(due)}), last_scheduled_at(due - 60)]
