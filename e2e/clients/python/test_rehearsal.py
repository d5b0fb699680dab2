"""Runs the recipes of manifests/rehearsal against the Python client, $REHEARSAL_ROUNDS times or once."""

import os
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

import urllib3
import yaml
from kubernetes import client, config, watch
from kubernetes.client.rest import ApiException

FAULTS = ("rehearsal.apiserver.test", "v1alpha1", "faults")
RECIPES = Path(__file__).parents[3] / "manifests" / "rehearsal"
ROUNDS = int(os.environ.get("REHEARSAL_ROUNDS", "1"))
PATIENCE_SECONDS = 60


def config_map(name: str) -> client.V1ConfigMap:
    return client.V1ConfigMap(metadata=client.V1ObjectMeta(name=name))


class RehearsalTest(unittest.TestCase):
    def setUp(self) -> None:
        config.load_kube_config()
        self.admin = client.CoreV1Api()
        self.faults = client.CustomObjectsApi()
        self.api = config.new_client_from_config(context="developer")
        self.developer = client.CoreV1Api(self.api)

    def rehearse(self, test: Callable[[str], None]) -> None:
        for _ in range(ROUNDS):
            wanted = client.V1Namespace(metadata=client.V1ObjectMeta(generate_name="rehearsal-"))
            namespace = self.admin.create_namespace(wanted).metadata.name
            try:
                test(namespace)
            finally:
                self.end()
                self.admin.delete_namespace(namespace)

    def begin(self, recipe: str) -> None:
        fault = yaml.safe_load((RECIPES / f"{recipe}.yaml").read_text())
        self.faults.create_cluster_custom_object(*FAULTS, fault)

    def end(self) -> None:
        self.faults.delete_collection_cluster_custom_object(*FAULTS)

    def status(self) -> dict[str, Any]:
        return self.faults.list_cluster_custom_object(*FAULTS)["items"][0]["status"]

    def fails(self, code: int, call: Callable[[], object]) -> None:
        with self.assertRaises(ApiException) as caught:
            call()
        self.assertEqual(caught.exception.status, code)

    def test_too_many_requests(self) -> None:
        def test(namespace: str) -> None:
            self.begin("too-many-requests")
            self.fails(429, lambda: self.developer.create_namespaced_config_map(namespace, config_map("a")))
            self.assertEqual(self.status()["fired"], 1, "a POST is not retried")
            for _ in range(19):
                self.fails(429, lambda: self.developer.create_namespaced_config_map(namespace, config_map("a")))
            self.developer.create_namespaced_config_map(namespace, config_map("a"))
            self.assertEqual(self.status()["matched"], 21)

        self.rehearse(test)

    def test_a_lost_response(self) -> None:
        def test(namespace: str) -> None:
            self.begin("lost-response")
            with self.assertRaises(urllib3.exceptions.ProtocolError):
                self.developer.create_namespaced_config_map(namespace, config_map("a"))
            self.fails(409, lambda: self.developer.create_namespaced_config_map(namespace, config_map("a")))

        self.rehearse(test)

    def test_an_expired_watch(self) -> None:
        def test(namespace: str) -> None:
            self.admin.create_namespaced_config_map(namespace, config_map("a"))
            listed = self.developer.list_namespaced_config_map
            events = watch.Watch().stream(listed, namespace, timeout_seconds=PATIENCE_SECONDS)
            self.assertEqual(next(events)["type"], "ADDED")
            self.begin("expired-watch")
            # With a timeout the client does not try again: the caller must list anew.
            self.fails(410, lambda: list(events))
            self.assertIn("a", [item.metadata.name for item in listed(namespace).items])

        self.rehearse(test)

    def test_a_starved_lease_renewal(self) -> None:
        def test(namespace: str) -> None:
            leases = client.CoordinationV1Api(self.api)
            leases.create_namespaced_lease(namespace, client.V1Lease(metadata=client.V1ObjectMeta(name="leader")))
            renewal = {"spec": {"holderIdentity": "a"}}
            self.begin("starved-leader-election")
            for event in watch.Watch().stream(self.faults.list_cluster_custom_object, *FAULTS):
                if event["object"]["status"]["holding"] == 1:
                    break
            with self.assertRaises(urllib3.exceptions.ReadTimeoutError):
                leases.patch_namespaced_lease("leader", namespace, renewal, _request_timeout=(5, 0.2))
            self.end()
            self.assertEqual(leases.patch_namespaced_lease("leader", namespace, renewal).spec.holder_identity, "a")

        self.rehearse(test)
