"""Counts the rejection reasons that limit headroom."""

from collections.abc import Iterable, Sequence

import msgspec
import numpy as np

from springtide.apps.headroom.report import LimitReport
from springtide.engine.devices.reasons import DeviceReason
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
    rejections: Iterable[tuple[Rejection, Rows]], pool_of_row: Rows, *, pools: int
) -> tuple[tuple[LimitReport, ...], list[tuple[LimitReport, ...]]]:
    """Return the reasons for the whole cluster and for each pool."""
    total: Counts = {}
    by_pool: Sequence[Counts] = [{} for _ in range(pools)]
    for rejection, rows in rejections:
        reasons = list(_reasons(rejection))
        in_pools = np.bincount(pool_of_row[rows], minlength=pools)
        for pool in np.flatnonzero(in_pools).tolist():
            for counts in (total, by_pool[pool]):
                _add(counts, reasons, rejection, nodes=int(in_pools[pool]))
    return _limit_reports(total), [_limit_reports(counts) for counts in by_pool]


def _reasons(rejection: Rejection) -> list[tuple[str, int]]:
    """Return the reasons of a rejection, each with its device count."""
    return list(rejection.device_counts.items()) or [(reason, 0) for reason in rejection.reasons]


def _add(
    counts: Counts, reasons: Iterable[tuple[str, int]], rejection: Rejection, *, nodes: int
) -> None:
    for reason, devices in reasons:
        count = counts.setdefault(_Key(reason, rejection.is_unresolvable), _Count())
        count.nodes += nodes
        count.devices += nodes * devices


def _limit_reports(counts: Counts) -> tuple[LimitReport, ...]:
    reports = [
        LimitReport(
            reason=key.reason,
            nodes=count.nodes,
            devices=count.devices,
            is_lasting=key.is_lasting,
        )
        for key, count in counts.items()
    ]
    return tuple(sorted(reports, key=_rank))


def _rank(limit: LimitReport) -> tuple[bool, bool, int, int, str]:
    # This reason counts the devices that do fit, so it is not the root cause.
    is_secondary = limit.reason == DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST
    return limit.is_lasting, is_secondary, -limit.nodes, -limit.devices, limit.reason
