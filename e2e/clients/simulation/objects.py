"""Builds and reads Kubernetes objects."""

from collections.abc import Callable
from typing import Any

Json = dict[str, Any]

STATE = "simulation.apiserver.test/state"
NODES = ["node-0", "node-1", "node-2"]
POD_CREATION = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}


def pod(image: str = "v1", state: str | None = None, app: str = "shop", **spec: object) -> Json:
    """A pod template. As a merge patch it also removes an earlier state."""
    return {
        "metadata": {"labels": {"app": app}, "annotations": state and {STATE: state}},
        "spec": {"containers": [{"name": "main", "image": image}], **spec},
    }


def workload(template: Json | None = None, **spec: object) -> Json:
    template = template or pod()
    return {"selector": {"matchLabels": template["metadata"]["labels"]}, "template": template, **spec}


def job(state: str | None = None, restart: str = "Never", **spec: object) -> Json:
    return {"template": pod(state=state, restartPolicy=restart), **spec}


def claim(size: str = "1Gi", **spec: object) -> Json:
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **spec}


def condition(item: Json, kind: str) -> Json:
    return next((found for found in item["status"].get("conditions", []) if found["type"] == kind), {})


def conditions(item: Json) -> list[tuple[str, str, str]]:
    return [(found["type"], found["status"], found["reason"]) for found in item["status"].get("conditions", [])]


def counts(item: Json, *fields: str) -> Json:
    return {field: item["status"].get(field, 0) for field in fields}


def owners(item: Json) -> list[str]:
    return [f"{owner['kind']}/{owner['name']}" for owner in item["metadata"].get("ownerReferences", [])]


def image(pod: Json) -> str:
    return pod["spec"]["containers"][0]["image"]


def has_ended(pod: Json) -> bool:
    return pod["status"]["phase"] in ("Succeeded", "Failed")


def is_active(pod: Json) -> bool:
    return "deletionTimestamp" not in pod["metadata"] and not has_ended(pod)


def is_ready(pod: Json) -> bool:
    return is_active(pod) and condition(pod, "Ready").get("status") == "True"


def totals(states: list[list[Json]], measure: Callable[[Json], int]) -> list[int]:
    return [sum(map(measure, state)) for state in states]


def first_seen(states: list[list[Json]], test: Callable[[Json], bool]) -> list[str]:
    """Names, in the order in which their objects first passed a test."""
    return list(dict.fromkeys(item["metadata"]["name"] for state in states for item in state if test(item)))
