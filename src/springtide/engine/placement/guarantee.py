"""What follows from the requests of pods alone, in every order and under any scores.

`room_bounds.py` proves the opposite of `never_fit`: that pods always fit.
"""

from collections import Counter
from collections.abc import Collection, Hashable, Mapping
from typing import Final

import numpy as np

from springtide.engine.placement.account import Account, class_amounts
from springtide.engine.placement.classes import PodClass, without_constraints
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.inter_pod_affinity import (
    InterPodAffinity,
    affinity_errors,
    scope_of,
)
from springtide.model.columns import Bool, Int64
from springtide.model.node import HOSTNAME_LABEL

CLASSES_MAX: Final = 256
"""The check is quadratic in the number of classes."""


def is_resource_only(pod_class: PodClass, tables: ClassTables) -> bool:
    """Return whether pods of this class affect other pods only through their requests."""
    return not (needs_more_than_amounts(pod_class) or tables.claims_devices(pod_class))


def needs_more_than_amounts(pod_class: PodClass) -> bool:
    return bool(
        pod_class.device_requests
        or pod_class.claims
        or pod_class.disks
        or pod_class.ports
        or pod_class.info.has_pod_constraints
    )


def never_fit(counts: Mapping[PodClass, int], tables: ClassTables, allowed: Bool) -> bool:
    """Return True only if the allowed rows lack the resources or the nodes for some of these pods."""
    # Without its own rules a class fits every row that other pods may open to it.
    plain = Counter[PodClass]()
    apart: dict[PodClass, int] = {}
    for pod_class, count in counts.items():
        shape = tables.shared_class(without_constraints(pod_class))
        plain[shape] += count
        if _avoids_itself(pod_class, tables):
            apart[shape] = max(apart.get(shape, 0), count)
    if not plain or len(plain) > CLASSES_MAX:
        return False
    matrices = _exact_matrices(plain, tables, allowed) or _matrices(plain, tables, allowed)
    requests, feasible, free = matrices
    demand = requests * np.array(list(plain.values()), np.float64)[:, None]
    for (shape, count), rows, request in zip(plain.items(), feasible, requests, strict=True):
        used, available = request > 0, np.maximum(free[rows], 0)
        confined = ~feasible[:, ~rows].any(axis=1)
        if (
            apart.get(shape, 1) > rows.sum()
            or count > (available[:, used] // request[used]).min(axis=1).sum()
            or (demand[confined].sum(axis=0) > available.sum(axis=0, dtype=np.float64)).any()
        ):
            return True
    return False


def _avoids_itself(pod_class: PodClass, tables: ClassTables) -> bool:
    """Return whether no two pods of a class share a node."""
    info, ledger = pod_class.info, tables.ledger
    terms = [t for t in info.spec.neighbours.anti_affinity if t.topology_key == HOSTNAME_LABEL]
    if not terms or affinity_errors(info.spec.neighbours):
        return False
    # Nodes without the label form no domain.
    has_names = ledger.hostname[: ledger.count].all()
    if not (has_names and tables.framework_of(pod_class).is_filter_enabled(InterPodAffinity.name)):
        return False
    labels = dict(info.labels)
    return any(scope_of(term, info, ledger).contains(info.namespace, labels) for term in terms)


def packing_key(counts: Mapping[PodClass, int], tables: ClassTables, allowed: Bool) -> Hashable:
    """Return a key that is equal for the same requests on the same room, whatever their names.

    It is None if more than requests matter.
    """
    if any(map(needs_more_than_amounts, counts)):
        return None
    shared = Counter[PodClass]()
    for pod_class, count in counts.items():
        shared[tables.shared_class(pod_class)] += count
    classes = sorted(shared, key=lambda pod_class: (_amounts(pod_class), shared[pod_class]))
    if (matrices := _exact_matrices(classes, tables, allowed)) is None:
        return None
    requests, feasible, free = matrices
    nodes = np.hstack((feasible.T, free[:, requests.any(axis=0)]))[feasible.any(axis=0)]
    pods = tuple((_amounts(pod_class), shared[pod_class]) for pod_class in classes)
    return pods, nodes[np.lexsort(nodes.T)].tobytes()


def _amounts(pod_class: PodClass) -> tuple[tuple[str, int], ...]:
    return tuple(class_amounts(pod_class).items())


def _exact_matrices(
    classes: Collection[PodClass], tables: ClassTables, allowed: Bool
) -> tuple[Int64, Bool, Int64] | None:
    """Like `_matrices`, with DRA cards as one more resource; None if more than amounts matter."""
    if any(map(needs_more_than_amounts, classes)):
        return None
    accounts = {item: Account(tables, item) for item in classes if tables.claims_devices(item)}
    if not accounts:
        return _matrices(classes, tables, allowed)
    # Two DeviceClasses may select the same devices.
    kind, *others = {account.plain_cards() for account in accounts.values()}
    if kind is None or others:
        return None
    resource, rows = kind[1], np.arange(tables.ledger.count)
    cards, *rest = (account.free(resource, rows) for account in accounts.values())
    # On a node with a device plugin, a request gets other cards than a claim.
    if any((other != cards).any() for other in rest):
        return None
    requests, feasible, free = _matrices(classes, tables, allowed)
    wanted = [accounts[item].requested[resource] if item in accounts else 0 for item in classes]
    return np.column_stack((requests, wanted)), feasible, np.column_stack((free, cards))


def _matrices(
    classes: Collection[PodClass], tables: ClassTables, allowed: Bool
) -> tuple[Int64, Bool, Int64]:
    """Return requests [class, resource], feasibility [class, row] and free amounts [row, resource]."""
    resources, size = tables.ledger.resources, tables.ledger.count
    requests = np.zeros((len(classes), len(resources.allocatable)), np.int64)
    delegated = tables.framework.dra_plugin.delegated
    for position, pod_class in enumerate(classes):
        for name, amount in pod_class.amounts:
            # Nodes may have more of a resource that a DeviceClass backs than they advertise.
            if (index := resources.find(name)) is not None and name not in delegated:
                requests[position, index] = amount
    feasible = np.array(
        [(tables.table(pod_class).code[:size] == FITS) & allowed for pod_class in classes]
    )
    return requests, feasible, (resources.allocatable[:, :size] - resources.used[:, :size]).T
