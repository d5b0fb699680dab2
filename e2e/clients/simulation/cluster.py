"""A small API client, and ways to wait for controllers."""

import base64
import json
import os
import re
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from http.client import HTTPResponse, HTTPSConnection
from pathlib import Path
from urllib.parse import quote

import pytest
from objects import STATE, Json, condition, counts, image, is_ready

BINARY = os.environ["APISERVER_BINARY"]
# Only a failing test waits so long. The real pod garbage collector needs a minute.
PATIENCE_SECONDS = int(os.environ.get("PATIENCE_SECONDS", "180"))

GROUPS = {
    "admissionregistration.k8s.io": "mutatingwebhookconfigurations validatingadmissionpolicies "
    "validatingadmissionpolicybindings",
    "apiextensions.k8s.io": "customresourcedefinitions",
    "apiregistration.k8s.io": "apiservices",
    "apps": "controllerrevisions daemonsets deployments replicasets statefulsets",
    "batch": "cronjobs jobs",
    "certificates.k8s.io": "certificatesigningrequests",
    "coordination.k8s.io": "leases",
    "discovery.k8s.io": "endpointslices",
    "policy": "poddisruptionbudgets",
    "scheduling.k8s.io": "priorityclasses",
    "storage.k8s.io": "storageclasses",
}
PREFIXES = {resource: f"/apis/{group}/v1" for group, resources in GROUPS.items() for resource in resources.split()}
PREFIXES["horizontalpodautoscalers"] = "/apis/autoscaling/v2"
CLUSTER_SCOPED = {
    "priorityclasses",
    "certificatesigningrequests",
    *GROUPS["admissionregistration.k8s.io"].split(),
    *("apiservices", "customresourcedefinitions", "namespaces", "nodes", "persistentvolumes", "storageclasses"),
}


class ApiError(Exception):
    """A response of 400 or above. The message starts with its code."""


