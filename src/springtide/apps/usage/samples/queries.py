"""The PromQL for measured use.

No text from the cluster is ever part of a query. The window is read in slices, because one query
over thousands of devices and a week exceeds the limits of a store and of our memory. Where a query
returns several figures, the label `figure` tells them apart. Utilization is in percent.

In a range query, each `or` and `label_replace` handles all its series at every step. So the metric
that has the most series comes last, and gets no label.
"""

from collections.abc import Iterable
from enum import StrEnum
from math import ceil
from typing import Final, NamedTuple

import msgspec

from springtide.apps.usage.samples import labels

RECENT_S: Final = 300
"""A card that has worked within this time works now."""
_SEEN_S: Final = 3600
FIGURE: Final = "figure"
_SLICES_MAX: Final = 24
_STEP_S_MIN: Final = 300
_SLICE_STEPS_MAX: Final = 42


class Figure(StrEnum):
    PRESENT = "present"
    SEEN = "seen"
    """A card whose exporter may have missed the last scrapes."""
    WORK = "work"
    OWN_WORK = "own"
    """That of one pod's processes, on a card that it may share."""
    PEAK = "peak"
    RECENT = "recent"
    HAS_VIDEO = "video"
    MEMORY_USED = "used"
    MEMORY_FREE = "free"


class _Metric(NamedTuple):
    """`scale` converts it to percent or MiB, or filters it.

    A metric of a whole card has no `pods` in its labels."""

    name: str
    scale: str = ""
    matcher: str = ""
    has_pods: bool = True


_GPU_UTIL: Final = _Metric("DCGM_FI_DEV_GPU_UTIL")
_COMPUTE: Final = (
    _GPU_UTIL,
    # MIG instances have only this one. It also sees the kernels that run between two scrapes.
    _Metric("DCGM_FI_PROF_GR_ENGINE_ACTIVE", " * 100"),
    # HAMi's monitor, by its present and its earlier names.
    _Metric("hami_host_gpu_utilization_ratio", has_pods=False),
    _Metric("HostCoreUtilization", has_pods=False),
)
_VIDEO: Final = (
    # A card without such an engine may report DCGM's blank value, which would hide its other work.
    _Metric("DCGM_FI_DEV_ENC_UTIL", " <= 100"),
    _Metric("DCGM_FI_DEV_DEC_UTIL", " <= 100"),
)
_HAMI_PODS: Final = (
    _Metric("hami_container_device_utilization_ratio"),
    _Metric("Device_utilization_desc_of_container"),
)
_OWN: Final = (_GPU_UTIL._replace(matcher='pod_uid!=""'), *_HAMI_PODS)
_ENGINES: Final = (*_COMPUTE, *_VIDEO, *_HAMI_PODS)
_MEMORY_USED: Final = (
    _Metric("DCGM_FI_DEV_FB_USED"),
    _Metric("hami_host_gpu_memory_used_bytes", " / 1048576"),
    _Metric("HostGPUMemoryUsage", " / 1048576"),
)
_MEMORY_FREE: Final = (_Metric("DCGM_FI_DEV_FB_FREE"),)
_HOLDER: Final = (*labels.DEVICE, *labels.HOLDER)


