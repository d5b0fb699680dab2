"""EndpointSlices, Endpoints and load balancers."""

from ipaddress import ip_address, ip_network

from cluster import Cluster, eventually, settles
from objects import Json, owners, pod

SERVICE = {"selector": {"app": "shop"}, "ports": [{"name": "public", "port": 443, "targetPort": "tls"}]}
SERVERS = [{"name": "main", "image": "v1", "ports": [{"name": "tls", "containerPort": 8443}]}]


def endpoints(cluster: Cluster) -> list[Json]:
    slices = cluster.items("endpointslices", "kubernetes.io/service-name=shop")
    return [endpoint for item in slices for endpoint in item["endpoints"] or []]


def await_readiness(cluster: Cluster, **expected: bool) -> None:
    def in_subsets() -> dict[str, bool]:
        return {
            address["targetRef"]["name"]: field == "addresses"
            for subset in cluster.get("endpoints/shop").get("subsets", [])
            for field in ("addresses", "notReadyAddresses")
            for address in subset.get(field, [])
        }

    eventually(lambda: {end["targetRef"]["name"]: end["conditions"]["ready"] for end in endpoints(cluster)}, expected)
    eventually(in_subsets, expected)


def test_endpoints_follow_pods(cluster: Cluster) -> None:
    cluster.create("services", "shop", spec=SERVICE)
    cluster.create("pods", "warm", **pod(containers=SERVERS))
    cluster.create("pods", "cold", **pod(state="unready", containers=SERVERS))
    await_readiness(cluster, warm=True, cold=False)
    cluster.steer("pods/cold", "ready")
    cluster.patch("pods/warm", metadata={"labels": None})
    await_readiness(cluster, cold=True)
    cluster.delete("pods/cold")
    await_readiness(cluster)
    cluster.delete("services/shop")
    eventually(lambda: cluster.names("endpointslices") + cluster.names("endpoints"), [])


def test_a_headless_service_publishes_unready_pods_by_host_name(cluster: Cluster) -> None:
    cluster.create("pods", "cold", **pod(state="unready", containers=SERVERS, hostname="first", subdomain="shop"))
    cluster.create("services", "shop", spec={**SERVICE, "clusterIP": "None", "publishNotReadyAddresses": True})
    await_readiness(cluster, cold=True)
    eventually(lambda: len(cluster.items("endpointslices")), 1)
    [item], [endpoint], backend = cluster.items("endpointslices"), endpoints(cluster), cluster.get("pods/cold")
    assert owners(item) == ["Service/shop"]
    assert item["ports"] == [{"name": "public", "port": 8443, "protocol": "TCP"}]
    assert item["metadata"]["labels"] == {
        "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
        "kubernetes.io/service-name": "shop",
        "service.kubernetes.io/headless": "",
    }
    assert endpoint["addresses"] == [backend["status"]["podIP"]]
    assert (endpoint["hostname"], endpoint["nodeName"]) == ("first", backend["spec"]["nodeName"])
    assert endpoint["conditions"] == {"ready": True, "serving": False, "terminating": False}


def test_a_service_without_a_selector_gets_no_endpoints(cluster: Cluster) -> None:
    cluster.create("services", "shop", spec={"ports": [{"port": 80}]})
    settles(lambda: cluster.names("endpointslices") + cluster.names("endpoints"), [])


def test_only_a_load_balancer_without_a_class_gets_an_address(cluster: Cluster) -> None:
    def balancer(name: str) -> Json:
        return cluster.get(f"services/{name}")["status"]["loadBalancer"]

    for name, implementation in (("classed", "example.com/metal"), ("shop", None)):
        cluster.create("services", name, spec={**SERVICE, "type": "LoadBalancer", "loadBalancerClass": implementation})
    eventually(lambda: ip_address(balancer("shop")["ingress"][0]["ip"]) in ip_network("198.18.0.0/15"))
    assert balancer("classed") == {}


def test_a_load_balancer_gets_the_address_that_it_asks_for(simulation: Cluster) -> None:
    def addresses() -> list[str]:
        return [item["ip"] for item in simulation.get("services/shop")["status"]["loadBalancer"].get("ingress", [])]

    simulation.create("services", "shop", spec={**SERVICE, "type": "LoadBalancer", "loadBalancerIP": "invalid"})
    eventually(lambda: "loadBalancerIP" in simulation.events("SyncLoadBalancerFailed"))
    assert addresses() == []
    simulation.patch("services/shop", spec={"loadBalancerIP": "192.0.2.1"})
    eventually(addresses, ["192.0.2.1"])
    # A status written by hand stays.
    simulation.patch("services/shop/status", status={"loadBalancer": {"ingress": [{"ip": "192.0.2.2"}]}})
    eventually(lambda: "loadBalancerIP" in simulation.events("NotSimulated"))
    assert addresses() == ["192.0.2.2"]
