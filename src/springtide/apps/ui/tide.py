"""Devices over time, since the page's server started, in bounded memory."""

from collections.abc import Sequence
from itertools import groupby
from typing import Final

import msgspec

from springtide.apps.ui.tide_bands import Band, NodeBands, cluster_bands, node_bands
from springtide.apps.ui.tide_marks import Mark, MarkRecorder
from springtide.apps.usage.accounts import NodeAccount
from springtide.state.evaluation import Evaluation
from springtide.state.present import present_s

SAMPLES_MAX: Final = 500


class Sample(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The devices of each `Band`, until the next sample."""

    at_s: float
    devices: tuple[float, ...]


class TideReport(msgspec.Struct, frozen=True, rename="camel"):
    """All times are by the cluster's clock."""

    now_s: float
    samples: tuple[Sample, ...]
    marks: tuple[Mark, ...]


class SampleSeries:
    """Keeps every change until there are too many, and then the extremes of ever longer periods."""

    def __init__(self) -> None:
        self.samples: list[Sample] = []
        self._period_s = 1

    def add(self, sample: Sample) -> None:
        if self.samples and self.samples[-1].devices == sample.devices:
            return
        self.samples.append(sample)
        if len(self.samples) <= SAMPLES_MAX:
            return
        self._thin()
        # Leave room, so that the next samples cost nothing.
        while len(self.samples) > 0.9 * SAMPLES_MAX:
            self._period_s *= 2
            self._thin()

    def _thin(self) -> None:
        """Select samples, because an average would hide a peak, and maxima would not add up."""
        kept = self.samples[:1]
        for _, group in groupby(self.samples[1:], lambda sample: sample.at_s // self._period_s):
            period = list(group)
            totals = [sum(sample.devices) for sample in period]
            # The last one may hold for long after its period.
            indexes = {len(period) - 1, totals.index(max(totals))}
            for band in Band:
                amounts = [sample.devices[band] for sample in period]
                indexes.add(amounts.index(max(amounts)))
            kept += (period[index] for index in sorted(indexes))
        self.samples = kept


class TideHistory:
    """Records successive states of a cluster, reading only the accounts that are new."""

    def __init__(self) -> None:
        self._nodes: dict[str, NodeBands] = {}
        self._series = SampleSeries()
        self._recorder = MarkRecorder()
        self._now_s = 0.0

    def observe(self, evaluation: Evaluation, accounts: Sequence[NodeAccount]) -> TideReport | None:
        """Return the history up to this state, or None if there has never been a device."""
        nodes = {}
        for account in accounts:
            node = self._nodes.get(account.usage.name)
            if node is None or node.account is not account:
                node = node_bands(account)
            nodes[account.usage.name] = node
        self._nodes = nodes
        # The estimate of the API server's clock may step back.
        self._now_s = max(self._now_s, round(present_s(evaluation.decoded), 1))
        self._series.add(Sample(self._now_s, cluster_bands(evaluation.decoded, nodes)))
        marks = self._recorder.observe(evaluation, nodes, self._now_s)
        samples = tuple(self._series.samples)
        if not any(any(sample.devices) for sample in samples):
            return None
        return TideReport(self._now_s, samples, marks)
