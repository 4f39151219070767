"""The PromQL for measured use.

No text from the cluster is ever part of a query. The window is read in slices, because one query
over thousands of devices and a week exceeds the limits of a store and of our memory. Utilization is
in percent.

In a range query, each `or` and `label_replace` handles all its series at every step. So the peaks
are read first, and the other queries name only the metrics that these have found. The metric that
has the most series comes last, and gets no label.
"""

from collections.abc import Collection, Iterable, Sequence
from enum import StrEnum
from math import ceil
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.usage.samples.exporters import CUSTOM_LABELS, METRICS, Measure, Metric
from springtide.apps.usage.samples.labels import FIGURE, LabelReader

RECENT_S: Final = 300
"""A card that has worked within this time works now."""
WORK_MAX: Final = 10_000
"""A pod's own value may exceed 100%, and a percentage may be named a ratio. More is a blank value."""
_SEEN_S: Final = 3600
_SLICES_MAX: Final = 24
_STEP_S_MIN: Final = 300
_SLICE_STEPS_MAX: Final = 42
_WITH_PEAKS: Final = (Measure.COMPUTE, Measure.OWN, Measure.MEMORY_USED)
PEAK_METRICS: Final = {
    str(number or ""): metric
    for number, metric in enumerate(METRICS)
    if metric.measure in _WITH_PEAKS
}
"""By the figure under which `Queries.peaks` returns them."""


class Figure(StrEnum):
    MAIN = ""
    """The work in `Queries.work`. Elsewhere, a series whose zero means no work."""
    NAMED = "named"
    """A series that shows a card and its pod, but whose zero proves nothing."""
    SEEN = "seen"
    """A card whose exporter may have missed the last scrapes."""
    OWN_WORK = "own"
    PEAK = "peak"
    RECENT = "recent"
    HAS_VIDEO = "video"
    MEMORY_USED = "used"
    MEMORY_FREE = "free"
    MEMORY_TOTAL = "total"


