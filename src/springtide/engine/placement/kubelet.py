"""The kubelet's admission check of the device resources that kube-scheduler leaves to HAMi.

A kubelet fails a pod if the requests on its node would exceed allocatable, whatever the device
registration says. The check runs after those of the device families, whose reasons say more.
"""

from collections.abc import Iterable
from functools import lru_cache
from typing import Final

import numpy as np

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.columns import Int64, Rows
from springtide.model.ledger import Ledger
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection, shortage_reason
from springtide.model.resources import AmountList

RULE: Final = "Kubelet"
UNLIMITED: Final = np.iinfo(np.int32).max


@lru_cache(maxsize=256)
def kubelet_resources(*families: DeviceFamily) -> frozenset[str]:
    """Return the resources of these families that device plugins advertise to the kubelet."""
    kinds = (kind for family in families for kind in family.registrations())
    return frozenset(name for kind in kinds for name in (kind.count, *kind.capacity))


def kubelet_amounts(spec: PodSpec, resources: frozenset[str]) -> AmountList:
    """Return a pod's requests of these resources."""
    requests = pod_requests(spec)
    if resources.isdisjoint(requests):
        return ()
    return tuple(sorted(pair for pair in requests.items() if pair[0] in resources and pair[1] > 0))


def kubelet_headroom(ledger: Ledger, resource: str, amount: int, rows: Rows) -> Int64:
    """Return how many more requests of this amount each row's kubelet admits.

    A node that advertises none is left to the handshake rule. A template is not checked, because
    clouds describe it with its number of devices rather than slots.
    """
    index = ledger.resources.find(resource)
    if index is None:
        return np.full(len(rows), UNLIMITED, np.int64)
    allocatable = ledger.resources.allocatable[index].take(rows)
    free = np.maximum(allocatable - ledger.resources.used[index].take(rows), 0)
    is_limited = (allocatable > 0) & ~ledger.is_template.take(rows)
    counts: Int64 = np.where(is_limited, free // amount, UNLIMITED)
    return counts


def exhausted_rows(ledger: Ledger, resource: str, amount: int, rows: Rows) -> Rows | None:
    """Return the rows whose kubelet would fail a request of this amount, or None without any."""
    resources = ledger.resources
    index = resources.find(resource)
    if index is None:
        return None
    allocatable, used = resources.allocatable[index], resources.used[index]
    # Most calls are for the one row that the last placement changed.
    if len(rows) == 1 and allocatable.item(row := rows.item(0)) - used.item(row) >= amount:
        return None
    short = rows[allocatable.take(rows) - used.take(rows) < amount]
    if len(short):
        short = short[kubelet_headroom(ledger, resource, amount, short) == 0]
    return short if len(short) else None


def overcommitted_resource(ledger: Ledger, names: Iterable[str], row: int) -> str:
    """Return the first of these resources whose requests on a row exceed allocatable, or ''."""
    resources = ledger.resources
    for name in names:
        index = resources.index(name)
        if 0 < resources.allocatable.item(index, row) < resources.used.item(index, row):
            return name
    return ""


def insufficient(resource: str) -> Rejection:
    """Reject a node in the words that kube-scheduler would use if it checked the resource."""
    return Rejection(rule=RULE, reasons=(shortage_reason(resource),))
