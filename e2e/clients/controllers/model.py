"""What the driver and the subjects share: cases, differences, and the dice that make cases."""

import random
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Any, Protocol

type Json = dict[str, Any]

STATE_ANNOTATION = "simulation.apiserver.test/state"


@dataclass(frozen=True)
class Options:
    server: Path
    # The folder with kube-controller-manager and kube-scheduler.
    programs: Path
    # Whether to compare what has no goal, such as Events and annotations.
    has_details: bool


@dataclass(frozen=True)
class Case[Step]:
    """One random test. The two sides are compared after each step."""

    kind: str
    steps: list[Step]
    setup: Json = field(default_factory=dict)


class Weight(StrEnum):
    STATE = "state"
    MESSAGE = "message"
    DETAIL = "detail"


@dataclass(frozen=True, order=True)
class Difference:
    """Two differences are equal even if they showed after different steps."""

    step: int = field(compare=False)
    weight: Weight
    fact: str
    ours: str
    real: str


@dataclass(frozen=True)
class Summary:
    text: str
    meets_goal: bool


class Subject[Step](Protocol):
    """Something that this server does in the place of a Kubernetes program."""

    cases_at_once: int
    usual_count: int

    def __init__(self, options: Options, stack: ExitStack) -> None:
        """Starts the programs, which end with the stack."""

    def invent(self, seed: str, number: int) -> Case[Step]: ...

    def play(self, case: Case[Step], namespace: str) -> set[Difference]: ...

    def summarize(self, results: list[set[Difference]]) -> Summary: ...


class Dice(random.Random):
    def one[T](self, *choices: T) -> T:
        return self.choice(choices)

    def chance(self, share: float) -> bool:
        return self.random() < share

    def some(self, fields: Mapping[str, object], share: float = 0.35) -> Json:
        """Keeps each field with this probability."""
        return {key: value for key, value in fields.items() if self.chance(share)}

    def weighted[T](self, choices: list[tuple[int, T]]) -> T:
        return self.choices([choice for _, choice in choices], [weight for weight, _ in choices])[0]


def wait_for[T](what: str, look: Callable[[], T | None], seconds: int = 300) -> T:
    """Returns the first result of `look` that is true."""
    end = time.monotonic() + seconds
    pause = 0.02
    while not (found := look()):
        if time.monotonic() > end:
            raise TimeoutError(f"waited {seconds} s for {what}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.5)
    return found


def merged(value: Json, patch: Json) -> Json:
    """Applies a JSON merge patch."""
    result = dict(value)
    for key, change in patch.items():
        result[key] = merged(value.get(key) or {}, change) if isinstance(change, dict) else change
    return {key: member for key, member in result.items() if member is not None}
