"""The built-in controllers, the volume binder, the token controller and the controllers of nodes."""

import base64
import json
import re
from collections import Counter
from contextlib import ExitStack

import housekeeping_cases
import lockstep
from housekeeping_cases import CLAIMS, VOLUMES
from lockstep import Play, Pulse, Rest, Step
from model import Case, Dice, Difference, Json, Options, Summary, wait_for
from servers import Server, path_of, start_pair, type_of
from side import Request, Side

RESOURCES = [
    *("configmaps", "secrets", "serviceaccounts", "pods", "services", "resourcequotas", "widgets", CLAIMS),
    *("namespaces", "nodes", "storageclasses", "clusterroles", VOLUMES),
]
CALM_SECONDS = 3
# The real binder looks again every 15 seconds, and the namespace controller after 5 and then every 8.
PATIENCE_SECONDS = {"volumes": 33, "namespaces": 20}
USUAL_PATIENCE_SECONDS = 10
# The real pod garbage collector takes up to 80 seconds to give up a node, and ours takes 3.
LOST_NODE_PATIENCE_SECONDS = 95


class HousekeepingSide(Side):
    def __init__(self, server: Server, namespace: str) -> None:
        super().__init__(server, namespace)
        wait_for("the namespace and its root CA", lambda: self.all("namespaces") and self.all("configmaps"))

    def new_aliases(self, item: Json) -> dict[str, str]:
        """A uid stands for its object's name, and for how many objects have had that name."""
        metadata = item["metadata"]
        if metadata["uid"] in self.aliases:
            return {}
        prefix = f"<{item['kind']}:{metadata['name']}#"
        earlier = sum(alias.startswith(prefix) for alias in self.aliases.values())
        return {metadata["uid"]: f"{prefix}{earlier + 1}>"}

    def comparable(self, item: Json) -> Json:
        item = super().comparable(item)
        authority = self.server.authority
        if item.get("data", {}).get("ca.crt") in (authority, base64.b64encode(authority.encode()).decode()):
            item["data"]["ca.crt"] = "CA"

        if item["kind"] == "Namespace":
            # These messages say what remains. While pods remain, Kubernetes wrongly says that nothing does.
            item["status"]["conditions"] = [
                condition | {"text": condition.get("message")}
                for condition in item["status"].get("conditions", [])
                if not (condition["type"].endswith("Remaining") and self.all("pods"))
            ]
        # The members of these lists are compared whole, and in order.
        for holder, field in (item, "rules"), (item["metadata"], "ownerReferences"):
            holder[field] = json.dumps(holder[field], sort_keys=True) if holder.get(field) else None
        return item

    def is_busy(self) -> bool:
        """The namespace controller polls, so it is busy until its report names the finalizers that remain."""
        namespace = next(iter(self.all("namespaces")), None)
        if not (namespace and "deletionTimestamp" in namespace["metadata"] and namespace["spec"].get("finalizers")):
            return False
        report = " ".join(condition.get("message", "") for condition in namespace["status"].get("conditions", []))
        if self.all("pods"):
            return not report

        reported = {name: int(count) for name, count in re.findall(r"(\S+) in (\d+) resource instances", report)}
        content = [item["metadata"] for resource in RESOURCES for item in self.all(resource)]
        remaining = Counter(name for it in content if "namespace" in it for name in it.get("finalizers", []))
        return not remaining or dict(remaining) != reported

    def send(self, request: Request) -> None:
        # With two claims waiting, chance would decide which of them gets a volume.
        waiting_claims = sum(claim["status"]["phase"] != "Bound" for claim in self.all(CLAIMS))
        if request.resource != VOLUMES or waiting_claims < 2:
            super().send(request)

    def close(self) -> None:
        """Removes what the real controllers would go on looking at."""
        super().close()
        is_terminating = any("deletionTimestamp" in namespace["metadata"] for namespace in self.all("namespaces"))
        for resource, name in list(self.objects):
            if resource in ("pods", CLAIMS, VOLUMES, "nodes", "clusterroles") or (
                is_terminating and resource != "events"
            ):
                self.purge(resource, name)


class Housekeeping:
    cases_at_once = 30
    usual_count = 50

    def __init__(self, options: Options, stack: ExitStack) -> None:
        self.options = options
        self.servers = start_pair(options, stack, ["--simulate-nodes=1"], define_widgets)
        for server in self.servers:
            server.follow([*RESOURCES, "events"] if options.has_details else RESOURCES)
        self.pulses = [start_pulse(server) for server in self.servers]

    def invent(self, seed: str, number: int) -> Case[Step]:
        return housekeeping_cases.invent(Dice(f"{seed}/{number}"), number)

    def play(self, case: Case[Step], namespace: str) -> set[Difference]:
        sides: list[Side] = [HousekeepingSide(server, namespace) for server in self.servers]

        def patience(differs: bool, is_last: bool) -> Rest:
            calm = CALM_SECONDS
            longest = PATIENCE_SECONDS.get(case.kind, USUAL_PATIENCE_SECONDS)
            if case.kind == "nodes" and sides[1].all("pods") and not sides[1].all("nodes"):
                calm = 3 * CALM_SECONDS
                longest = LOST_NODE_PATIENCE_SECONDS

            if differs:
                return Rest(longest, trips=3)
            return Rest(longest * 0.6, trips=2) if is_last else Rest(calm, trips=1)

        return Play(sides, self.pulses, patience, self.options.has_details).run(case)

    def summarize(self, results: list[set[Difference]]) -> Summary:
        return lockstep.summarize(results)


def define_widgets(server: Server) -> None:
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    names = {"plural": "widgets", "kind": "Widget"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    definition = {"metadata": {"name": "widgets.example.com"}, "spec": spec}
    server.require("POST", path_of("customresourcedefinitions"), definition)
    wait_for("the CRD", lambda: server.has(path_of("widgets")))


def start_pulse(server: Server) -> Pulse:
    """A trip passes the garbage collector, the binder and pv-protection."""
    side = Side(server, "pulse")
    garbage = {"metadata": {"ownerReferences": [type_of("secrets") | {"name": "gone", "uid": "gone"}]}}
    volume = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1"}, "hostPath": {"path": "/pulse"}}

    def make_trip() -> None:
        side.send(Request("create", "secrets", "garbage", garbage))
        side.send(Request("create", VOLUMES, "pulse", {"spec": volume | {"storageClassName": "pulse"}}))
        wait_for("the binder", lambda: side.all(VOLUMES)[0]["status"]["phase"] == "Available")
        side.send(Request("delete", VOLUMES, "pulse"))
        wait_for("the garbage collector and pv-protection", lambda: not side.all("secrets") and not side.all(VOLUMES))

    return Pulse(make_trip)
