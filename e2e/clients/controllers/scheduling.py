"""The scheduler. A case is a few nodes, and pods that come one by one.

A pod that waits is removed. One that both sides bind stays on the node that ours chose, which is not judged.
"""

import re
import time
from contextlib import ExitStack

import scheduling_cases
from model import Case, Dice, Difference, Json, Options, Summary, Weight, wait_for
from servers import Server, path_of, start_pair
from side import Side

BOUND = "bound"
DIFFERING_MESSAGES_PERCENT_MAX = 5
# The simulation has neither preemption nor devices.
UNCOMPARED_ENDING = re.compile(r"\.( no new claims| preemption:|$).*")


class Scheduling:
    # A message counts all nodes, so cases take turns.
    cases_at_once = 1
    usual_count = 4

    def __init__(self, options: Options, stack: ExitStack) -> None:
        self.servers = start_pair(options, stack, ["--simulate-nodes=1"], lambda _: None)
        for server in self.servers:
            server.follow(["pods", "serviceaccounts"])
        # A replay offers the same pods again.
        self.waiting_pods: set[str] = set()

    def invent(self, seed: str, number: int) -> Case[Json]:
        return scheduling_cases.invent(Dice(f"{seed}/{number}"))

    def play(self, case: Case[Json], namespace: str) -> set[Difference]:
        for server in self.servers:
            replace_nodes(server, case.setup["nodes"])
        sides = [Side(server, namespace) for server in self.servers]

        differences = set()
        for number, pod in enumerate(case.steps):
            (ours, node), (real, _) = offer(sides, pod, f"offered-{number}")
            if real != BOUND:
                self.waiting_pods.add(repr((case.setup, pod)))
            if ours != real:
                weight = Weight.STATE if BOUND in (ours, real) else Weight.MESSAGE
                differences.add(Difference(number, weight, f"pod {number}", ours, real))
            elif real == BOUND:
                for side in sides:
                    create_pod(side, pod | {"spec": pod["spec"] | {"nodeName": node}}, f"placed-{number}")

        for side in sides:
            remove_pods(side)
        return differences

    def summarize(self, results: list[set[Difference]]) -> Summary:
        weights = [difference.weight for result in results for difference in result]
        verdicts = weights.count(Weight.STATE)
        messages = weights.count(Weight.MESSAGE)
        pods = scheduling_cases.PODS * len(results)
        waiting = len(self.waiting_pods)
        text = f"{verdicts} of {pods} verdicts differ, and the messages of {messages} of {waiting} waiting pods"
        return Summary(text, meets_goal=verdicts == 0 and messages * 100 <= DIFFERING_MESSAGES_PERCENT_MAX * waiting)


def replace_nodes(server: Server, nodes: list[Json]) -> None:
    server.require("DELETE", path_of("nodes"))
    for node in nodes:
        server.require("POST", path_of("nodes"), node)

    def count_taints() -> dict[str, int]:
        time.sleep(1)
        stored = server.require("GET", path_of("nodes"))["items"]
        return {node["metadata"]["name"]: len(node["spec"].get("taints", [])) for node in stored}

    # A controller removes the taint of a new node, and adds that of a cordon.
    expected = {it["metadata"]["name"]: len(it["spec"]["taints"]) + ("unschedulable" in it["spec"]) for it in nodes}
    wait_for("the nodes' taints", lambda: count_taints() == expected)


def create_pod(side: Side, pod: Json, name: str) -> None:
    side.server.require("POST", path_of("pods", side.namespace), pod | {"metadata": pod["metadata"] | {"name": name}})


def remove_pods(side: Side) -> None:
    side.server.require("DELETE", path_of("pods", side.namespace), {"gracePeriodSeconds": 0})
    wait_for("the pods to go", lambda: not side.all("pods"))
    side.close()


def offer(sides: list[Side], pod: Json, name: str) -> list[tuple[str, str]]:
    """Returns each side's verdict, and leaves no pod behind."""
    for side in sides:
        create_pod(side, pod, name)
    verdicts = [await_verdict(side, name) for side in sides]
    for side in sides:
        side.server.require("DELETE", path_of("pods", side.namespace, name), {"gracePeriodSeconds": 0})
    time.sleep(0.1)
    return verdicts


def await_verdict(side: Side, name: str) -> tuple[str, str]:
    """BOUND and the node, or why the pod waits."""

    def verdict() -> tuple[str, str] | None:
        pod = side.objects.get(("pods", name), {"spec": {}, "status": {}})
        if node := pod["spec"].get("nodeName"):
            return BOUND, node
        for condition in pod["status"].get("conditions", []):
            if condition["type"] == "PodScheduled":
                return UNCOMPARED_ENDING.sub("", condition["message"]), ""
        return None

    return wait_for(f"a verdict on {name}", verdict)
