#!/usr/bin/env python3
"""Records random pods on the real kubelet of $KUBECONFIG's cluster. e2e/recordings.md has the command.

The recording has one line for each pod: its spec, its steps, what each step changed in its status, its phases, and the
reasons of its Events.
"""

import argparse
import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from kubelet_cases import REGISTRY_PORT, Generator
from model import Dice, Json
from pod_play import PodPlay
from servers import Server

PODS_AT_ONCE = 12
QUIET_SECONDS = 4
PATIENCE_SECONDS = 120


class EmptyRegistry(BaseHTTPRequestHandler):
    def do_HEAD(self) -> None:
        self.send_error(404)


def record(server: Server, seed: str, number: int) -> Json:
    generator = Generator(Dice(f"{seed}/{number}"))
    pod = generator.pod(f"p{number}")
    steps = generator.steps()
    play = PodPlay(server, f"case-{number}-0", pod)

    changes = []
    before: Json = {}
    for step in ["start", *steps]:
        play.take(step)
        after = play.settled_status(QUIET_SECONDS, PATIENCE_SECONDS, lambda _: True)
        changes.append({key: after.get(key) for key in sorted(before | after) if before.get(key) != after.get(key)})
        before = after
    return {"pod": pod, "steps": steps, "changes": changes, "phases": play.phases, "events": play.event_reasons()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path)
    parser.add_argument("--seed", default="1")
    parser.add_argument("--count", type=int, default=60)
    arguments = parser.parse_args()

    registry = ThreadingHTTPServer(("127.0.0.1", REGISTRY_PORT), EmptyRegistry)
    threading.Thread(target=registry.serve_forever, daemon=True).start()
    server = Server(Path(os.environ["KUBECONFIG"]))
    with ThreadPoolExecutor(PODS_AT_ONCE) as pool:
        pods = pool.map(partial(record, server, arguments.seed), range(arguments.count))
        lines = [json.dumps(pod, separators=(",", ":")) for pod in pods]
    arguments.file.write_text("[\n" + ",\n".join(lines) + "\n]\n")


if __name__ == "__main__":
    main()
