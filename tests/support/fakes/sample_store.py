"""Works out from samples, one a minute, what the queries of measured use return.

tests/property/test_waste_truth.py compares it with a real Prometheus.
"""

import re

import numpy as np
from msgspec.structs import replace

from springtide.apps.usage.samples.exporters import METRICS, Measure
from springtide.apps.usage.samples.history import History, Measurement
from springtide.apps.usage.samples.pods import KnownPods
from springtide.apps.usage.samples.queries import PEAK_METRICS, RECENT_S, Figure, Queries, Window
from springtide.apps.usage.samples.results import Result
from tests.support.builders.card_truth import MINUTES


def measurement_of(samples, now_s, window_s, pods=()):
    """Return the measurement. `now_s` is the time of the last sample, and lies on no step."""
    history = History(Window.before(now_s, window_s), now_s, KnownPods(pods))
    store = _Store(samples, now_s)
    for part in history.slices:
        end_s = now_s if part is history.slices[-1] else part.end_s
        history.add_peaks(part, _result(store.peaks(part.start_s, end_s)))
    history.add_current(_result(store.current(history.window)))
    for part in history.slices:
        ends_s = np.arange(part.start_s, part.end_s, part.step_s) + part.step_s
        present, work = store.present(ends_s), store.work(ends_s, part.step_s)
        history.add_steps(part, _result(present), _result(work))
    return Measurement(source="fake", history=history)


def _result(found):
    series, points = [], [np.empty((0, 2))]
    for each, figure, times_s, values in found:
        if len(times_s):
            series.append(replace(each, figure=figure))
            points.append(np.array((times_s, values)).T)
    return Result(series, np.array(list(map(len, points[1:])), np.int64), np.concatenate(points))


def _matches(labels, matchers):
    return all(
        bool(re.fullmatch(pattern, labels.get(name, ""))) != operator.startswith("!")
        for name, operator, pattern in re.findall(r'(\w+)([=!~]+)"(.*?)"', matchers)
    )


class _Store:
    def __init__(self, samples, now_s):
        self._times_s, self._now_s = now_s + 60 * MINUTES, now_s
        read = Queries("", "", "").labels.read
        self._samples = [
            (metric, read(labels), values * metric.scale, _matches(labels, metric.idle_if))
            for labels, values in samples
            for metric in METRICS
            if metric.name == labels["__name__"] and _matches(labels, metric.matcher)
        ]

    def peaks(self, start_s, end_s):
        figures = {metric: figure for figure, metric in PEAK_METRICS.items()}
        for metric, series, values, _ in self._samples:
            if metric in figures and (peak := self._highest(values, start_s, end_s)) >= 0:
                yield series, figures[metric], [end_s], [peak]

    def current(self, window):
        now_s = self._now_s
        yield from self.present(np.array([now_s]), is_now=True)
        for metric, series, values, _ in self._samples:
            card = replace(series, pods=())
            if (peak := self._highest(values, now_s - RECENT_S, now_s)) > 0:
                yield series, Figure.RECENT, [now_s], [peak]
            if (peak := self._highest(values, min(window.end_s, now_s - RECENT_S), now_s)) > 0:
                yield card, Figure.PEAK, [now_s], [peak]
            if metric.measure is Measure.VIDEO and not np.isnan(values[-1]):
                yield card, Figure.HAS_VIDEO, [now_s], [0]

    def present(self, ends_s, *, is_now=False):
        last = self._after(ends_s) - 1
        for metric, series, values, shows_idle in self._samples:
            times_s = ends_s[~np.isnan(values[last])]
            is_compute = metric.measure is Measure.COMPUTE
            if is_compute and shows_idle:
                yield series, Figure.MAIN, times_s, times_s > 0
            elif metric.measure is Measure.OWN or (is_compute and is_now):
                yield series, Figure.NAMED, times_s, times_s > 0

    def work(self, ends_s, step_s):
        first, end = self._after(ends_s[0] - step_s), self._after(ends_s[-1])
        for metric, series, values, _ in self._samples:
            steps = values[first:end].reshape(len(ends_s), -1)
            if (steps > 0).any():
                means = np.nansum(steps, axis=1) / np.maximum((~np.isnan(steps)).sum(axis=1), 1)
                figure = Figure.OWN_WORK if metric.measure is Measure.OWN else Figure.MAIN
                yield series, figure, ends_s[means > 0], means[means > 0]

    def _highest(self, values, start_s, end_s):
        return np.fmax.reduce(values[self._after(start_s) : self._after(end_s)], initial=-1)

    def _after(self, times_s):
        return self._times_s.searchsorted(times_s, side="right")
