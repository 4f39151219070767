"""Joins the measured hours with the pods that hold devices now, and finds those that use none."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from math import ceil
from typing import Final

import msgspec

from springtide.apps.usage.accounts import Amount, Holder, NodeAccount, PodFilter
from springtide.apps.usage.measured.history import HeldDevice, History, Hours, Measurement
from springtide.apps.usage.measured.queries import Window
from springtide.apps.usage.report import (
    MeasuredHours,
    MeasuredPeriod,
    MeasuredUse,
    MeasuredWorkload,
    NodeStatus,
    WasteItem,
    WasteKind,
)
from springtide.apps.usage.waste import cost
from springtide.base.formatting import pluralize
from springtide.model.problem import InputProblem
from springtide.state.reporting.text import format_devices, format_monthly

UNUSED_BELOW: Final = 0.05
"""The mean utilization, both in the window and in its latest slice, of a device that is unused."""
HOURS_MIN: Final = 1.0
"""With fewer measured hours, a pod may still be loading its data."""


class MeasuredResult(msgspec.Struct, frozen=True, kw_only=True):
    """What measured use adds to the report. `summary` continues the report's own."""

    use: MeasuredUse | msgspec.UnsetType = msgspec.UNSET
    waste: Sequence[WasteItem] = ()
    summary: str = ""
    problems: Sequence[InputProblem] = ()
    notes: Sequence[str] = ()


class _Workload:
    def __init__(self) -> None:
        self.devices = self.unknown = 0.0
        self.hours, self.unused_hours, self.unused = Hours(), Hours(), Amount()
        self.models: set[str] = set()
        self.nodes: dict[str, None] = {}

    def add(self, holder: Holder, node: str, devices: Mapping[str, HeldDevice]) -> None:
        charge = holder.charge
        known = [device for device in devices.values() if _is_known(device)]
        unused = list(filter(_is_unused, known))
        count = max(len(devices), ceil(round(charge.devices, 3)), 1)
        self.devices += charge.devices
        self.unknown += charge.devices * (count - len(known)) / count
        for device in devices.values():
            self.hours.add(device.total)
        for device in unused:
            self.unused_hours.add(device.total)
        if part := len(unused) / count:
            self.unused.add(
                Amount(charge.devices * part, charge.unpriced * part, charge.price * part)
            )
            self.models |= charge.models
            self.nodes[node] = None


def _is_known(device: HeldDevice) -> bool:
    return device.latest.allocated > 0 and round(device.total.allocated, 6) >= HOURS_MIN


def _is_unused(device: HeldDevice) -> bool:
    return all(h.used < h.allocated * UNUSED_BELOW for h in (device.total, device.latest))


def compose(
    measurement: Measurement | None,
    accounts: Sequence[NodeAccount],
    selection: PodFilter | None,
    currency: str,
) -> MeasuredResult:
    """Return the measured use of the selected pods, or the problem that prevents it."""
    if measurement is None:
        return MeasuredResult()
    history, source = measurement.history, measurement.source
    if history is None or not history.namespaces:
        reason = measurement.error if history is None else _why_empty(history)
        return MeasuredResult(problems=[_problem(source, f"use was not measured. {reason}")])
    workloads = defaultdict[str, _Workload](_Workload)
    for account in accounts:
        # The devices of a node that is down, and of a pod that does not run, are waste already.
        for holder in account.holders if account.usage.status is not NodeStatus.NOT_READY else ():
            if (pod := holder.charge.pod) and not holder.fault:
                devices = history.pods.get(pod.key, {})
                workloads[holder.key[0]].add(holder, account.usage.name, devices)
    period = _period(history.window)
    return MeasuredResult(
        use=_use(source, history, workloads, _namespaces(history, accounts, selection)),
        waste=[_waste(name, row, period) for name, row in workloads.items() if row.unused.devices],
        summary=_unused_summary(workloads, currency),
        problems=[
            _problem(source, f"samples may be missing: {warning}")
            for warning in sorted(history.warnings)[:1]
        ],
        notes=list(_notes(history, accounts if selection is None else None)),
    )


def _problem(source: str, message: str) -> InputProblem:
    return InputProblem(source="", object=f"Prometheus {source}", message=message, is_blocking=True)


def _why_empty(history: History) -> str:
    if history.has_series:
        return (
            "No series in the window names a pod. Set DCGM_EXPORTER_KUBERNETES=true in the "
            "exporter, or pass a --prometheus-query with the labels namespace and pod."
        )
    return (
        "The queries found no samples. Check that it scrapes NVIDIA's DCGM exporter, or pass a "
        "--prometheus-query that returns series."
    )


def _notes(history: History, accounts: Sequence[NodeAccount] | None) -> Iterator[str]:
    if history.has_invalid_values:
        yield "Hours with a utilization outside 0 to 100% were left out of the measured use."
    if accounts is None:
        return
    held = {h.charge.pod.key for account in accounts for h in account.holders if h.charge.pod}
    foreign = len(history.pods.keys() - held)
    if foreign * 2 >= len(history.pods) > 0:
        yield (
            f"The input lacks {foreign} of the {pluralize(len(history.pods), 'pod')} that "
            "Prometheus now measures. If it covers other clusters too, select this one in "
            "--prometheus-query."
        )