class Window(msgspec.Struct, frozen=True, kw_only=True):
    """A period that starts and ends on a step. A step is named by its end."""

    start_s: int
    end_s: int
    step_s: int

    @classmethod
    def before(cls, now_s: float, length_s: float) -> Window:
        step_s = _STEP_S_MIN * ceil(length_s / (_SLICES_MAX * _SLICE_STEPS_MAX * _STEP_S_MIN))
        end_s = int(now_s // step_s) * step_s
        return cls(start_s=end_s - ceil(length_s / step_s) * step_s, end_s=end_s, step_s=step_s)

    @property
    def steps(self) -> int:
        return (self.end_s - self.start_s) // self.step_s

    def slices(self) -> list[Window]:
        """Return the parts of the window, the earliest first."""
        length_s = self.step_s * ceil(self.steps / _SLICES_MAX)
        return [
            Window(start_s=max(end_s - length_s, self.start_s), end_s=end_s, step_s=self.step_s)
            for end_s in reversed(range(self.end_s, self.start_s, -length_s))
        ]


class Queries:
    """`custom` replaces the exporters' metrics. Otherwise each of them gets the `matcher`.

    `pod_label` is a label of the pods to keep. A query that has no metric is ''.
    """

    def __init__(
        self, custom: str, matcher: str, pod_label: str, found: Collection[Metric] = METRICS
    ) -> None:
        self._custom, self._matcher = custom, matcher
        exporters = {METRICS[metric] for metric in found}
        self._metrics = [
            metric
            for metric, exporter in METRICS.items()
            if metric in found or (exporter in exporters and metric.measure not in _WITH_PEAKS)
        ]
        rows = [CUSTOM_LABELS] if custom else [METRICS[metric].labels for metric in self._metrics]
        self.labels = LabelReader(rows, pod_label)
        self._holder = (*self.labels.device, *self.labels.pod)

    def peaks(self, length_s: int) -> str:
        """Return the instant query for the highest sample of each card and metric in a slice."""
        vectors = (
            _figure(figure, self._selected(metric, f"max_over_time(%s[{length_s}s])"))
            for figure, metric in reversed(PEAK_METRICS.items())
        )
        return _aggregate("max", (*self.labels.device, *self.labels.model, FIGURE), vectors)

    def current(self, tail_s: int) -> str:
        """Return the instant query for now, which is `tail_s` after the end of the window."""
        labels, device = self.labels, self.labels.device
        by = (*self._holder, *labels.model, *labels.place, "pod")
        if self._custom:
            return _union((self._present(by, ()), _figure(Figure.RECENT, self._custom_work())))
        engines = self._of(Measure.COMPUTE, Measure.VIDEO, Measure.OWN)
        figures = {
            Figure.MAIN: self._present(by, self._of(*_WITH_PEAKS)),
            Figure.SEEN: self._highest(
                (*device, *labels.place), self._of(Measure.COMPUTE), _SEEN_S
            ),
            Figure.RECENT: _not_zero(self._highest(self._holder, engines, RECENT_S)),
            Figure.PEAK: _not_zero(self._highest(device, engines, max(tail_s, RECENT_S))),
            Figure.HAS_VIDEO: self._max(device, self._of(Measure.VIDEO)),
            Figure.MEMORY_USED: self._max(device, self._of(Measure.MEMORY_USED)),
            Figure.MEMORY_FREE: self._max(device, self._of(Measure.MEMORY_FREE)),
            Figure.MEMORY_TOTAL: self._max(device, self._of(Measure.MEMORY_TOTAL)),
        }
        return _union(map(_figure, figures, figures.values(), strict=False))

    def present(self) -> str:
        """Return the range query for the series that exist at each step."""
        names = {metric.name for metric in self._of(Measure.COMPUTE)}
        others = [metric for metric in self._of(Measure.OWN) if metric.name not in names]
        return self._present((*self._holder, *self.labels.model, *self.labels.label), others)

    def work(self, step_s: int) -> str:
        """Return the range query for the mean of the busiest engine in the steps that had work."""
        if self._custom:
            return self._custom_work()
        # Every sample counts, so that work between two steps is not missed.
        mean = f"avg_over_time(%s[{step_s}s])"
        work = self._max(self._holder, self._of(Measure.COMPUTE, Measure.VIDEO), mean)
        own = self._max(self._holder, self._of(Measure.OWN), mean)
        return _union((_figure(Figure.OWN_WORK, _not_zero(own)), _not_zero(work)))

    def _of(self, *measures: Measure) -> list[Metric]:
        return [metric for metric in self._metrics if metric.measure in measures]

    def _custom_work(self) -> str:
        # The line break ends a comment.
        return _not_zero(_aggregate("avg", self._holder, [f"{self._custom}\n"]) + " * 100")

    def _present(self, by: Sequence[str], naming: Iterable[Metric]) -> str:
        if self._custom:
            return _aggregate("group", by, [f"{self._custom}\n"])
        named = (self._vector(replace(metric, scale=1), by) for metric in naming)
        measured = (
            self._vector(replace(metric, scale=1, matcher=_all(metric.matcher, metric.idle_if)), by)
            for metric in reversed(self._of(Measure.COMPUTE))
        )
        return _union(
            (
                _figure(Figure.NAMED, _aggregate("group", by, named)),
                _aggregate("group", by, measured),
            )
        )

    def _highest(self, by: Sequence[str], metrics: Iterable[Metric], length_s: int) -> str:
        return self._max(by, metrics, f"max_over_time(%s[{length_s}s])")

    def _max(self, by: Sequence[str], metrics: Iterable[Metric], form: str = "%s") -> str:
        # Without a label that differs, `or` would keep only one metric of a card.
        vectors = [
            _figure(str(number or ""), self._vector(metric, by, form))
            for number, metric in enumerate(metrics)
        ]
        return _aggregate("max", by, reversed(vectors))

    def _vector(self, metric: Metric, by: Sequence[str], form: str = "%s") -> str:
        vector = self._selected(metric, form)
        if metric.names_pods or "pod" not in by:
            return vector
        return f"max without(pod,namespace)({vector})"

    def _selected(self, metric: Metric, form: str) -> str:
        matchers = _all(metric.matcher, self._matcher)
        vector = form % (f"{metric.name}{{{matchers}}}" if matchers else metric.name)
        if metric.scale != 1:
            vector += f"*{metric.scale!r}"
        # A card without such an engine may report a blank value, which would hide its other work.
        return f"{vector}<={WORK_MAX}" if metric.measure is Measure.VIDEO else vector


def _all(*matchers: str) -> str:
    return ",".join(filter(None, matchers))


def _union(vectors: Iterable[str]) -> str:
    return " or ".join(filter(None, vectors))


def _aggregate(operator: str, by: Iterable[str], vectors: Iterable[str]) -> str:
    union = _union(vectors)
    return union and f"{operator} by({','.join(dict.fromkeys(by))})({union})"


def _not_zero(vector: str) -> str:
    return vector and f"{vector} != 0"


def _figure(figure: str, vector: str) -> str:
    return f'label_replace({vector},"{FIGURE}","{figure}","","")' if figure and vector else vector
