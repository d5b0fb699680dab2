"""The simulated kubelet, beside the recording of a real one that record_kubelet.py has written."""

import json
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from model import Case, Difference, Json, Options, Summary, Weight
from pod_play import PodPlay
from servers import Installation

VERSION = "1.34"
RECORDING: list[Json] = json.loads(Path(__file__).with_name(f"kubelet-{VERSION}.json").read_text())
QUIET_SECONDS = 1
# A pod waits so long only if it differs, or if one container runs beside another whose image is missing.
PATIENCE_SECONDS = 30


class Kubelet:
    cases_at_once = 30
    usual_count = len(RECORDING)

    def __init__(self, options: Options, stack: ExitStack) -> None:
        self.options = options
        self.server = Installation(
            stack, options.server, ["--simulate-nodes=1", f"--emulated-version={VERSION}"]
        ).server

    def invent(self, seed: str, number: int) -> Case[str]:
        recorded = RECORDING[number]
        return Case("pod", ["start", *recorded["steps"]], recorded["pod"])

    def play(self, case: Case[str], namespace: str) -> set[Difference]:
        recorded = next(recorded for recorded in RECORDING if recorded["pod"] == case.setup)
        play = PodPlay(self.server, namespace, case.setup)
        differences = set[Difference]()
        real: Json = {}
        for number, (step, changes) in enumerate(zip(case.steps, recorded["changes"], strict=False)):
            real |= changes
            play.take(step)
            ours = play.settled_status(QUIET_SECONDS, PATIENCE_SECONDS, partial(has_same_state, real))
            differences |= compare(number, ours, real)

        # A replay can end early.
        if len(case.steps) == len(recorded["changes"]):
            whole: Json = {"phases": play.phases}
            real = {"phases": recorded["phases"]}
            if self.options.has_details:
                whole["events"] = play.event_reasons()
                # A real kubelet has FailedMount by chance in a new namespace.
                real["events"] = [reason for reason in recorded["events"] if reason != "FailedMount"]
            differences |= compare(len(case.steps) - 1, whole, real)
        return {it for it in differences if self.options.has_details or it.weight == Weight.STATE}

    def summarize(self, results: list[set[Difference]]) -> Summary:
        in_state = sum(any(difference.weight == Weight.STATE for difference in result) for result in results)
        text = (
            f"{in_state} of {len(results)} pods differ in their phases, conditions' statuses, imageID or volumeMounts"
        )
        return Summary(text, meets_goal=in_state == 0)


def weight_of(key: str) -> Weight:
    is_state = key in ("phase", "phases", "gone") or key.endswith((".status", ".imageID", ".volumeMounts"))
    return Weight.STATE if is_state else Weight.DETAIL


def compare(step: int, ours: Json, real: Json) -> set[Difference]:
    unequal = [key for key in ours | real if ours.get(key) != real.get(key)]
    return {
        Difference(step, weight_of(key), key, json.dumps(ours.get(key)), json.dumps(real.get(key))) for key in unequal
    }


def has_same_state(real: Json, ours: Json) -> bool:
    return all(difference.weight != Weight.STATE for difference in compare(0, ours, real))
