"""What Prometheus knows of each card, added up from the queries one slice at a time."""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Container, Iterable
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec
import numpy as np
from numpy.typing import NDArray

from springtide.apps.usage.samples import labels
from springtide.apps.usage.samples.queries import FIGURE, Figure, Window

if TYPE_CHECKING:
    from springtide.apps.usage.samples.results import Series

Floats = NDArray[np.floating]
_FULL: Final = 100.1
"""In percent, with room for rounding."""
_MEMORY_MIB_MAX: Final = 1 << 24
"""DCGM reports a value that it lacks as a larger number."""
_LEAST: Final = np.finfo(np.float16).tiny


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
    """

    def __init__(self, device: str, window: Window, slices: int) -> None:
        self.device = device
        self.uuid, _, self.instance = device.rpartition("/")
        self.hosts: set[str] = set()
        self.model = self.cluster = ""
        self.work: Floats = np.full(window.steps + 1, np.nan, np.float16)
        self.is_named = np.zeros(window.steps + 1, np.bool_)
        self.pods: dict[str, Floats] = {}
        self.is_present = self.works_now = self.has_video = self.has_own_values = False
        self.memory_used_mib = self.memory_free_mib = np.nan
        # By slice.
        self.peaks: Floats = np.zeros(slices, np.float32)
        self.memory_peaks_mib: Floats = np.full(slices, np.nan, np.float32)
        self.hours: Floats = np.zeros((slices, 2))


class Payer(NamedTuple):
    """Whose hours they are, and on what. Only a pod that is of interest and a present card are named."""

    namespace: str
    pod: str
    label: str
    device: str
    model: str


class Interest(msgspec.Struct, frozen=True, kw_only=True):
    """The pods that need their own hours even if they have ended, and a label to divide hours by."""

    pods: Container[str] = frozenset()
    label: str = ""


class History:
    """The steps of the cards that exist now, and the hours of all pods.

    Pods and cards that are gone count only in the sums, so that their number does not affect memory.
    """

    def __init__(self, window: Window, now_s: float, interest: Interest) -> None:
        self.window, self.now_s, self.slices = window, now_s, window.slices()
        self.cards: dict[str, MeasuredCard] = {}
        self.hours = defaultdict[Payer, Hours](Hours)
        self.slice_hours: Floats = np.zeros((len(self.slices), 2))
        self.has_samples = np.zeros(window.steps, np.bool_)
        self.warnings: set[str] = set()
        self.has_invalid_values = self.has_unknown_devices = False
        self.interest = interest
        self._label = labels.series_label(interest.label)

    @property
    def has_named_pods(self) -> bool:
        """Return whether the source names the pods of the cards."""
        return bool(self.hours)

    def add_current(self, results: Iterable[Series]) -> None:
        """Add the result of `Queries.current`, which must come first."""
        figures = []
        for series in results:
            device = labels.device_of(series.labels)
            figure = series.labels.get(FIGURE, Figure.PRESENT)
            if not device:
                self.has_unknown_devices = True
            elif figure in {Figure.PRESENT, Figure.SEEN}:
                self._add_card(device, series.labels, is_present=figure == Figure.PRESENT)
            else:
                figures.append((device, figure, series))
        for device, figure, series in figures:
            if card := self.cards.get(device):
                _set_current(card, figure, series.values[0])
                card.is_named[-1] |= bool(labels.pod_of(series.labels))

    def _add_card(self, device: str, found: labels.Labels, *, is_present: bool) -> None:
        if device not in self.cards:
            self.cards[device] = MeasuredCard(device, self.window, len(self.slices))
        card = self.cards[device]
        if is_present:
            card.is_present, card.work[-1] = True, 0
        card.hosts |= labels.hosts_of(found)
        card.model = card.model or labels.model_of(found)
        card.cluster = card.cluster or found.get(labels.CLUSTER, "")
        if pod := labels.pod_of(found):
            card.pods[pod] = np.full_like(card.work, np.nan)
            card.is_named[-1] = True

    def add_peaks(self, part: Window, results: Iterable[Series]) -> None:
        """Add the result of `Queries.peaks`."""
        index = self.slices.index(part)
        for series in results:
            card, value = self.cards.get(labels.device_of(series.labels)), series.values[0]
            if card is None:
                continue
            if series.labels.get(FIGURE) == Figure.MEMORY_USED:
                card.memory_peaks_mib[index] = _more_memory(card.memory_peaks_mib[index], value)
            elif 0 <= value <= _FULL:
                card.peaks[index] = max(card.peaks[index], value)

    def add_steps(self, part: Window, present: Iterable[Series], work: Iterable[Series]) -> None:
        """Add the results of `Queries.present` and `Queries.work`."""
        table = _Table(part, self._label)
        table.read(present, Figure.PRESENT)
        table.read(work, Figure.WORK)
        steps = _Steps(table)
        self.has_invalid_values |= steps.has_invalid_values
        first = (part.start_s - self.window.start_s) // part.step_s
        span, index = slice(first, first + part.steps), self.slices.index(part)
        self.has_samples[span] = ~np.isnan(steps.card_work).all(axis=0)
        for device, number in table.devices.items():
            if card := self.cards.get(device):
                card.work[span], card.is_named[span] = steps.card_work[number], steps.named[number]
                card.has_own_values |= bool(steps.own_sums[number].any())
        hours = np.stack((steps.held.sum(axis=1), np.nansum(steps.used, axis=1) / 100), axis=1)
        hours *= part.step_s / 3600
        self.slice_hours[index] = hours.sum(axis=0)
        for (device, pod), row in table.rows.items():
            if not hours[row, 0]:
                continue
            card = self.cards.get(device)
            is_kept = pod in self.interest.pods
            if card:
                card.hours[index] += hours[row]
                if pod in card.pods:
                    card.pods[pod][span], is_kept = steps.used[row], True
            model, label = table.details.get(row, ("", ""))
            namespace = pod.partition("/")[0]
            payer = Payer(namespace, pod if is_kept else "", label, device if card else "", model)
            self.hours[payer].add(Hours(*hours[row].tolist()))


def _set_current(card: MeasuredCard, figure: str, value: float) -> None:
    if figure == Figure.HAS_VIDEO:
        card.has_video = True
    elif figure == Figure.MEMORY_USED:
        card.memory_used_mib = _more_memory(card.memory_used_mib, value)
    elif figure == Figure.MEMORY_FREE:
        card.memory_free_mib = _more_memory(card.memory_free_mib, value)
    elif 0 < value <= _FULL:
        card.work[-1] = np.fmax(card.work[-1], max(value, float(_LEAST)))
        card.works_now |= figure == Figure.RECENT
    elif not card.work[-1]:
        card.work[-1] = np.nan


def _more_memory(known_mib: float, value: float) -> float:
    return float(np.fmax(known_mib, value)) if 0 <= value <= _MEMORY_MIB_MAX else known_mib


class _Table:
    """The points of a slice, with a row for each pod on each card. The pod of a free card is ''."""

    def __init__(self, part: Window, label: str) -> None:
        self.part = part
        self.rows: dict[tuple[str, str], int] = {}
        self.devices: dict[str, int] = {}
        self.details: dict[int, tuple[str, str]] = {}
        self._label = label
        self._points: dict[str, tuple[array[int], array[float], array[float]]] = defaultdict(
            lambda: (array("q"), array("d"), array("d"))
        )

    def read(self, results: Iterable[Series], default: Figure) -> None:
        for found, times_s, values in results:
            if not (device := labels.device_of(found)):
                continue
            self.devices.setdefault(device, len(self.devices))
            row = self.rows.setdefault((device, labels.pod_of(found)), len(self.rows))
            rows, all_times_s, all_values = self._points[found.get(FIGURE, default)]
            rows.extend(array("q", [row]) * len(values))
            all_times_s.extend(times_s)
            all_values.extend(values)
            if default is Figure.PRESENT:
                model, label = self.details.get(row, ("", ""))
                label = label or labels.label_value(found, self._label)
                self.details[row] = model or labels.model_of(found), label

    def matrix(self, figure: Figure) -> Floats:
        """Return the highest value of each row and step: 0 if there is none, or NaN if one is invalid."""
        part, (rows, times_s, values) = self.part, map(np.asarray, self._points[figure])
        columns = np.rint((times_s - part.start_s) / part.step_s).astype(np.int64) - 1
        inside = (columns >= 0) & (columns < part.steps)
        # Infinity is the highest value, so it survives to stand for the invalid ones.
        values = np.where((values >= 0) & (values <= _FULL), values, np.inf)
        matrix = np.zeros((len(self.rows), part.steps))
        np.maximum.at(matrix, (rows[inside], columns[inside]), values[inside])
        return np.where(np.isinf(matrix), np.nan, matrix)

    def has_values_out_of_range(self) -> bool:
        values = np.asarray(self._points[Figure.WORK][2])
        return bool(((values < 0) | (values > _FULL)).any())


class _Steps:
    """Divides each step of each card among its pods.

    `held` is the fraction of the card that a row pays for, and `used` its work in percent of the card.
    """

    def __init__(self, table: _Table) -> None:
        self._shape = len(table.devices), table.part.steps
        self._card = card = np.array([table.devices[key[0]] for key in table.rows], np.int64)
        is_pod = np.array([bool(pod) for _, pod in table.rows], np.bool_)[:, np.newaxis]
        is_present, own = table.matrix(Figure.PRESENT) > 0, table.matrix(Figure.OWN_WORK)
        work = np.maximum(table.matrix(Figure.WORK), own)
        self.has_invalid_values = table.has_values_out_of_range()

        # 1. A card has worked if any series shows it, also one that ended within the step.
        is_valid = self._sum(np.isnan(work)) == 0
        work, own = np.nan_to_num(work), np.nan_to_num(own)
        highest = self._max(work)
        is_known = (highest > 0) | (is_valid & (self._sum(is_present) > 0))
        self.card_work = np.where(is_known, _keep_above_zero(highest), np.nan)
        self.named = self._sum(is_pod & (is_present | (work > 0))) > 0

        # 2. The pods that hold it at the end of a step pay for the step in equal parts.
        holds = is_pod & is_present & is_known[card]
        self.held = holds / np.maximum(self._sum(holds), 1)[card]

        # 3. They divide its work as their own values do. Those are all 0 if the exporter cannot see
        # the processes, or if only the video engines work.
        own = own * holds
        self.own_sums = self._sum(own)
        own_sum = self.own_sums[card]
        part = np.divide(own, own_sum, out=self.held.copy(), where=own_sum > 0)
        used = self._max(work * is_present)[card] * part
        self.used = np.where(holds, _keep_above_zero(used), np.nan)

    def _sum(self, rows: NDArray[np.bool_] | Floats) -> Floats:
        by_card = np.zeros(self._shape)
        np.add.at(by_card, self._card, rows.astype(np.float64))
        return by_card

    def _max(self, rows: Floats) -> Floats:
        by_card = np.zeros(self._shape)
        np.maximum.at(by_card, self._card, rows)
        return by_card


def _keep_above_zero(work: Floats) -> Floats:
    """Keep the least work from being rounded to none when it is stored."""
    return np.where(work > 0, np.maximum(work, _LEAST), 0)


class Measurement(msgspec.Struct, frozen=True, kw_only=True):
    """The `history` of the Prometheus named `source`, or the `error` that prevented reading it."""

    source: str
    history: History | None = None
    error: str = ""
    is_custom: bool = False
    has_matcher: bool = False