class Window(msgspec.Struct, frozen=True, kw_only=True):
    """A period that starts and ends on a step. A step is named by its end."""

    start_s: int
    end_s: int
    step_s: int

    @classmethod
    def before(cls, now_s: float, length_s: float) -> "Window":
        step_s = _STEP_S_MIN * ceil(length_s / (_SLICES_MAX * _SLICE_STEPS_MAX * _STEP_S_MIN))
        end_s = int(now_s // step_s) * step_s
        return cls(start_s=end_s - ceil(length_s / step_s) * step_s, end_s=end_s, step_s=step_s)

    @property
    def steps(self) -> int:
        return (self.end_s - self.start_s) // self.step_s

    def slices(self) -> list["Window"]:
        """Return the parts of the window, the earliest first."""
        length_s = self.step_s * ceil(self.steps / _SLICES_MAX)
        return [
            Window(start_s=max(end_s - length_s, self.start_s), end_s=end_s, step_s=self.step_s)
            for end_s in reversed(range(self.end_s, self.start_s, -length_s))
        ]


class Queries(msgspec.Struct, frozen=True, kw_only=True):
    """`custom` replaces the exporters' metrics. Otherwise each of them gets the `matcher`.

    `pod_label` is a further label to keep, as Prometheus spells it.
    """

    custom: str = ""
    matcher: str = ""
    pod_label: str = ""

    def current(self, tail_s: int) -> str:
        """Return the instant query for now, which is `tail_s` after the end of the window."""
        by = (*_HOLDER, *labels.MODEL, *labels.HOST, labels.CLUSTER, *self._pod_labels)
        present = _figure(Figure.PRESENT, self._present(by))
        if self.custom:
            return f"{present} or {_figure(Figure.RECENT, self._custom())}"
        figures = (
            present,
            _figure(
                Figure.SEEN, self._highest([_GPU_UTIL], _SEEN_S, (*labels.DEVICE, *labels.HOST))
            ),
            _figure(Figure.RECENT, f"{self._highest(_ENGINES, RECENT_S, _HOLDER)} != 0"),
            _figure(Figure.PEAK, f"{self._highest(_ENGINES, max(tail_s, RECENT_S))} != 0"),
            _figure(Figure.HAS_VIDEO, self._max(labels.DEVICE, _VIDEO)),
            _figure(Figure.MEMORY_USED, self._max(labels.DEVICE, _MEMORY_USED)),
            _figure(Figure.MEMORY_FREE, self._max(labels.DEVICE, _MEMORY_FREE)),
        )
        return " or ".join(figures)

    def present(self) -> str:
        """Return the range query for the series that exist at each step."""
        return self._present((*_HOLDER, *labels.MODEL, *self._pod_labels))

    def work(self, step_s: int) -> str:
        """Return the range query for the mean of the busiest engine in the steps that had work."""
        if self.custom:
            return self._custom()
        # Every sample counts, so that work between two steps is not missed.
        mean = f"avg_over_time(%s[{step_s}s])"
        work = f"{self._max(_HOLDER, (*_COMPUTE, *_VIDEO), mean)} != 0"
        own = _figure(Figure.OWN_WORK, f"{self._max(_HOLDER, _OWN, mean)} != 0")
        return f"{own} or {work}"

    def peaks(self, length_s: int) -> str:
        """Return the instant query for the highest samples of a slice, or '' if there is none."""
        if self.custom:
            return ""
        peak = _figure(Figure.PEAK, f"{self._highest([_GPU_UTIL], length_s)} != 0")
        return f"{peak} or {_figure(Figure.MEMORY_USED, self._highest(_MEMORY_USED, length_s))}"

    @property
    def _pod_labels(self) -> tuple[str, ...]:
        return (self.pod_label, f"exported_{self.pod_label}") if self.pod_label else ()

    def _custom(self) -> str:
        # The line break ends a comment.
        return f"avg by({','.join(_HOLDER)}) ({self.custom}\n) * 100 != 0"

    def _present(self, by: Iterable[str]) -> str:
        group, vectors = f"group by({','.join(dict.fromkeys(by))})", [f"{self.custom}\n"]
        if not self.custom:
            vectors = [self._vector(metric._replace(scale="")) for metric in _COMPUTE + _HAMI_PODS]
        return " or ".join(f"{group} ({vector})" for vector in reversed(vectors))

    def _highest(
        self, metrics: Iterable[_Metric], length_s: int, by: Iterable[str] = labels.DEVICE
    ) -> str:
        return self._max(by, metrics, f"max_over_time(%s[{length_s}s])")

    def _max(self, by: Iterable[str], metrics: Iterable[_Metric], form: str = "%s") -> str:
        first, *others = (self._vector(metric, form) for metric in metrics)
        # Without a label that differs, `or` would keep only one metric of a card.
        vectors = [
            f'label_replace({vector}, "metric", "{number}", "", "")'
            for number, vector in enumerate(others)
        ]
        return f"max by({','.join(by)}) ({' or '.join((*reversed(vectors), first))})"

    def _vector(self, metric: _Metric, form: str = "%s") -> str:
        matchers = ",".join(filter(None, (metric.matcher, self.matcher)))
        vector = form % f"{metric.name}{{{matchers}}}" + metric.scale
        if metric.has_pods:
            return vector
        # Its labels `namespace` and `pod` are those of the monitor.
        return f"max by({','.join((*labels.DEVICE, *labels.HOST, labels.CLUSTER))}) ({vector})"


def _figure(figure: Figure, vector: str) -> str:
    return f'label_replace({vector}, "{FIGURE}", "{figure}", "", "")'
