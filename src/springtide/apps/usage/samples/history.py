"""What Prometheus knows of each card, added up from the queries one slice at a time."""

from array import array
from collections import defaultdict
from collections.abc import Callable, Mapping
from functools import lru_cache
from itertools import compress
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec
import numpy as np

from springtide.apps.usage.samples.exporters import METRICS, Measure, Metric
from springtide.apps.usage.samples.labels import SERIES_CACHED_MAX, Series
from springtide.apps.usage.samples.pods import KnownPods
from springtide.apps.usage.samples.queries import PEAK_METRICS, WORK_MAX, Figure, Window
from springtide.apps.usage.samples.steps import LEAST, Floats, Steps

if TYPE_CHECKING:
    from springtide.apps.usage.samples.results import Result

_MEMORY_MIB_MAX: Final = 1 << 24
"""DCGM reports a value that it lacks as a larger number."""


class Hours(msgspec.Struct, gc=False):
    """Device-hours for which there are samples."""

    allocated: float = 0.0
    used: float = 0.0

    def add(self, other: Hours) -> None:
        self.allocated += other.allocated
        self.used += other.used


class MeasuredCard:
    """A card or MIG instance that has recent samples. Utilization is in percent, and NaN is no sample.

    `work` has the mean of the busiest engine in each step of the window, and then the peak since.
    `pods` has the pods that the exporter names now, each with its part of the work.
    A card `is_measured` if it now has a series whose zero means no work. It `is_averaged`
    if, in each slice that has samples, one of its series also covers the time between two samples.
    """

    def __init__(self, device: str, peaks: Floats) -> None:
        self.device = device
        self.uuid, _, self.instance = device.rpartition("/")
        self.hosts: set[str] = set()
        self.model = self.cluster = self.index = self.job = self.target = ""
        self.work: Floats = np.array([np.nan])
        self.is_named = np.array([False])
        self.pods: dict[str, Floats] = {}
        self.is_present = self.is_measured = self.is_averaged = False
        self.works_now = self.has_video = self.has_own_values = False
        self.memory_used_mib = self.memory_free_mib = self.memory_total_mib = np.nan
        # By slice.
        self.peaks: Floats = peaks[::2]
        self.memory_peaks_mib: Floats = peaks[1::2]
        self.hours: Floats = np.zeros((len(self.peaks), 2))


class Payer(NamedTuple):
    """Whose hours they are, and on what. A pod or card that is gone has no name."""

    namespace: str
    pod: str
    label: str
    device: str
    model: str


