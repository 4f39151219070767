"""Counts the rejection reasons that limit headroom."""

from collections.abc import Iterable, Sequence

import msgspec
import numpy as np

from springtide.apps.headroom.report import LimitReport
from springtide.engine.devices.reasons import DeviceReason, parse_reasons
from springtide.model.columns import Rows
from springtide.model.rejection import Rejection


class _Key(msgspec.Struct, frozen=True):
    reason: str
    is_lasting: bool


class _Count:
    __slots__ = ("devices", "nodes")

    def __init__(self) -> None:
        self.nodes = 0
        self.devices = 0


Counts = dict[_Key, _Count]


def limits_by_pool(
    refusals: Iterable[tuple[Rejection, Rows]], of_row: Rows, *, pools: int
) -> tuple[tuple[LimitReport, ...], list[tuple[LimitReport, ...]]]:
    """Return the reasons for the whole cluster and for each pool."""
    every: Counts = {}
    each: Sequence[Counts] = [{} for _ in range(pools)]
    for rejection, rows in refusals:
        named = list(_reasons(rejection))
        in_pools = np.bincount(of_row[rows], minlength=pools)
        for pool in np.flatnonzero(in_pools).tolist():
            for counts in (every, each[pool]):
                _add(counts, named, rejection, nodes=int(in_pools[pool]))
    return _limit_reports(every), [_limit_reports(counts) for counts in each]


def _reasons(rejection: Rejection) -> list[tuple[str, int]]:
    """Return the reasons of a rejection, each with its device count."""
    counted = parse_reasons(rejection.text)
    if counted:
        return list(counted.items())
    return [(reason, 0) for reason in rejection.reasons]


def _add(
    counts: Counts, named: Iterable[tuple[str, int]], rejection: Rejection, *, nodes: int
) -> None:
    for reason, devices in named:
        count = counts.setdefault(_Key(reason, rejection.is_unresolvable), _Count())
        count.nodes += nodes
        count.devices += nodes * devices


def _limit_reports(counts: Counts) -> tuple[LimitReport, ...]:
    found = [
        LimitReport(
            reason=key.reason,
            nodes=count.nodes,
            devices=count.devices,
            is_lasting=key.is_lasting,
        )
        for key, count in counts.items()
    ]
    return tuple(sorted(found, key=_rank))


def _rank(limit: LimitReport) -> tuple[bool, bool, int, int, str]:
    # This reason counts the devices that do fit, so it is not the root cause.
    is_rest = limit.reason == DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST
    return limit.is_lasting, is_rest, -limit.nodes, -limit.devices, limit.reason
