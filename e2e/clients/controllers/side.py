"""One play of a case on one server: its requests, and a copy of its objects."""

import json
import re
import threading
import time
from collections import defaultdict
from dataclasses import dataclass
from typing import Literal

import facts
from model import Json, merged, wait_for
from servers import Server, path_of, type_of

HOLD = "example.com/hold"

type Verb = Literal[
    "create",
    "restore",  # creates a deleted object again, as from a backup; the body is a patch
    "imitate",  # creates a bare pod with the labels of the chosen one; the body has its name
    "patch",
    "patch-status",
    "hold",  # adds the finalizer HOLD
    "release",  # removes it
    "delete",
    "purge",  # deletes without a grace period, and removes all finalizers
    "evict",
    "pause",
]


@dataclass(frozen=True)
class Request:
    """NAMESPACE stands for the play's namespace, and UID(resource/name) for the uid of the last such object."""

    verb: Verb
    resource: str
    # A number picks one of the existing objects, in an order that both sides share.
    name: str | int
    body: Json | None = None

    def __repr__(self) -> str:
        return f"{self.verb} {self.resource}/{self.name} {json.dumps(self.body) if self.body else ''}".rstrip()


class Side:
    def __init__(self, server: Server, namespace: str) -> None:
        self.server = server
        self.namespace = namespace
        self.codes: list[str] = []
        # The fields below are written by the server's watches.
        self.lock = threading.RLock()
        self.objects: dict[tuple[str, str], Json] = {}
        self.last_versions: dict[tuple[str, str], Json] = {}
        self.aliases = {namespace: "NAMESPACE"}
        self.facts_by_object: dict[tuple[str, str], list[tuple[str, str]]] = {}
        self.all_facts: facts.Facts | None = None

        server.observers[namespace] = self.observe
        server.require("POST", path_of("namespaces"), {"metadata": {"name": namespace}})
        wait_for("the default service account", lambda: self.all("serviceaccounts"))

    def new_aliases(self, item: Json) -> dict[str, str]:
        """Names for texts in this object that differ by chance."""
        return {}

    def comparable(self, item: Json) -> Json:
        return facts.masked(item, self.aliases)

    def is_busy(self) -> bool:
        """Whether a controller is known to have work left, however long nothing has changed."""
        return False

    def close(self) -> None:
        del self.server.observers[self.namespace]

    def observe(self, resource: str, item: Json, is_gone: bool) -> None:
        key = resource, item["metadata"]["name"]
        with self.lock:
            if resource != "events" and (aliases := self.new_aliases(item)):
                self.aliases |= aliases
                self.facts_by_object.clear()
            self.last_versions[key] = self.objects[key] = item
            if is_gone:
                del self.objects[key]
            # A namespace's facts depend on its pods.
            for outdated in key, ("namespaces", self.namespace):
                self.facts_by_object.pop(outdated, None)
            self.all_facts = None

    def all(self, resource: str) -> list[Json]:
        with self.lock:
            return [item for (its_resource, _), item in self.objects.items() if its_resource == resource]

    def facts_of(self, key: tuple[str, str]) -> list[tuple[str, str]]:
        if key not in self.facts_by_object:
            item = self.objects[key]
            is_event = key[0] == "events"
            self.facts_by_object[key] = facts.of_event(item) if is_event else facts.of_object(self.comparable(item))
        return self.facts_by_object[key]

    def current_facts(self) -> facts.Facts:
        with self.lock:
            if self.all_facts is None:
                values = defaultdict(list)
                for key in self.objects:
                    for fact, value in self.facts_of(key):
                        values[fact].append(value)
                # How often an Event occurs is not compared.
                self.all_facts = {
                    fact: sorted(set(found) if fact.startswith("Event/") else found) for fact, found in values.items()
                }
            return self.all_facts | {"response codes": list(self.codes)}

    def send(self, request: Request) -> None:
        resource = request.resource
        name = self.resolve_name(request)
        if name is None:
            return
        body = self.resolve_body(request.body or {})
        path = path_of(resource, self.namespace, name)
        current = self.objects.get((resource, name))

        match request.verb:
            case "create":
                self.create(resource, name, body)
            case "restore" if last := self.last_versions.get((resource, name)):
                metadata = {field: last["metadata"].get(field) for field in ("labels", "annotations")}
                unplaced = {"metadata": {"annotations": {"volume.kubernetes.io/selected-node": None}}}
                self.create(
                    resource, name, merged(merged({"metadata": metadata, "spec": last["spec"]}, unplaced), body)
                )
            case "imitate" if current:
                containers = [{"name": "c", "image": current["spec"]["containers"][0]["image"]}]
                spec = {"containers": containers, "restartPolicy": current["spec"]["restartPolicy"]}
                labels = current["metadata"].get("labels")
                self.create(resource, body["name"], {"metadata": {"labels": labels}, "spec": spec})
            case "patch":
                self.call("PATCH", path, body)
            case "patch-status":
                self.call("PATCH", f"{path}/status", {"status": body})
            case "hold" | "release" if current:
                others = [finalizer for finalizer in current["metadata"].get("finalizers", []) if finalizer != HOLD]
                finalizers = [*others, HOLD] if request.verb == "hold" else others
                self.call("PATCH", path, {"metadata": {"finalizers": finalizers}})
            case "delete":
                self.call("DELETE", path, body)
            case "purge":
                self.codes.append(str(self.purge(resource, name)))
            case "evict":
                eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
                self.call("POST", f"{path}/eviction", eviction)
            case "pause":
                time.sleep(body["seconds"])

    def resolve_name(self, request: Request) -> str | None:
        if isinstance(request.name, str):
            return request.name.replace("NAMESPACE", self.namespace)
        with self.lock:
            keys = sorted((key for key in self.objects if key[0] == request.resource), key=self.facts_of)
        return keys[request.name % len(keys)][1] if keys else None

    def resolve_body(self, body: Json) -> Json:
        def uid(reference: re.Match[str]) -> str:
            last = self.last_versions.get((reference[1], reference[2]))
            return last["metadata"]["uid"] if last else f"{reference[2]}-of-{self.namespace}"

        text = json.dumps(body).replace("NAMESPACE", self.namespace)
        resolved: Json = json.loads(re.sub(r"UID\((\w+)/(.+?)\)", uid, text))
        return resolved

    def call(self, method: str, path: str, body: Json) -> int:
        code, _ = self.server.request(method, path, body)
        self.codes.append(str(code))
        return code

    def create(self, resource: str, name: str, body: Json) -> None:
        key = resource, name
        # A real quota would count a create that fails for its name.
        if key in self.objects:
            return
        former = self.last_versions.get(key)
        metadata = body.get("metadata", {}) | {"name": name}
        if (
            self.call("POST", path_of(resource, self.namespace), body | type_of(resource) | {"metadata": metadata})
            == 201
        ):
            # The next request may need the uid.
            wait_for(f"{resource}/{name}", lambda: self.last_versions.get(key) is not former)

    def purge(self, resource: str, name: str) -> int:
        """Returns the code of the deletion. That of the patch depends on a race with the controllers."""
        path = path_of(resource, self.namespace, name)
        code, _ = self.server.request("DELETE", path, {"gracePeriodSeconds": 0})
        self.server.request("PATCH", path, {"metadata": {"finalizers": None}})
        return code