class History:
    """The steps of the cards that exist now, and the hours of all pods, divided by their `label`.

    It takes the peaks, then the present, and then the steps. Pods and cards that are gone count
    only in the sums, so that their number hardly affects memory.
    """

    def __init__(self, window: Window, now_s: float, pods: KnownPods, label: str = "") -> None:
        self.window, self.now_s, self.slices = window, now_s, window.slices()
        self.label = label
        self.cards: dict[str, MeasuredCard] = {}
        self.hours = defaultdict[Payer, Hours](Hours)
        self.slice_hours: Floats = np.zeros((len(self.slices), 2))
        self.has_samples = np.zeros(window.steps, np.bool_)
        self.warnings: set[str] = set()
        self.has_invalid_values = self.has_unknown_devices = False
        self.metrics: set[Metric] = set()
        """Those of which peaks were found."""
        self.unproven: dict[str, str] = {}
        """The devices whose zeros need a proof that their model has not given, with that model."""
        self._proven_models: set[str] = set()
        self._holder_of = lru_cache(SERIES_CACHED_MAX)(pods.holder)
        self._hours_of = _hours_of(self.hours, self.cards, pods)
        no_peaks = array("f", [0, np.nan] * len(self.slices))
        self._peaks: dict[str, array[float]] = defaultdict(lambda: no_peaks[:])
        """Of each slice, that of work and that of memory."""
        self._gauge_slices, self._average_slices = (
            defaultdict[str, int](int),
            defaultdict[str, int](int),
        )
        """By device, a bit for each slice that has such samples of its compute work."""

    def add_peaks(self, part: Window, result: Result) -> None:
        """Add the result of `Queries.peaks`."""
        number = self.slices.index(part)
        index = 2 * number
        for series, value in result.values():
            if (metric := PEAK_METRICS.get(series.figure)) is None:
                continue
            self.metrics.add(metric)
            if metric.measure is Measure.COMPUTE:
                slices = self._average_slices if metric.is_average else self._gauge_slices
                slices[series.device] |= 1 << number
            peaks = self._peaks[series.device]
            if metric.measure is Measure.MEMORY_USED:
                peaks[index + 1] = _more_memory(peaks[index + 1], value)
            elif 0 < value <= WORK_MAX:
                peaks[index] = max(peaks[index], value)
                if METRICS[metric].needs_proof:
                    self._proven_models.add(series.model)
            elif METRICS[metric].needs_proof:
                self.unproven[series.device] = series.model

    def add_current(self, result: Result) -> None:
        """Add the result of `Queries.current`."""
        self.unproven = {
            device: model
            for device, model in self.unproven.items()
            if model not in self._proven_models
        }
        figures = []
        for series, value in result.values():
            if not series.device:
                self.has_unknown_devices = True
            elif series.figure in {Figure.MAIN, Figure.NAMED}:
                self._add_card(series).is_present = True
            elif series.figure != Figure.SEEN:
                figures.append((series, value))
            elif series.device.endswith("/"):
                # An instance, unlike a whole card, may well have ceased to exist.
                self._add_card(series)
        for series, value in figures:
            if card := self.cards.get(series.device):
                _set_current(card, series.figure, value)
                card.is_named[-1] |= bool(self._holder(series))
        for device, card in self.cards.items():
            averaged = self._average_slices[device]
            card.is_averaged = averaged != 0 and self._gauge_slices[device] & ~averaged == 0
        self._peaks.clear()
        self._gauge_slices.clear()
        self._average_slices.clear()
        self._share_tables()

    def _share_tables(self) -> None:
        """Make the arrays of the cards rows of tables, so that a slice is written in one call."""
        pods = [(device, pod) for device, card in self.cards.items() for pod in card.pods]
        self._numbers = {device: number for number, device in enumerate(self.cards)}
        self._own_numbers = {key: number for number, key in enumerate(pods)}
        count, steps = len(self.cards) + 1, self.window.steps + 1
        self._work = np.full((count, steps), np.nan, np.float16)
        self._is_named = np.zeros((count, steps), np.bool_)
        self._card_hours = np.zeros((count, len(self.slices), 2))
        self._own = np.full((len(pods) + 1, steps), np.nan, np.float16)
        for number, card in enumerate(self.cards.values()):
            self._work[number, -1], self._is_named[number, -1] = card.work[-1], card.is_named[-1]
            card.work, card.is_named = self._work[number], self._is_named[number]
            card.hours = self._card_hours[number]
            card.pods = {pod: self._own[self._own_numbers[card.device, pod]] for pod in card.pods}

    def _add_card(self, series: Series) -> MeasuredCard:
        device = series.device
        if device not in self.cards:
            self.cards[device] = MeasuredCard(device, np.array(self._peaks[device]))
        card = self.cards[device]
        if series.figure == Figure.MAIN and device not in self.unproven:
            card.is_measured, card.work[-1] = True, 0
        card.hosts.update(series.hosts)
        card.model, card.index = card.model or series.model, card.index or series.index
        card.job, card.target = card.job or series.job, card.target or series.target
        card.cluster = card.cluster or series.cluster
        if pod := self._holder(series):
            card.pods[pod] = np.empty(0)
            card.is_named[-1] = True
        return card

    def _holder(self, series: Series) -> str:
        pod, end_s = self._holder_of(series)
        return pod if end_s > self.now_s else ""

    def add_steps(self, part: Window, present: Result, work: Result) -> None:
        """Add the results of `Queries.present` and `Queries.work`."""
        steps = Steps(part, present, work, self._holder_of, self.unproven)
        self.has_invalid_values |= steps.has_invalid_values
        first = (part.start_s - self.window.start_s) // part.step_s
        span, index = slice(first, first + part.steps), self.slices.index(part)
        self.has_samples[span] = ~np.isnan(steps.card_work).all(axis=0)
        self.slice_hours[index] = steps.hours.sum(axis=0)
        # Cards and pods that are gone are written to a spare row.
        numbers = np.array([self._numbers.get(device, -1) for device in steps.devices], np.int64)
        self._work[numbers, span], self._is_named[numbers, span] = steps.card_work, steps.named
        np.add.at(self._card_hours[:, index], numbers[steps.card], steps.hours)
        own_numbers = [self._own_numbers.get(key, -1) for key in steps.rows]
        self._own[own_numbers, span] = steps.used
        for device in compress(steps.devices, steps.has_own_values.tolist()):
            if card := self.cards.get(device):
                card.has_own_values = True
        rows = zip(steps.rows.items(), *steps.hours.T.tolist(), strict=True)
        for (key, row), held, used in rows:
            if held:
                hours = self._hours_of(key, steps.labels.get(row, ""), steps.models.get(row, ""))
                hours.allocated += held
                hours.used += used


def _hours_of(
    hours: Mapping[Payer, Hours], cards: Mapping[str, MeasuredCard], pods: KnownPods
) -> Callable[[tuple[str, str], str, str], Hours]:
    """Return a cached lookup. As a method, its cycle would keep an old history in memory."""

    @lru_cache(SERIES_CACHED_MAX)
    def find(key: tuple[str, str], label: str, model: str) -> Hours:
        device, pod = key
        card = cards.get(device)
        name = pod if pod in pods or (card and pod in card.pods) else ""
        return hours[Payer(pod.partition("/")[0], name, label, device if card else "", model)]

    return find


def _set_current(card: MeasuredCard, figure: str, value: float) -> None:
    if figure == Figure.HAS_VIDEO:
        card.has_video = True
    elif figure == Figure.MEMORY_USED:
        card.memory_used_mib = _more_memory(card.memory_used_mib, value)
    elif figure == Figure.MEMORY_FREE:
        card.memory_free_mib = _more_memory(card.memory_free_mib, value)
    elif figure == Figure.MEMORY_TOTAL:
        card.memory_total_mib = _more_memory(card.memory_total_mib, value)
    elif 0 < value <= WORK_MAX:
        card.work[-1] = np.fmax(card.work[-1], max(value, LEAST))
        card.works_now |= figure == Figure.RECENT
    elif not card.work[-1]:
        card.work[-1] = np.nan


def _more_memory(known_mib: float, value: float) -> float:
    # If nothing is known, that is NaN, and `max` keeps its first argument.
    return max(value, known_mib) if 0 <= value <= _MEMORY_MIB_MAX else known_mib


class Measurement(msgspec.Struct, frozen=True, kw_only=True):
    """The `history` of the Prometheus named `source`, or the `error` that prevented reading it."""

    source: str
    history: History | None = None
    error: str = ""
    is_custom: bool = False
    has_matcher: bool = False
