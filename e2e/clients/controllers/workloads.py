"""The workload controllers, with Services, disruption budgets and quotas."""

import itertools
from contextlib import ExitStack

import lockstep
import workload_cases
from lockstep import Play, Pulse, Rest, Step
from model import Case, Dice, Difference, Json, Options, Summary, wait_for
from servers import Server, path_of, start_pair
from side import Request, Side

NODES = 3
RESOURCES = [
    *("pods", "replicasets", "deployments", "statefulsets", "daemonsets", "controllerrevisions", "jobs", "cronjobs"),
    *("services", "endpoints", "endpointslices", "persistentvolumeclaims", "poddisruptionbudgets", "resourcequotas"),
    "serviceaccounts",
]
AGREEING = Rest(seconds=3, trips=1)
DIFFERING = Rest(seconds=16, trips=3)
# A real Job backs off for 10, 20 and 40 seconds.
DIFFERING_JOBS = Rest(seconds=45, trips=3)


class WorkloadSide(Side):
    def new_aliases(self, item: Json) -> dict[str, str]:
        """The hash of a template stands for its image, which is unique within a case."""
        labels = item["metadata"].get("labels", {})
        hashes = {value.split("-")[-1] for key, value in labels.items() if key.endswith("hash")} - self.aliases.keys()
        if not hashes:
            return {}
        spec = item.get("data", item)["spec"]
        pod_spec = spec["template"]["spec"] if "template" in spec else spec
        return dict.fromkeys(hashes, f"<{pod_spec['containers'][0]['image']}>")

    def close(self) -> None:
        super().close()
        # Every DaemonSet would be reconciled again whenever a later case labels a node.
        self.server.request("DELETE", path_of("daemonsets", self.namespace))


class Workloads:
    cases_at_once = 60
    usual_count = 100

    def __init__(self, options: Options, stack: ExitStack) -> None:
        self.options = options
        rules = "; ".join(f"{state} if image~*-{tag}" for tag, state in workload_cases.STATES.items())
        self.servers = start_pair(options, stack, [f"--simulate-nodes={NODES}", f"--simulate-state={rules}"], add_room)
        for server in self.servers:
            server.follow([*RESOURCES, "events"] if options.has_details else RESOURCES)
        self.pulses = [start_pulse(server) for server in self.servers]

    def invent(self, seed: str, number: int) -> Case[Step]:
        return workload_cases.invent(Dice(f"{seed}/{number}"))

    def play(self, case: Case[Step], namespace: str) -> set[Difference]:
        def patience(differs: bool, is_last: bool) -> Rest:
            if not differs:
                return AGREEING
            return DIFFERING_JOBS if case.kind in workload_cases.BATCH_KINDS else DIFFERING

        sides: list[Side] = [WorkloadSide(server, namespace) for server in self.servers]
        return Play(sides, self.pulses, patience, self.options.has_details).run(case)

    def summarize(self, results: list[set[Difference]]) -> Summary:
        return lockstep.summarize(results)


def add_room(server: Server) -> None:
    """All cases share the nodes."""
    room = {"pods": "100000"}
    status = {"capacity": room, "allocatable": room}
    for node in range(NODES):
        server.require("PATCH", path_of("nodes", name=f"node-{node}/status"), {"status": status})


def start_pulse(server: Server) -> Pulse:
    """A trip changes one object of several controllers, and waits until each has observed that."""
    side = Side(server, "pulse")
    labels = {"app": "pulse"}
    pod_spec = {"nodeSelector": labels, "containers": [{"name": "c", "image": "app"}]}
    template = {"metadata": {"labels": labels}, "spec": pod_spec}
    spec = {"selector": {"matchLabels": labels}, "replicas": 0, "template": template}
    fields = dict.fromkeys(["replicasets", "statefulsets", "daemonsets"], "minReadySeconds")
    fields["poddisruptionbudgets"] = "minAvailable"
    for resource in fields:
        side.send(Request("create", resource, "pulse", {"spec": spec}))
    generations = itertools.count(2)

    def make_trip() -> None:
        generation = next(generations)
        for resource, field in fields.items():
            side.send(Request("patch", resource, "pulse", {"spec": {field: generation}}))
        wait_for(
            "the controllers",
            lambda: all(side.all(resource)[0]["status"].get("observedGeneration") == generation for resource in fields),
        )

    return Pulse(make_trip)
