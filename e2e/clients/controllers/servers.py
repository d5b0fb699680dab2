"""Starts this server on loopback, alone or with Kubernetes' controllers, and sends it requests."""

import base64
import json
import re
import ssl
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from http.client import HTTPException, HTTPResponse, HTTPSConnection
from pathlib import Path

from model import Json, Options, wait_for

# The apiVersion and the kind of each resource.
NAMESPACED = {
    "configmaps": ("v1", "ConfigMap"),
    "controllerrevisions": ("apps/v1", "ControllerRevision"),
    "cronjobs": ("batch/v1", "CronJob"),
    "daemonsets": ("apps/v1", "DaemonSet"),
    "deployments": ("apps/v1", "Deployment"),
    "endpoints": ("v1", "Endpoints"),
    "endpointslices": ("discovery.k8s.io/v1", "EndpointSlice"),
    "events": ("v1", "Event"),
    "jobs": ("batch/v1", "Job"),
    "leases": ("coordination.k8s.io/v1", "Lease"),
    "persistentvolumeclaims": ("v1", "PersistentVolumeClaim"),
    "poddisruptionbudgets": ("policy/v1", "PodDisruptionBudget"),
    "pods": ("v1", "Pod"),
    "replicasets": ("apps/v1", "ReplicaSet"),
    "resourcequotas": ("v1", "ResourceQuota"),
    "secrets": ("v1", "Secret"),
    "serviceaccounts": ("v1", "ServiceAccount"),
    "services": ("v1", "Service"),
    "statefulsets": ("apps/v1", "StatefulSet"),
    "widgets": ("example.com/v1", "Widget"),
}
CLUSTER_SCOPED = {
    "clusterroles": ("rbac.authorization.k8s.io/v1", "ClusterRole"),
    "customresourcedefinitions": ("apiextensions.k8s.io/v1", "CustomResourceDefinition"),
    "namespaces": ("v1", "Namespace"),
    "nodes": ("v1", "Node"),
    "persistentvolumes": ("v1", "PersistentVolume"),
    "storageclasses": ("storage.k8s.io/v1", "StorageClass"),
}
# The namespace of a play is also a part of the names of its cluster-scoped objects.
PLAY = re.compile(r"case-\d+-\d+|pulse")

# Gets the resource, the object, and whether the object is gone.
type Observer = Callable[[str, Json, bool], None]


def type_of(resource: str) -> Json:
    api_version, kind = NAMESPACED.get(resource) or CLUSTER_SCOPED[resource]
    return {"apiVersion": api_version, "kind": kind}


def path_of(resource: str, namespace: str = "", name: str = "") -> str:
    api_version = type_of(resource)["apiVersion"]
    root = "/apis" if "/" in api_version else "/api"
    scope = f"/namespaces/{namespace}" if namespace and resource in NAMESPACED else ""
    return f"{root}/{api_version}{scope}/{resource}/{name}".rstrip("/")


class Server:
    """An API server, as the first user of a kubeconfig. Each thread has its own connection."""

    def __init__(self, kubeconfig: Path) -> None:
        fields = dict(reversed(re.findall(r"([\w-]+): (\S+)", kubeconfig.read_text())))
        self.address = fields["server"].removeprefix("https://")
        self.authority = base64.b64decode(fields["certificate-authority-data"]).decode()
        self.tls = ssl.create_default_context(cadata=self.authority)
        with tempfile.NamedTemporaryFile(buffering=0) as pem:
            pem.writelines(base64.b64decode(fields[f"client-{part}-data"]) for part in ("certificate", "key"))
            self.tls.load_cert_chain(pem.name)

        self.local = threading.local()
        # By the namespace of their play.
        self.observers: dict[str, Observer] = {}
        # Without its watches, a server would seem to be at rest.
        self.has_lost_watch = False

    def request(self, method: str, path: str, body: Json | None = None, patch: str = "merge") -> tuple[int, bytes]:
        content_type = f"application/{patch}-patch+json" if method == "PATCH" else "application/json"

        def send() -> tuple[int, bytes]:
            connection: HTTPSConnection = self.local.connection
            connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": content_type})
            response = connection.getresponse()
            return response.status, response.read()

        if hasattr(self.local, "connection"):
            # The server closes idle connections.
            with suppress(ConnectionError, ssl.SSLEOFError):
                return send()
        self.local.connection = HTTPSConnection(self.address, context=self.tls)
        return send()

    def require(self, method: str, path: str, body: Json | None = None, patch: str = "merge") -> Json:
        """Sends a request that must succeed."""
        code, content = self.request(method, path, body, patch)
        if code >= 300:
            raise RuntimeError(f"{method} {path}: {code} {content.decode()}")
        found: Json = json.loads(content)
        return found

    def has(self, path: str) -> bool:
        return self.request("GET", path)[0] == 200

    def watch(self, path: str, query: str = "") -> HTTPResponse:
        connection = HTTPSConnection(self.address, context=self.tls)
        connection.request("GET", f"{path}?watch=1&timeoutSeconds=86400&{query}")
        return connection.getresponse()

    def follow(self, resources: Iterable[str]) -> None:
        """From now on, gives each change of these resources to the observer of its play."""
        for resource in resources:
            threading.Thread(target=self._follow, args=[resource], daemon=True).start()

    def _follow(self, resource: str) -> None:
        # The kubelet is the same on both sides.
        query = "fieldSelector=source!=kubelet" if resource == "events" else ""
        try:
            with suppress(OSError, HTTPException):
                for event in map(json.loads, self.watch(path_of(resource), query)):
                    item = event["object"]
                    metadata = item["metadata"]
                    storage_class = item.get("spec", {}).get("storageClassName")
                    play = PLAY.search(f"{metadata.get('namespace')} {metadata['name']} {storage_class}")
                    if play and (observer := self.observers.get(play[0])):
                        observer(resource, item, event["type"] == "DELETED")
        finally:
            self.has_lost_watch = True


