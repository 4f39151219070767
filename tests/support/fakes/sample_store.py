"""Works out from samples, one a minute, what the queries of measured use return.

tests/property/test_waste_truth.py compares it with a real Prometheus.
"""

import numpy as np

from springtide.apps.usage.samples.history import History, Interest, Measurement
from springtide.apps.usage.samples.queries import RECENT_S, Window
from springtide.apps.usage.samples.results import Series
from tests.support.builders.card_truth import DECODER, ENCODER, HAMI_POD, MINUTES
from tests.support.builders.dcgm import ENGINE_ACTIVE, GPU_UTIL


def measurement_of(samples, now_s, window_s):
    """Return the measurement. `now_s` is the time of the last sample, and lies on no step."""
    history, store = (
        History(Window.before(now_s, window_s), now_s, Interest()),
        _Store(samples, now_s),
    )
    history.add_current(store.current(history.window))
    for part in history.slices:
        ends_s = np.arange(part.start_s, part.end_s, part.step_s) + part.step_s
        history.add_steps(part, store.present(ends_s), store.work(ends_s, part.step_s))
        history.add_peaks(
            part, store.highest("peak", part.end_s, part.end_s - part.start_s, GPU_UTIL)
        )
    return Measurement(source="fake", history=history)


class _Store:
    def __init__(self, samples, now_s):
        self._times_s, self._now_s = now_s + 60 * MINUTES, now_s
        self._samples = [
            (labels, values * (100 if labels["__name__"] == ENGINE_ACTIVE else 1))
            for labels, values in samples
        ]

    def current(self, window):
        now = np.array([self._now_s])
        yield from self.present(now)
        yield from self.highest("recent", self._now_s, RECENT_S)
        for found, *points in self.highest(
            "peak", self._now_s, max(self._now_s - window.end_s, RECENT_S)
        ):
            yield Series(_without_pod(found), *points)
        for labels, values in self._samples:
            if _is_video(labels) and not np.isnan(values[-1]):
                yield Series(_without_pod(labels) | {"figure": "video"}, now, [0.0])

    def present(self, ends_s):
        last = self._after(ends_s) - 1
        for labels, values in self._samples:
            is_there = ~np.isnan(values[last])
            if is_there.any() and not _is_video(labels):
                yield Series(labels, ends_s[is_there].tolist(), [1.0] * is_there.sum())

    def work(self, ends_s, step_s):
        first, end = self._after(ends_s[0] - step_s), self._after(ends_s[-1])
        for labels, values in self._samples:
            steps = values[first:end].reshape(len(ends_s), -1)
            means = np.nansum(steps, axis=1) / np.maximum((~np.isnan(steps)).sum(axis=1), 1)
            is_hami = labels["__name__"] == HAMI_POD
            for figure, applies in ("work", not is_hami), ("own", is_hami or "pod_uid" in labels):
                if applies and means.any():
                    points = ends_s[means > 0].tolist(), means[means > 0].tolist()
                    yield Series(labels | {"figure": figure}, *points)

    def highest(self, figure, end_s, length_s, metric=""):
        for labels, values in self._samples:
            part = values[self._after(end_s - length_s) : self._after(end_s)]
            peak = np.fmax.reduce(part, initial=0)
            if peak and metric in {"", labels["__name__"]}:
                yield Series(labels | {"figure": figure}, [end_s], [float(peak)])

    def _after(self, times_s):
        return np.searchsorted(self._times_s, times_s, side="right")


def _is_video(labels):
    return labels["__name__"] in {ENCODER, DECODER}


def _without_pod(labels):
    return {key: value for key, value in labels.items() if not key.endswith("pod")}
