"""Benchmark jobs. Each embeds its input, so workers need no shared file system."""

from typing import Final

import msgspec

from springtide.apps.bench.curves import ArrivalCurve
from springtide.apps.bench.report import RunReport
from springtide.apps.bench.run_details import ArrivalSteps
from springtide.wire.source import InputSource

REPLAY_SEED: Final = 42
"""Seed for randomized policies when the arrival order is recorded."""


class RecordedOrder(msgspec.Struct, frozen=True, kw_only=True):
    """A recorded arrival order and node ranking."""

    name: str
    arrivals: InputSource
    ranks: InputSource


class ArrivalOrder(msgspec.Struct, frozen=True, kw_only=True):
    """The source of an arrival order: a seed with a demand ratio, or a recording."""

    seed: int = REPLAY_SEED
    tune: float = 0.0
    recording: RecordedOrder | None = None

    @property
    def name(self) -> str:
        return f"seed {self.seed}" if self.recording is None else self.recording.name


class JobOutputs(msgspec.Struct, frozen=True, kw_only=True):
    has_steps: bool = False
    has_cells: bool = False
    is_checked: bool = False


class BenchJob(msgspec.Struct, frozen=True, kw_only=True):
    """One policy, trace and arrival order. The fastest repetition is reported."""

    trace: str
    policy: str
    order: ArrivalOrder
    nodes: InputSource
    pods: InputSource
    repeat: int = 1
    outputs: JobOutputs = JobOutputs()

    @property
    def name(self) -> str:
        return f"{self.policy} on {self.trace}, {self.order.name}"


class BenchJobResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a job. `violation` is the first violated invariant, if any."""

    report: RunReport
    curve: ArrivalCurve
    steps: ArrivalSteps | None = None
    cells: tuple[str, ...] | None = None
    violation: str | None = None