def _namespaces(
    history: History, accounts: Sequence[NodeAccount], selection: PodFilter | None
) -> Mapping[str, Hours]:
    if selection is None:
        return history.namespaces
    names = {holder.key[0].split("/")[1] for account in accounts for holder in account.holders}
    names.add(selection.namespace)
    return {name: hours for name, hours in history.namespaces.items() if name in names}


def _use(
    source: str,
    history: History,
    workloads: Mapping[str, _Workload],
    namespaces: Mapping[str, Hours],
) -> MeasuredUse:
    window, rows = history.window, []
    for name, row in workloads.items():
        rows.append(
            MeasuredWorkload(
                **msgspec.structs.asdict(_hours(name, row.hours)),
                devices=round(row.devices, 3),
                unused_devices=round(row.unused.devices, 3),
                unknown_devices=round(row.unknown, 3),
            )
        )
    return MeasuredUse(
        source=source,
        start=_time(window.start_s),
        end=_time(window.end_s),
        summary=_summary(window, namespaces, sum(row.unknown for row in workloads.values())),
        total=_hours("Total", _sum(history.namespaces)),
        namespaces=tuple(sorted((_hours(*item) for item in namespaces.items()), key=_rank)),
        workloads=tuple(sorted(rows, key=_rank)),
        periods=tuple(_mean(part, history.slices[part]) for part in reversed(history.slices)),
    )


def _sum(rows: Mapping[str, Hours]) -> Hours:
    total = Hours()
    for hours in rows.values():
        total.add(hours)
    return total


def _hours(name: str, hours: Hours) -> MeasuredHours:
    return MeasuredHours(
        name=name, allocated_hours=round(hours.allocated, 2), used_hours=round(hours.used, 2)
    )


def _rank(row: MeasuredHours) -> tuple[float, str]:
    return row.used_hours - row.allocated_hours, row.name


def _mean(part: Window, hours: Hours) -> MeasuredPeriod:
    length_h = (part.end_s - part.start_s) / 3600
    return MeasuredPeriod(
        start=_time(part.start_s),
        end=_time(part.end_s),
        allocated=round(hours.allocated / length_h, 2) if hours.allocated else None,
        used=round(hours.used / length_h, 2) if hours.allocated else None,
    )


def _time(unix_s: int) -> str:
    return f"{datetime.fromtimestamp(unix_s, UTC):%Y-%m-%dT%H:%M:%SZ}"


def _period(window: Window) -> str:
    hours = round((window.end_s - window.start_s) / 3600)
    days, rest = divmod(hours, 24)
    length = f"{hours} hours" if rest or days == 1 else f"{days} days"
    return "the last hour" if hours == 1 else f"the last {length}"


def _summary(window: Window, namespaces: Mapping[str, Hours], unknown: float) -> str:
    hours = _sum(namespaces)
    text = f"The selected namespaces have no samples in {_period(window)}."
    if hours.allocated:
        text = (
            f"In {_period(window)}, pods used {hours.used / hours.allocated:.0%} of the "
            f"{hours.allocated:,.0f} device-hours that were measured."
        )
    if (count := format_devices(unknown)) == "0":
        return text
    subject = "1 held device has" if count == "1" else f"{count} held devices have"
    return f"{text} {subject} too few samples to judge."


def _unused_summary(workloads: Mapping[str, _Workload], currency: str) -> str:
    amount = Amount()
    for row in workloads.values():
        amount.add(row.unused)
    if not amount.devices:
        return ""
    total, count = cost(amount), format_devices(amount.devices)
    text = f" Running pods leave {count} device{'' if count == '1' else 's'} unused"
    if not total.monthly_price:
        return f"{text}."
    verb = "costs at least" if total.unpriced_devices else "costs"
    return f"{text}, which {verb} {format_monthly(total.monthly_price, currency)}."


def _waste(name: str, row: _Workload, period: str) -> WasteItem:
    hours = row.unused_hours
    others = format_devices(row.devices - row.unused.devices)
    mean = hours.used / hours.allocated
    work = f"{max(mean, 0.001):.1%} utilization" if mean else "No work"
    count = round(hours.allocated)
    problem = f"{work} in {count:,} device-hour{'' if count == 1 else 's'} of {period}"
    if others != "0":
        problem += f"; the workload holds {others} more"
        remedy = "Request fewer devices, or run fewer pods."
    elif mean:
        remedy = "Scale it down, or let it share a device."
    else:
        remedy = "Stop it, or scale it to zero."
    return WasteItem(
        kind=WasteKind.UNUSED,
        owner=name,
        cost=cost(row.unused),
        models=tuple(sorted(row.models)),
        nodes=tuple(row.nodes),
        problem=f"{problem}.",
        remedy=remedy,
    )
