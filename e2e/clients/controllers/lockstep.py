"""Sends the same requests to both sides, and compares their objects whenever both have come to rest."""

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from http.client import HTTPException

import facts
from model import Case, Difference, Summary, Weight, wait_for
from side import Request, Side

type Step = list[Request]

DIFFERING_PERCENT_MAX = 2
STEP_SECONDS_MAX = 600


class Pulse:
    """Counts trips through a side's controllers. On a busy machine, seconds alone do not show that they are done."""

    def __init__(self, make_trip: Callable[[], None]) -> None:
        self.trips = 0
        threading.Thread(target=self._repeat, args=[make_trip], daemon=True).start()
        wait_for("the controllers", lambda: self.trips)

    def _repeat(self, make_trip: Callable[[], None]) -> None:
        with suppress(OSError, HTTPException):
            while True:
                make_trip()
                self.trips += 1
                time.sleep(1.5)


@dataclass(frozen=True)
class Rest:
    """For how many seconds, and how many trips of each pulse, nothing must change."""

    seconds: float
    trips: int


# The rest that a step needs, given whether the sides differ, and whether the step is the last.
type Patience = Callable[[bool, bool], Rest]


@dataclass(frozen=True)
class Play:
    sides: list[Side]
    pulses: list[Pulse]
    patience: Patience
    has_details: bool

    def run(self, case: Case[Step]) -> set[Difference]:
        """Returns each difference with the step after which it first showed."""
        found = set[Difference]()
        for number, step in enumerate(case.steps):
            for side in self.sides:
                for request in step:
                    side.send(request)
            found |= self.settle(number, number == len(case.steps) - 1, {known.fact for known in found})
            # With other objects, further steps would not mean the same on both sides.
            if any(" " not in difference.fact for difference in found):
                break

        for side in self.sides:
            side.close()
        return found

    def settle(self, number: int, is_last: bool, known: set[str]) -> set[Difference]:
        """Waits until both sides are at rest, and returns what newly differs."""
        end = time.monotonic() + STEP_SECONDS_MAX
        seen: list[facts.Facts] = []
        while time.monotonic() < end and not any(side.server.has_lost_watch for side in self.sides):
            time.sleep(0.5)
            if (current := [side.current_facts() for side in self.sides]) != seen:
                seen = current
                changed_at = time.monotonic()
                trips_before = [pulse.trips for pulse in self.pulses]
                differences = {Difference(number, *difference) for difference in facts.differing(*seen)}
                new = {it for it in differences if it.fact not in known and self.is_compared(it, is_last)}
                rest = self.patience(bool(new), is_last)

            trips = min(pulse.trips - before for pulse, before in zip(self.pulses, trips_before, strict=True))
            has_rested = time.monotonic() - changed_at > rest.seconds and trips >= rest.trips
            # Only the real side gets more time, so that a fault of ours shows as a difference.
            if has_rested and not self.sides[1].is_busy():
                return new
        raise TimeoutError(
            f"{self.sides[0].namespace} did not come to rest after step {number}, or a program has ended"
        )

    def is_compared(self, difference: Difference, is_last: bool) -> bool:
        # Real controllers send their Events late, so those are compared only at the end.
        if difference.fact.startswith("Event/") and not is_last:
            return False
        return self.has_details or difference.weight == Weight.STATE


def summarize(results: list[set[Difference]]) -> Summary:
    in_state = sum(any(difference.weight == Weight.STATE for difference in result) for result in results)
    text = f"{in_state} of {len(results)} cases differ in state"
    if in_details := sum(map(bool, results)) - in_state:
        text += f", and a further {in_details} in Events or annotations"
    return Summary(text, meets_goal=in_state * 100 <= DIFFERING_PERCENT_MAX * len(results))
