"""The samples of all workloads, indexed by workload.

A table is built from one query result, in batches, so that other tasks can run in between.
"""

from collections.abc import Generator, Sequence
from typing import Final

import msgspec

from springtide.replicas.engine.metrics.records import LabeledSample, MetricDefinition

STEP_SAMPLES: Final = 1000

SampleKey = tuple[str, ...]
EMPTY: Final[tuple[LabeledSample, ...]] = ()


class SampleTable(msgspec.Struct, frozen=True, kw_only=True):
    """Samples by workload, and the series `names` they were found under.

    `unix_s` is the query time on Prometheus's clock, `seen_s` on the local monotonic clock.
    """

    samples: dict[SampleKey, list[LabeledSample]]
    names: tuple[str, ...]
    unix_s: float
    seen_s: float
    is_partial: bool = False

    @property
    def is_unambiguous(self) -> bool:
        """Whether the series name is unambiguous."""
        return len(self.names) <= 1


def build_table(
    metric: MetricDefinition,
    samples: Sequence[LabeledSample],
    *,
    names: tuple[str, ...],
    unix_s: float,
    seen_s: float,
    is_partial: bool,
) -> Generator[None, None, SampleTable]:
    """Build a table, yielding between batches so that other tasks can run."""
    keys = metric.key_labels
    by_key: dict[SampleKey, list[LabeledSample]] = {}
    for start in range(0, len(samples), STEP_SAMPLES):
        for sample in samples[start : start + STEP_SAMPLES]:
            sample_key = tuple(sample.labels.get(key, "") for key in keys)
            by_key.setdefault(sample_key, []).append(sample)
        yield
    return SampleTable(
        samples=by_key, names=names, unix_s=unix_s, seen_s=seen_s, is_partial=is_partial
    )
