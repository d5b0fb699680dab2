#!/usr/bin/env python3
"""Plays random cases on this server's controllers and on Kubernetes' own, and prints what differs.

A difference counts only if it returns, with the same two values, in every replay of its case. The exit code is 1 if a
subject misses its goal. The subject `kubelet` replays a recording, so it needs neither a seed nor Kubernetes' programs.
"""

import argparse
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from housekeeping import Housekeeping
from kubelet import Kubelet
from model import Case, Difference, Options, Subject
from scheduling import Scheduling
from workloads import Workloads

SUBJECTS: dict[str, type[Subject[Any]]] = {
    "workloads": Workloads,
    "housekeeping": Housekeeping,
    "scheduling": Scheduling,
    "kubelet": Kubelet,
}


def judge[Step](subject: Subject[Step], seed: str, replays: int, number: int) -> set[Difference]:
    """Plays one case, and prints and returns the differences that last."""
    case = subject.invent(seed, number)
    lasting = subject.play(case, f"case-{number}-0")
    for replay in range(1, replays + 1):
        if not lasting:
            break
        case = replace(case, steps=case.steps[: max(difference.step for difference in lasting) + 1])
        repeated = subject.play(case, f"case-{number}-{replay}")
        lasting = {difference for difference in lasting if difference in repeated}

    if lasting:
        print(describe(number, case, lasting), end="", flush=True)
    return lasting


def describe[Step](number: int, case: Case[Step], differences: set[Difference]) -> str:
    lines = [f"case {number} ({case.kind})"]
    if case.setup:
        lines.append(f"  with {case.setup}")
    for position, step in enumerate(case.steps):
        lines.append(f"  step {position}: {step}")
        for it in sorted(difference for difference in differences if difference.step == position):
            lines.append(f"    differs in {it.weight}: {it.fact}: ours {it.ours}, real {it.real}")
    return "\n".join(lines) + "\n"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", type=Path, help="this server's program")
    parser.add_argument("subjects", nargs="+", choices=SUBJECTS)
    parser.add_argument(
        "--programs",
        type=Path,
        default=os.environ.get("KUBERNETES_PROGRAMS"),
        help="the folder with kube-controller-manager and kube-scheduler; by default $KUBERNETES_PROGRAMS",
    )
    parser.add_argument("--seed", default="1")
    parser.add_argument("--count", type=int, help="how many cases of each subject to play")
    parser.add_argument("--cases", type=int, nargs="+", help="play only the cases with these numbers")
    parser.add_argument("--at-once", type=int, help="how many cases to play at a time")
    parser.add_argument("--replays", type=int, default=2, help="raise it where the real controllers race; default 2")
    parser.add_argument("--details", action="store_true", help="also compare what has no goal, such as Events")

    arguments = parser.parse_args()
    if not arguments.programs and arguments.subjects != ["kubelet"]:
        parser.error("these subjects need --programs")
    return arguments


def main() -> bool:
    arguments = parse_arguments()
    options = Options(arguments.server.resolve(), arguments.programs, arguments.details)
    meets_goals = True
    for name in arguments.subjects:
        kind = SUBJECTS[name]
        numbers = arguments.cases or range(arguments.count or kind.usual_count)
        # After an error, the programs end first, so that the remaining cases fail at once.
        with ThreadPoolExecutor(arguments.at_once or kind.cases_at_once) as pool, ExitStack() as stack:
            subject = kind(options, stack)
            results = list(pool.map(partial(judge, subject, arguments.seed, arguments.replays), numbers))

        summary = subject.summarize(results)
        print(f"{name}: {summary.text}{'' if summary.meets_goal else ', which misses the goal'}", flush=True)
        meets_goals &= summary.meets_goal
    return meets_goals


if __name__ == "__main__":
    # An exception, unlike the signal, ends the programs too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(0 if main() else 1)