def eventually(read: Callable[[], object], expected: object = True) -> None:
    """Polls until `read` returns `expected`. A missing object or field means "not yet"."""
    __tracebackhide__ = True
    deadline, pause = time.monotonic() + PATIENCE_SECONDS, 0.01
    while True:
        try:
            seen = read()
        except (ApiError, LookupError) as error:
            seen = error
        if seen == expected:
            return
        if time.monotonic() > deadline:
            pytest.fail(f"expected {expected!r}, last saw {seen!r}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.5)


def settles(read: Callable[[], object], expected: object, seconds: float = 0.4) -> None:
    """Like `eventually`, and the value then stays. A slow machine can hide a fault here, but not cause one."""
    __tracebackhide__ = True
    eventually(read, expected)
    time.sleep(seconds)
    if (seen := read()) != expected:
        pytest.fail(f"{expected!r} changed to {seen!r}")


@contextmanager
def running(*command: str | Path) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


class Cluster:
    """One namespace, as the first user of a kubeconfig. A `target` is `resource[/name[/subresource]]`."""

    def __init__(self, kubeconfig: Path, namespace: str = "default") -> None:
        self.kubeconfig, self.namespace = kubeconfig, namespace
        self.warnings: list[str] = []
        fields = dict(reversed(re.findall(r"([\w-]+): (\S+)", kubeconfig.read_text())))
        self.address = fields["server"].removeprefix("https://")
        self.tls = ssl.create_default_context(cadata=base64.b64decode(fields["certificate-authority-data"]).decode())
        with tempfile.NamedTemporaryFile(buffering=0) as pem:
            pem.writelines(base64.b64decode(fields[f"client-{part}-data"]) for part in ("certificate", "key"))
            self.tls.load_cert_chain(pem.name)

    def path(self, target: str) -> str:
        resource = re.split("[/?]", target)[0]
        scope = "" if resource in CLUSTER_SCOPED else f"/namespaces/{self.namespace}"
        return f"{PREFIXES.get(resource, '/api/v1')}{scope}/{target}" if resource else target

    @contextmanager
    def open(self, method: str, target: str, body: Json | None = None) -> Iterator[HTTPResponse]:
        headers = {"Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        with closing(HTTPSConnection(self.address, context=self.tls, timeout=PATIENCE_SECONDS)) as connection:
            connection.request(method, self.path(target), body and json.dumps(body), headers)
            response = connection.getresponse()
            self.warnings = response.headers.get_all("Warning", [])
            if response.status >= 400:
                raise ApiError(f"{response.status} {response.read().decode()}")
            yield response

    def request(self, method: str, target: str, body: Json | None = None) -> Json:
        with self.open(method, target, body) as response:
            return json.load(response)

    def refusal(self, method: str, target: str, body: Json | None = None) -> str:
        """Why a request fails; empty if it succeeds."""
        try:
            with self.open(method, target, body):
                return ""
        except ApiError as error:
            return str(error)

    def create(self, resource: str, name: str, metadata: Json | None = None, **fields: object) -> Json:
        return self.request("POST", resource, {"metadata": {"name": name, **(metadata or {})}, **fields})

    def get(self, target: str) -> Json:
        return self.request("GET", target)

    def patch(self, target: str, **fields: object) -> Json:
        return self.request("PATCH", target, fields)

    def delete(self, target: str) -> None:
        self.request("DELETE", target)

    def items(self, resource: str, selector: str = "") -> list[Json]:
        return self.get(f"{resource}?labelSelector={quote(selector)}")["items"]

    def names(self, resource: str, selector: str = "") -> list[str]:
        return [item["metadata"]["name"] for item in self.items(resource, selector)]

    def phase(self, target: str) -> str:
        return self.get(target)["status"]["phase"]

    def condition(self, target: str, kind: str) -> tuple[str, str]:
        found = condition(self.get(target), kind)
        return found["status"], found.get("reason", "")

    def events(self, reason: str) -> str:
        """A line `TYPE: MESSAGE` for each event with this reason."""
        events = self.get(f"events?fieldSelector=reason={reason}")["items"]
        return "\n".join(f"{event['type']}: {event['message']}" for event in events)

    def images(self) -> list[str | None]:
        """The image of each pod by name, or None for one that is not ready."""
        return [image(pod) if is_ready(pod) else None for pod in self.items("pods")]

    def steer(self, target: str, state: str | None) -> None:
        self.patch(target, metadata={"annotations": {STATE: state}})

    def await_status(self, target: str, **expected: object) -> None:
        __tracebackhide__ = True
        eventually(lambda: counts(self.get(target), *expected), expected)

    def kubectl(self, *arguments: str) -> str:
        command = ["kubectl", f"--kubeconfig={self.kubeconfig}", f"--namespace={self.namespace}", *arguments]
        return subprocess.check_output(command, text=True, timeout=PATIENCE_SECONDS)

    @contextmanager
    def recording(self, resource: str) -> Iterator[list[list[Json]]]:
        """Yields a list that afterwards holds every state which the collection had during the block."""
        start = self.get(resource)
        states = [start["items"]]
        yield states
        live, end = ({item["metadata"]["uid"]: item for item in items} for items in (states[0], self.items(resource)))
        with self.open("GET", f"{resource}?watch=1&resourceVersion={start['metadata']['resourceVersion']}") as watch:
            while versions(live) != versions(end):
                event = json.loads(watch.readline())
                uid = event["object"]["metadata"]["uid"]
                live[uid] = event["object"]
                if event["type"] == "DELETED":
                    del live[uid]
                states.append(list(live.values()))


def versions(items: dict[str, Json]) -> set[str]:
    return {item["metadata"]["resourceVersion"] for item in items.values()}


@contextmanager
def serving(directory: Path, *flags: str, program: str | Path = BINARY) -> Iterator[Cluster]:
    kubeconfig = directory / "kubeconfig"
    kubeconfig.unlink(missing_ok=True)
    places = [f"--data-dir={directory}", f"--kubeconfig-out={kubeconfig}"]
    with running(program, "--simulate-nodes=3", "--bind-address=127.0.0.1", "--secure-port=0", *places, *flags) as run:
        eventually(lambda: kubeconfig.exists() or run.poll() is not None)
        eventually(lambda: Cluster(kubeconfig).refusal("GET", "/readyz"), "")
        yield Cluster(kubeconfig)
        run.terminate()
        assert run.wait(PATIENCE_SECONDS) == 0
