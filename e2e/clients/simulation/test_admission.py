"""The pods that controllers make pass admission."""

from cluster import Cluster, eventually
from objects import POD_CREATION, condition, pod, workload

SHOP = "deployments/shop"


def await_failure(cluster: Cluster, why: str) -> None:
    eventually(lambda: cluster.condition(SHOP, "ReplicaFailure"), ("True", "FailedCreate"))
    assert why in condition(cluster.get(SHOP), "ReplicaFailure")["message"]
    eventually(lambda: why in cluster.events("FailedCreate"))


def test_a_quota_holds_pods_back_until_it_goes(cluster: Cluster) -> None:
    cluster.create("resourcequotas", "single", spec={"hard": {"pods": "1"}})
    cluster.await_status("resourcequotas/single", used={"pods": "0"})
    cluster.create("deployments", "shop", spec=workload(replicas=2))
    await_failure(cluster, "exceeded quota: single")
    cluster.await_status(SHOP, replicas=1, availableReplicas=1, unavailableReplicas=1)
    cluster.delete("resourcequotas/single")
    cluster.await_status(SHOP, availableReplicas=2)
    eventually(lambda: condition(cluster.get(SHOP), "ReplicaFailure"), {})


def test_pods_need_their_service_account(cluster: Cluster) -> None:
    cluster.create("deployments", "shop", spec=workload(pod(serviceAccountName="clerk")))
    await_failure(cluster, 'serviceaccount "clerk" not found')


def test_pod_security_is_enforced(cluster: Cluster) -> None:
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    cluster.patch(f"namespaces/{cluster.namespace}", metadata={"labels": labels})
    cluster.create("deployments", "shop", spec=workload())
    await_failure(cluster, "violates PodSecurity")


def test_a_policy_sees_the_controllers_user(cluster: Cluster) -> None:
    name = cluster.namespace
    check = {"expression": f"request.namespace != '{name}'", "messageExpression": "request.userInfo.username"}
    policy = {"matchConstraints": {"resourceRules": [POD_CREATION]}, "validations": [check]}
    cluster.create("validatingadmissionpolicies", name, spec=policy)
    cluster.create("validatingadmissionpolicybindings", name, spec={"policyName": name, "validationActions": ["Deny"]})
    eventually(lambda: "denied" in cluster.refusal("POST", "pods?dryRun=All", {**pod(), "metadata": {"name": "a"}}))
    cluster.create("deployments", "shop", spec=workload())
    await_failure(cluster, "system:serviceaccount:kube-system:replicaset-controller")
