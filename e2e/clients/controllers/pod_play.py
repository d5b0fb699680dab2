"""Takes one pod through its steps on a real or a simulated kubelet, and reads its status after each."""

import json
import re
import threading
import time
from collections.abc import Callable

from kubelet_cases import GATE, GRACEFUL_SERVER, IMAGE, MISSING_IMAGE, NEW_IMAGE, STUBBORN_SERVER
from model import STATE_ANNOTATION, Json, wait_for
from servers import PLAY, Server, path_of

STATUS_LISTS = ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"]
MASKS = {
    r"\d{4}-\d\d-\d\dT[\d:]+Z": "TIME",
    r'(containerd://|simulated://|[^"]*sha256:)[^"]*': "ID",
    r"[0-9a-f]{8}-[0-9a-f-]{27}": "UID",
    r"\b(192\.168|198\.1[89])\.\d+\.\d+": "IP",
    r"kube-api-access-\w+": "TOKEN",
    PLAY.pattern: "NAMESPACE",
    r"back-off \w+s ": "back-off DELAY ",
    r"capacity: \d+": "capacity: N",
    r"docker\.io/": "",
}


class PodPlay:
    def __init__(self, server: Server, namespace: str, pod: Json) -> None:
        self.server = server
        self.namespace = namespace
        self.name = pod["metadata"]["name"]
        metadata = {"name": namespace, "annotations": {STATE_ANNOTATION: "image-error if image~*missing*"}}
        server.require("POST", path_of("namespaces"), {"metadata": metadata})
        wait_for("the default service account", lambda: server.has(path_of("serviceaccounts", namespace, "default")))

        self.pod = server.require("POST", path_of("pods", namespace), pod)
        self.phases = [self.pod["status"]["phase"]]
        self.changed_at = time.monotonic()
        self.is_gone = False
        threading.Thread(target=self._follow, daemon=True).start()

    def _follow(self) -> None:
        query = f"resourceVersion={self.pod['metadata']['resourceVersion']}"
        with self.server.watch(path_of("pods", self.namespace), query) as events:
            for event in map(json.loads, events):
                if flat_status(event["object"]) != flat_status(self.pod):
                    self.changed_at = time.monotonic()
                self.pod = event["object"]
                if self.pod["status"]["phase"] != self.phases[-1]:
                    self.phases.append(self.pod["status"]["phase"])
                if event["type"] == "DELETED":
                    self.is_gone = True
                    return

    def take(self, step: str) -> None:
        path = path_of("pods", self.namespace, self.name)

        def patch(subresource: str, body: Json) -> None:
            self.server.require("PATCH", path + subresource, body, patch="strategic-merge")

        match step:
            case "new-image" | "missing-image":
                image = NEW_IMAGE if step == "new-image" else MISSING_IMAGE
                patch("", {"spec": {"containers": [{"name": "app", "image": image}]}})
            case "resize":
                # It fits no node, because a kubelet without cgroups panics at any other resize.
                patch(
                    "/resize", {"spec": {"containers": [{"name": "app", "resources": {"requests": {"cpu": "1000"}}}]}}
                )
            case "debug":
                debugger = {"name": "debug", "image": IMAGE, "command": ["sh", "-c", STUBBORN_SERVER]}
                patch("/ephemeralcontainers", {"spec": {"ephemeralContainers": [debugger]}})
            case "gate":
                patch("/status", {"status": {"conditions": [{"type": GATE, "status": "True"}]}})
            case "deadline":
                patch("", {"spec": {"activeDeadlineSeconds": 1}})
            case "delete":
                self.server.require("DELETE", path)
            case "evict":
                eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": self.name}}
                self.server.require("POST", f"{path}/eviction", eviction)
            case "release":
                patch("", {"metadata": {"finalizers": None}})

    def settled_status(self, quiet_seconds: int, patience_seconds: int, is_plausible: Callable[[Json], bool]) -> Json:
        """Waits until the pod is gone, or has been at rest for `quiet_seconds` with a plausible status."""
        start = time.monotonic()
        while not self.is_gone:
            pod = self.pod
            now = time.monotonic()
            if now - max(start, self.changed_at) > quiet_seconds and is_at_rest(pod) and is_plausible(flat_status(pod)):
                return flat_status(pod)
            if now - start > patience_seconds:
                return flat_status(pod) | ({} if is_at_rest(pod) else {"unsettled": True})
            time.sleep(0.2)
        return flat_status(self.pod) | {"gone": True}

    def event_reasons(self) -> list[str]:
        time.sleep(2)
        events = self.server.require("GET", path_of("events", self.namespace))["items"]
        return sorted({event["reason"] for event in events})


def flat_status(pod: Json) -> Json:
    """The status without times, IDs and addresses, under keys such as `phase`, `Ready.reason` and `app.state`."""
    text = json.dumps(pod["status"])
    for pattern, mask in MASKS.items():
        text = re.sub(pattern, mask, text)
    flat = json.loads(text)

    for condition in flat.pop("conditions", []):
        for field in "status", "reason", "message", "observedGeneration":
            flat[f"{condition['type']}.{field}"] = condition.get(field)
    for key in STATUS_LISTS:
        for container in flat.pop(key, []):
            container["restartCount"] = min(container["restartCount"], 1)
            flat |= {f"{container['name']}.{field}": value for field, value in container.items() if field != "name"}
    return {key: value for key, value in flat.items() if value is not None}


def is_at_rest(pod: Json) -> bool:
    """Whether the pod has nothing left to do but to wait or to back off."""
    spec = pod["spec"]
    status = pod["status"]
    statuses = {container["name"]: container for key in STATUS_LISTS for container in status.get(key, [])}
    if status["phase"] in ("Succeeded", "Failed"):
        return not any("running" in container["state"] for container in statuses.values())
    is_ending = "deletionTimestamp" in pod["metadata"] or "activeDeadlineSeconds" in spec
    if is_ending or status.get("observedGeneration") != pod["metadata"]["generation"]:
        return False

    is_held_up = False
    for container in spec.get("initContainers", []) + spec["containers"] + spec.get("ephemeralContainers", []):
        name = container["name"]
        policy = container.get("restartPolicy", spec["restartPolicy"])
        match statuses.get(name):
            case {"state": {"waiting": {"reason": "CrashLoopBackOff" | "ImagePullBackOff"}}}:
                rests = True
                is_held_up |= name in ("init", "side")
            case {"state": {"running": _}, "ready": is_ready, "image": image}:
                is_up = is_ready or name in ("init", "debug") or "readinessProbe" in container
                is_server = container["command"][-1] in (GRACEFUL_SERVER, STUBBORN_SERVER)
                rests = is_up and is_server and image.endswith(container["image"])
                is_held_up |= name == "init"
            case {"state": {"terminated": {"exitCode": code}}}:
                rests = policy == "Never" or (code == 0 and (policy == "OnFailure" or name == "init"))
            case _:
                rests = is_held_up and name != "debug"
        if not rests:
            return False
    return True
