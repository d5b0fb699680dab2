"""Tests of --simulate-nodes. Start them with `e2e/clients/run PROGRAM simulation`.

If KUBERNETES_PROGRAMS names a directory with kube-controller-manager and kube-scheduler, the tests
that take `cluster` or `signing` run on those, which shows that they expect what Kubernetes does.
The other tests are about the simulation alone, and are then left out.
"""

import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from cluster import Cluster, eventually, running, serving
from objects import Json
from pytest_apiserver import ApiServer

PROGRAMS = os.environ.get("KUBERNETES_PROGRAMS", "")
PROGRAM_FLAGS = {
    "kube-controller-manager": ["--use-service-account-credentials", "--horizontal-pod-autoscaler-sync-period=1s"],
    "kube-scheduler": [],
}
# If a Lease expired on a busy machine, the simulation would take over unnoticed.
COMMON_FLAGS = ["--secure-port=0", "--leader-elect-lease-duration=1h", "--leader-elect-renew-deadline=30m"]


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    items[:] = [item for item in items if not PROGRAMS or {"cluster", "signing"} & set(item.fixturenames)]


@pytest.fixture(scope="session")
def control_plane(apiserver_session: ApiServer) -> Iterator[Path]:
    kubeconfig = apiserver_session.kubeconfig
    with ExitStack() as stack:
        if PROGRAMS:
            for name, flags in PROGRAM_FLAGS.items():
                stack.enter_context(running(Path(PROGRAMS, name), f"--kubeconfig={kubeconfig}", *COMMON_FLAGS, *flags))
            eventually(lambda: set(PROGRAM_FLAGS) <= set(Cluster(kubeconfig, "kube-system").names("leases")))
        yield kubeconfig


@pytest.fixture
def simulation(control_plane: Path) -> Iterator[Cluster]:
    """A new namespace on this worker's server."""
    client = Cluster(control_plane, f"test-{uuid.uuid4().hex[:8]}")
    client.create("namespaces", client.namespace)
    eventually(lambda: client.names("serviceaccounts"), ["default"])
    yield client
    client.delete(f"namespaces/{client.namespace}")


@pytest.fixture
def cluster(simulation: Cluster) -> Cluster:
    """The same, for a test that must also pass on Kubernetes' own programs."""
    return simulation


@pytest.fixture(scope="module")
def signing(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A server with its keys in files, so that kube-controller-manager can sign with them."""
    directory, name = tmp_path_factory.mktemp("signing"), "kube-controller-manager"
    with serving(directory) as client, ExitStack() as stack:
        if PROGRAMS:
            flags = [
                f"--kubeconfig={client.kubeconfig}",
                "--controllers=serviceaccount-token,csrsigning",
                f"--service-account-private-key-file={directory}/pki/sa.key",
                f"--cluster-signing-cert-file={directory}/pki/ca.crt",
                f"--cluster-signing-key-file={directory}/pki/ca.key",
            ]
            stack.enter_context(running(Path(PROGRAMS, name), *COMMON_FLAGS, *flags))
            eventually(lambda: name in Cluster(client.kubeconfig, "kube-system").names("leases"))
        yield client


@pytest.fixture
def private(apiserver: ApiServer) -> Cluster:
    """A server for this test alone."""
    client = Cluster(apiserver.kubeconfig)
    eventually(lambda: client.names("serviceaccounts"), ["default"])
    return client


@pytest.fixture
def add_node(cluster: Cluster) -> Iterator[Callable[..., str]]:
    """Creates nodes with the label `pool=NAMESPACE`, and deletes them after the test."""

    def add(suffix: str, **fields: Json) -> str:
        name = f"{cluster.namespace}-{suffix}"
        cluster.create("nodes", name, {"labels": {"pool": cluster.namespace}}, **fields)
        eventually(lambda: "not-ready" not in str(cluster.get(f"nodes/{name}")["spec"]))
        return name

    yield add
    cluster.delete("nodes?labelSelector=pool")