class Installation:
    """A server in a temporary folder. Its programs end with the stack."""

    def __init__(self, stack: ExitStack, program: Path, flags: list[str]) -> None:
        self.stack = stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.kubeconfig = self.folder / "kubeconfig"
        self.log = stack.enter_context((self.folder / "log").open("w"))
        self.processes: list[subprocess.Popen[bytes]] = []

        places = [f"--data-dir={self.folder}", f"--kubeconfig-out={self.kubeconfig}", "--storage-backend=memory"]
        self.spawn(program, "--bind-address=127.0.0.1", "--secure-port=0", *places, *flags)
        self.wait_for("the kubeconfig", self.kubeconfig.exists)
        self.server = Server(self.kubeconfig)
        self.wait_for("the server", lambda: self.server.has("/readyz"))

    def spawn(self, *command: str | Path) -> None:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)
        self.stack.callback(self.stack.enter_context(process).kill)
        self.processes.append(process)

    def wait_for(self, what: str, is_there: Callable[[], bool]) -> None:
        def look() -> bool:
            if any(process.poll() is not None for process in self.processes):
                raise RuntimeError(f"a program has ended:\n{(self.folder / 'log').read_text()[-2000:]}")
            return is_there()

        wait_for(what, look)

    def add_real_controllers(self, programs: Path) -> None:
        common = [
            f"--kubeconfig={self.kubeconfig}",
            "--secure-port=0",
            "--kube-api-qps=1000",
            "--kube-api-burst=1000",
            # On a busy machine, neither a leader nor a node may time out.
            "--leader-elect-lease-duration=1h",
            "--leader-elect-renew-deadline=30m",
            "--leader-elect-retry-period=1m",
        ]
        self.spawn(programs / "kube-scheduler", *common)
        self.spawn(
            programs / "kube-controller-manager",
            *common,
            "--node-monitor-grace-period=1h",
            "--concurrent-daemonset-syncs=10",
            f"--flex-volume-plugin-dir={self.folder}/flex",
            f"--service-account-private-key-file={self.folder}/pki/sa.key",
            f"--root-ca-file={self.folder}/pki/ca.crt",
        )

        leases = [path_of("leases", "kube-system", name) for name in ("kube-scheduler", "kube-controller-manager")]
        self.wait_for("the leaders", lambda: all(map(self.server.has, leases)))
        # This server's own controllers stop when they see the Leases.
        time.sleep(3)


def start_pair(options: Options, stack: ExitStack, flags: list[str], prepare: Callable[[Server], None]) -> list[Server]:
    """Starts our side, and then the real side, on which only the kubelets and the provisioner are simulated."""
    version = subprocess.check_output([options.programs / "kube-scheduler", "--version"], text=True)
    major, minor = re.findall(r"\d+", version)[:2]
    flags = [f"--emulated-version={major}.{minor}", *flags]

    ours = Installation(stack, options.server, flags)
    real = Installation(stack, options.server, [*flags, "--controllers=provisioner,-garbage-collector"])
    prepare(ours.server)
    prepare(real.server)
    real.add_real_controllers(options.programs)
    return [ours.server, real.server]
