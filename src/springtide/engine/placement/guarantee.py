"""Sufficient conditions for pods to fit, or not to fit, in every order and under any scores.

A pod stays pending only if the other pods block every node that it fits. If there are too few of
them, or they request too little to do so, it always finds a node.
"""

from collections import Counter
from collections.abc import Collection, Container, Hashable, Mapping
from itertools import islice
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.engine.placement.account import Account, class_amounts
from springtide.engine.placement.classes import PodClass, without_constraints
from springtide.engine.placement.components import usable_rows
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.inter_pod_affinity import (
    InterPodAffinity,
    affinity_errors,
    scope_of,
)
from springtide.model.columns import Bool, Int64
from springtide.model.node import HOSTNAME_LABEL

_Floats = npt.NDArray[np.float64]

CLASSES_MAX: Final = 256
"""The check is quadratic in the number of classes."""


def is_resource_only(pod_class: PodClass, tables: ClassTables) -> bool:
    """Return whether pods of this class affect other pods only through their requests."""
    return not (_needs_more_than_amounts(pod_class) or tables.claims_devices(pod_class))


def _needs_more_than_amounts(pod_class: PodClass) -> bool:
    return bool(
        pod_class.device_requests
        or pod_class.claims
        or pod_class.disks
        or pod_class.ports
        or pod_class.info.has_pod_constraints
    )


def always_fit(
    counts: Mapping[PodClass, int],
    tables: ClassTables,
    allowed: Bool,
    only: Container[PodClass] | None = None,
) -> bool:
    """Return True only if these numbers of pods fit the allowed rows however they are placed.

    With `only`, the pods of other classes may stay pending.
    """
    matrices = _exact_matrices(counts, tables, allowed) if len(counts) <= CLASSES_MAX else None
    if matrices is None:
        return False
    requests, feasible, free = matrices
    largest = np.zeros_like(free)
    for rows, request in zip(feasible, requests, strict=True):
        largest[rows] = np.maximum(largest[rows], request)
    pods = np.array(list(counts.values()), np.int64)
    sizes = requests.astype(np.float64)
    for index, (pod_class, rows, request) in enumerate(
        zip(counts, feasible, requests, strict=True)
    ):
        if only is not None and pod_class not in only:
            continue
        others = pods * feasible[:, rows].any(axis=1)
        others[index] -= 1
        used = request > 0
        costs = np.maximum(free[rows] - request, 0)[:, used].T + 1.0
        on_rows = largest[rows][:, used].T.astype(np.float64)
        if not (
            rows.any() and cannot_fill(int(rows.sum()), costs, sizes[:, used], others, on_rows)
        ):
            return False
    return True


def have_a_node_each(counts: Mapping[PodClass, int], tables: ClassTables, allowed: Bool) -> bool:
    """Return True only if no pod affects another node than its own, and each fits as many as there are pods.

    Whichever pod comes last then still finds a node that no other has touched.
    """
    ledger, total = tables.ledger, sum(counts.values())
    if total > ledger.count or not all(_affects_one_host(item, tables) for item in counts):
        return False
    # Nodes may share the value of the label, and are then one host.
    if np.bincount(ledger.hostname[: ledger.count])[1:].max(initial=0) > 1:
        return False
    return all(allowed[tables.candidates(pod_class)].sum() >= total for pod_class in counts)


def _affects_one_host(pod_class: PodClass, tables: ClassTables) -> bool:
    info, rules = pod_class.info, pod_class.info.spec.neighbours
    if rules.affinity or rules.hard_spread or info.default_selector is not None:
        return False
    if any(term.topology_key != HOSTNAME_LABEL for term in rules.anti_affinity):
        return False
    return not (
        pod_class.extender_key
        or _needs_more_than_amounts(without_constraints(pod_class))
        or tables.reads_other_nodes(pod_class)
    )


def always_fit_beside(
    own: Counter[PodClass], others: Counter[PodClass], tables: ClassTables, allowed: Bool
) -> bool:
    """Return True only if the `own` pods fit the allowed rows wherever the `others` go."""
    if any(pod_class.info.has_pod_constraints or pod_class.quota_namespace for pod_class in own):
        return False
    fitting = {pod_class: tables.candidates(pod_class) for pod_class in own}
    wanted = np.zeros(tables.ledger.count, np.bool_)
    for rows in fitting.values():
        wanted[rows] = True
    counts = Counter(own)
    for pod_class, count in others.items():
        usable = usable_rows(pod_class, tables)
        # Anti-affinity reaches beyond a pod's own node, unless it is by host name.
        terms = pod_class.info.spec.neighbours.anti_affinity
        if usable.any() and any(term.topology_key != HOSTNAME_LABEL for term in terms):
            return False
        if (usable & wanted & allowed).any():
            counts[pod_class] += count
    if always_fit(counts, tables, allowed, only=own):
        return True
    # Whatever else a pod takes on its node, it fills no other.
    if any(pod_class.claims or tables.reads_other_nodes(pod_class) for pod_class in own):
        return False
    for pod_class, rows in fitting.items():
        free = (row for row in rows[allowed[rows]].tolist() if tables.fit(pod_class, row))
        if len(list(islice(free, counts.total()))) < counts.total():
            return False
    return True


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
    if any(map(_needs_more_than_amounts, counts)):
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
    if any(map(_needs_more_than_amounts, classes)):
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


def cannot_fill(
    node_count: int, costs: _Floats, sizes: _Floats, counts: Int64, largest: _Floats | None = None
) -> bool:
    """Return whether `counts` [K] pods of `sizes` [K, R] are too few to fill `node_count` nodes.

    A node is full once the pods on it take its entry of `costs` [R, N] of any resource.
    `largest` [R, N] is the largest request that fits each node, if not all do.
    """
    totals = counts @ sizes
    largest = sizes.max(axis=0)[:, None] if largest is None else largest
    costs = np.where(costs > totals[:, None], np.inf, costs)
    # 1. Each resource fills at most the nodes on which it is scarcest.
    ascending = np.sort(costs, axis=1)
    if (ascending.cumsum(axis=1) <= totals[:, None]).sum() < node_count:
        return True
    # 2. A pod is on one node only, and is no larger than the largest.
    pods = np.ceil(costs / np.maximum(largest, 1)).min(axis=0)
    if np.sort(pods)[:node_count].sum() > counts.sum():
        return True
    # 3. The same, with each pod weighed by its largest share of a typical node.
    #    `np.median` is slow, and imports `numpy.ma`.
    capped, middle = np.minimum(ascending, totals[:, None] + 1), costs.shape[1] // 2
    typical = (capped[:, middle] + capped[:, -1 - middle]) / 2
    shares = (costs / typical[:, None]).min(axis=0)
    return bool(np.sort(shares)[:node_count].sum() > counts @ (sizes / typical).max(axis=1) + 1e-6)
