"""Adds up the device-hours of the window, and their cost, by namespace, label and workload."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from statistics import fmean
from typing import Final

import msgspec
import numpy as np

from springtide.apps.usage.accounts import (
    NO_LABEL,
    Holder,
    NodeAccount,
    PodFilter,
    charged_workload,
)
from springtide.apps.usage.cards import Card
from springtide.apps.usage.measured import wording
from springtide.apps.usage.report import (
    CardState,
    MeasuredHours,
    MeasuredPeriod,
    MeasuredUse,
    MeasuredWorkload,
)
from springtide.apps.usage.samples.history import History, Hours, MeasuredCard, Payer
from springtide.apps.usage.samples.queries import Window
from springtide.apps.usage.samples.steps import Floats
from springtide.base.timestamps import format_timestamp
from springtide.model.pod import Pod
from springtide.state.reporting.text import format_devices

UNKNOWN_LABEL: Final = "(ended pods)"


class _Row(msgspec.Struct, gc=False):
    hours: Hours = msgspec.field(default_factory=Hours)
    cost: Hours = msgspec.field(default_factory=Hours)
    unpriced_hours: float = 0.0
    memory_used_mib: float = 0.0
    memory_mib: float = 0.0

    def count(self, hours: Hours, price: float | None) -> None:
        self.hours.add(hours)
        if price is None:
            self.unpriced_hours += hours.allocated
        else:
            self.cost.add(Hours(hours.allocated * price, hours.used * price))

    def report(self, name: str) -> MeasuredHours:
        return MeasuredHours(
            name=name,
            allocated_hours=round(self.hours.allocated, 2),
            used_hours=round(self.hours.used, 2),
            allocated_cost=round(self.cost.allocated, 2),
            used_cost=round(self.cost.used, 2),
            unpriced_hours=round(self.unpriced_hours, 2),
            memory_used_mib=round(self.memory_used_mib),
            memory_mib=round(self.memory_mib),
        )


class _Workload(msgspec.Struct, gc=False):
    """What the running pods of a workload hold now."""

    devices: float = 0.0
    unused: float = 0.0
    unknown: float = 0.0
    peak: float | None = None
    last_work_s: float | None = None

    def add(self, holder: Holder, now_s: float) -> None:
        self.unused += holder.charge.wasted.devices
        for card, part in holder.cards:
            self.devices += part
            if not (card.reading and card.reading.is_certain):
                self.unknown += part
                continue
            measured = card.reading.activity
            if not (measured.is_unused or measured.has_worked_lately):
                self.unknown += part
            if holder.name in card.reading.idle_pods:
                self.peak = self.peak or 0.0
                continue
            self.peak = max(self.peak or 0.0, measured.peak)
            if measured.last_work_s is not None:
                self.last_work_s = max(self.last_work_s or 0.0, now_s - measured.last_work_s)


class HourCounter:
    """Counts one history. The `excluded` cards are, or may be, another cluster's."""

    def __init__(
        self,
        history: History,
        pods: Iterable[Pod],
        selection: PodFilter | None,
        excluded: Iterable[MeasuredCard],
    ) -> None:
        self._history = history
        self._pods = {pod.key: pod for pod in pods}
        self._selection = selection
        self._excluded = {card.device: card for card in excluded}
        self._slices = history.slice_hours - sum(card.hours for card in self._excluded.values())
        self._has_labels = self._has_pod_labels()
        self._total, self._selected = _Row(), _Row()
        self._namespaces = defaultdict[str, _Row](_Row)
        self._labels = defaultdict[str, _Row](_Row)
        self._workload_hours = defaultdict[str, _Row](_Row)
        self._workloads = defaultdict[str, _Workload](_Workload)
        self._workload_of: dict[str, str] = {}
        self._misplaced: set[str] = set()
        """The pods that may be on another card than the exporter says."""

    def report(self, source: str, accounts: Sequence[NodeAccount]) -> MeasuredUse:
        history, window = self._history, self._history.window
        cards = [card for account in accounts for card in account.cards if card.reading]
        for account in accounts:
            for holder in account.holders:
                self._add_holder(holder)
        prices = _Prices(cards)
        kept: dict[str, tuple[float, float]] = {}
        for card in cards:
            kept |= self._count_unnamed(card)
        for payer, hours in history.hours.items():
            if payer.device not in self._excluded:
                held, used = kept.get(payer.device, (1.0, 1.0))
                own = Hours(hours.allocated * held, hours.used * used)
                self._count(payer, own, prices.of(payer))
        workloads = (self._workload(name, row) for name, row in self._workloads.items())
        return MeasuredUse(
            source=source,
            start=format_timestamp(window.start_s),
            end=format_timestamp(window.end_s),
            summary=self._summary(),
            total=self._total.report("Total"),
            namespaces=_ranked(self._namespaces),
            labels=_ranked(self._labels),
            workloads=tuple(sorted(workloads, key=_rank)),
            periods=tuple(map(_period, history.slices, self._slices, strict=False)),
        )

    def _add_holder(self, holder: Holder) -> None:
        if holder.charge.pod is None:
            return
        self._workload_of[holder.name] = holder.key[0]
        if any(card.reading and not card.reading.is_certain for card, _ in holder.cards):
            self._misplaced.add(holder.name)
        is_down = all(card.state is CardState.UNAVAILABLE for card, _ in holder.cards)
        # The devices of a node that is down, and of a pod that does not run, are waste already.
        if not (holder.fault or is_down):
            self._workloads[holder.key[0]].add(holder, self._history.now_s)
        for card, part in holder.cards:
            if not (card.reading and card.reading.is_certain):
                continue
            used_mib = card.reading.activity.memory_used_mib
            size_mib = card.reading.activity.memory_mib or card.cell.memory_mib
            if used_mib is None or not size_mib:
                continue
            fraction = part / (sum(card.parts) or 1)
            for row in self._rows(_payer(holder.name)):
                row.memory_used_mib += used_mib * fraction
                row.memory_mib += size_mib * fraction

    def _count_unnamed(self, card: Card) -> dict[str, tuple[float, float]]:
        """Count the hours of a card's present pods in the steps in which no series names them.

        Return, by device, the parts of their held and used hours that are left to the named pods.
        """
        reading, window = card.reading, self._history.window
        if reading is None or not reading.starts_s:
            return {}
        names = {pod for each in reading.cards for pod in each.pods}
        is_named = np.logical_or.reduce([each.is_named[:-1] for each in reading.cards])
        is_left_out = np.array([[pod not in names] for pod in reading.starts_s])
        if is_named.all() and not is_left_out.any():
            return {}
        # 1. The pods that have started divide each step equally.
        work = np.fmax.reduce([each.work[:-1] for each in reading.cards]).astype(np.float64)
        ends_s = window.start_s + window.step_s * np.arange(1, window.steps + 1)
        holds = (np.array(list(reading.starts_s.values()))[:, np.newaxis] < ends_s) & ~np.isnan(
            work
        )
        held = holds / np.maximum(holds.sum(axis=0), 1) * window.step_s / 3600
        held *= is_left_out | ~is_named
        # 2. They divide its work too, unless the named pods have reported their own.
        has_own = any(each.has_own_values for each in reading.cards)
        used = held * np.nan_to_num(work) / 100 * ~(is_named & has_own)
        hours = np.stack((held, used), axis=2)
        for pod, own in zip(reading.starts_s, hours.sum(axis=1).tolist(), strict=True):
            if own[0] and pod in self._pods:
                self._count(_payer(pod), Hours(*own), card.price)
        # 3. The steps that name no pod are new to the sums. The others were counted for the named.
        by_step = hours.sum(axis=0)
        firsts = [(part.start_s - window.start_s) // window.step_s for part in self._history.slices]
        self._slices += np.add.reduceat(by_step * ~is_named[:, np.newaxis], firsts)
        counted = np.sum([each.hours for each in reading.cards], axis=(0, 1))
        moved = by_step[is_named].sum(axis=0) / np.where(counted > 0, counted, 1)
        held_part, used_part = np.maximum(1 - moved, 0).tolist()
        return {each.device: (held_part, used_part) for each in reading.cards}

    def _count(self, payer: Payer, hours: Hours, price: float | None) -> None:
        for row in self._rows(payer):
            row.count(hours, price)

    def _rows(self, payer: Payer) -> Iterator[_Row]:
        """Yield the rows in which a pod counts."""
        yield self._total
        pod, selection = self._pods.get(payer.pod), self._selection
        if selection and not selection.covers_past(payer.namespace, pod):
            return
        yield from (self._selected, self._namespaces[payer.namespace])
        if pod and pod.key not in self._misplaced:
            yield self._workload_hours[self._workload_of.get(pod.key) or charged_workload(pod)]
        if not (key := self._history.label):
            return
        if pod:
            yield self._labels[pod.labels.get(key) or NO_LABEL]
        else:
            yield self._labels[(payer.label or NO_LABEL) if self._has_labels else UNKNOWN_LABEL]

    def _has_pod_labels(self) -> bool:
        """Return whether the series' label is the pod's, and not one of the scrape target."""
        key = self._history.label
        agreed = [
            payer.label == self._pods[payer.pod].labels.get(key)
            for payer in self._history.hours
            if payer.label and payer.pod in self._pods
        ]
        return 2 * sum(agreed) > len(agreed)

    def _workload(self, name: str, row: _Workload) -> MeasuredWorkload:
        return MeasuredWorkload(
            **msgspec.structs.asdict(self._workload_hours[name].report(name)),
            devices=round(row.devices, 3),
            unused_devices=round(row.unused, 3),
            unknown_devices=round(row.unknown, 3),
            peak=None if row.peak is None else round(row.peak, 4),
            last_work=None if row.last_work_s is None else format_timestamp(row.last_work_s),
        )

    def _summary(self) -> str:
        history, row = self._history, self._selected.report("")
        window, steps = history.window, np.flatnonzero(history.has_samples)
        text = (
            "No pod's use was measured."
            if self._selection is None
            else "The selected pods have no samples."
        )
        if row.allocated_hours:
            first_s = (window.steps - int(steps[0])) * window.step_s
            period = wording.sampled_period(len(steps) * window.step_s, first_s)
            text = (
                f"In {period}, pods used {row.used_hours / row.allocated_hours:.0%} of the "
                f"{row.allocated_hours:,.0f} device-hours that were measured."
            )
        count = format_devices(sum(each.unknown for each in self._workloads.values()))
        if count == "0":
            return text
        return f"{text} {count} allocated device{'' if count == '1' else 's'} could not be judged."


class _Prices:
    """The hourly price of each measured card. One that is gone costs the mean of its model."""

    def __init__(self, cards: Iterable[Card]) -> None:
        self._by_device: dict[str, float | None] = {}
        by_model = defaultdict(list)
        for card in cards:
            measured = card.reading.cards if card.reading else ()
            for each in measured:
                # The instances of one card divide its price.
                price = None if card.price is None else card.price / len(measured)
                self._by_device[each.device] = price
                by_model[each.model].append(price)
        self._by_model = {}
        for model, prices in by_model.items():
            known = [price for price in prices if price is not None]
            # Without a model in the series, only a price that all cards have is safe.
            if len(known) == len(prices) and (model or len(set(known)) == 1):
                self._by_model[model] = fmean(known)

    def of(self, payer: Payer) -> float | None:
        return self._by_device.get(payer.device, self._by_model.get(payer.model))


def _payer(pod: str) -> Payer:
    return Payer(namespace=pod.partition("/")[0], pod=pod, label="", device="", model="")


def _ranked(rows: Mapping[str, _Row]) -> tuple[MeasuredHours, ...]:
    return tuple(sorted((row.report(name) for name, row in rows.items()), key=_rank))


def _rank(row: MeasuredHours) -> tuple[float, str]:
    return row.used_hours - row.allocated_hours, row.name


def _period(part: Window, hours: Floats) -> MeasuredPeriod:
    allocated, used = (
        round(value * 3600 / (part.end_s - part.start_s), 2) for value in hours.tolist()
    )
    return MeasuredPeriod(
        start=format_timestamp(part.start_s),
        end=format_timestamp(part.end_s),
        allocated=allocated or None,
        used=abs(used) if allocated else None,
    )
