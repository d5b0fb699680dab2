"""Makes a pod whose containers really do what its simulated state says, and the steps to take with it."""

from model import STATE_ANNOTATION, Dice, Json
from side import HOLD

IMAGE = "local/busybox:1"
NEW_IMAGE = "local/busybox:2"
REGISTRY_PORT = 5000
MISSING_IMAGE = f"127.0.0.1:{REGISTRY_PORT}/missing:1"
GATE = "example.com/gate"
GRACEFUL_SERVER = "trap 'exit 0' TERM; sleep 3600 & wait"
STUBBORN_SERVER = "exec sleep 3600"
RESOURCES: list[Json] = [
    {},
    {"requests": {"cpu": "10m"}, "limits": {"memory": "64Mi"}},
    {"limits": {"cpu": "50m", "memory": "64Mi"}},
]
INIT_NAMES: list[list[str]] = [[], [], [], ["init"], ["init"], ["side"], ["init", "side"], ["side", "init"]]


class Generator:
    def __init__(self, dice: Dice) -> None:
        self.dice = dice
        self.policy = dice.one("Always", "Always", "OnFailure", "Never")
        self.state = dice.one("default", "default", "ready", "unready", "exit 0", "exit 1", "exit 1", "image-error")
        self.init_names = dice.choice(INIT_NAMES)
        self.names = dice.one(["app"], ["app"], ["app", "second"])
        is_general = self.state in ("default", "ready")
        self.steered_name = None if is_general else dice.one("app", *self.init_names, *self.names)
        self.resources = dice.choice(RESOURCES)
        self.has_deadline = dice.chance(0.15)
        self.has_gate = dice.chance(0.2)
        self.is_held = dice.chance(0.25)
        self.is_slow_to_stop = self.state == "ready" and dice.chance(0.5)

    def pod(self, name: str) -> Json:
        metadata: Json = {"name": name, "finalizers": [HOLD] if self.is_held else []}
        # A rule of the namespace finds the missing image.
        if self.state not in ("default", "image-error"):
            place = f" in {self.steered_name}" if self.steered_name else ""
            stop = " stops in 60s" if self.is_slow_to_stop else ""
            metadata["annotations"] = {STATE_ANNOTATION: self.state + place + stop}

        spec = {
            "restartPolicy": self.policy,
            "dnsPolicy": "Default",
            "terminationGracePeriodSeconds": self.dice.one(2, 5),
            "readinessGates": [{"conditionType": GATE}] if self.has_gate else [],
            "initContainers": [self.container(name) for name in self.init_names],
            "containers": [self.container(name) for name in self.names],
        }
        return {"metadata": metadata, "spec": spec}

    def container(self, name: str) -> Json:
        is_steered = name == self.steered_name
        container: Json = {
            "name": name,
            "image": MISSING_IMAGE if is_steered and self.state == "image-error" else IMAGE,
            "resources": self.resources,
            "command": ["sh", "-c", self.script(name)],
        }
        if name == "side":
            container["restartPolicy"] = "Always"
        if is_steered and self.state == "unready" and name != "init":
            container["readinessProbe"] = {"tcpSocket": {"port": 80}, "periodSeconds": 3}
        return container

    def script(self, name: str) -> str:
        # The simulation assumes that only a server heeds SIGTERM, and only at a deletion.
        is_graceful = self.policy == "Always" and not self.is_slow_to_stop and not self.has_deadline
        server = GRACEFUL_SERVER if is_graceful else STUBBORN_SERVER
        if name == self.steered_name and self.state != "image-error":
            return server if self.state == "unready" else f"sleep 2; {self.state}"
        if name == "init":
            return "sleep 1; exit 0"
        if self.policy == "Always":
            return server
        if name == "side":
            return GRACEFUL_SERVER
        return server if self.state == "ready" else "sleep 2; exit 0"

    def steps(self) -> list[str]:
        changes = ["new-image", "debug"]
        if self.state == "default":
            changes.append("missing-image")
        if "requests" in self.resources:
            changes.append("resize")

        steps = self.dice.sample(changes, self.dice.one(0, 1, 1, 2))
        if self.has_gate:
            steps.append("gate")
        # The deadline is set in a step, because a busy node starts a pod late.
        if self.has_deadline:
            steps.append("deadline")
        steps.append(self.dice.one("delete", "delete", "evict"))
        if self.is_held:
            steps.append("release")
        return steps
