"""What a node's own usage decides: NodeResourcesFit, NodeVolumeLimits and the two resource scores.

Workloads with the same requests and nodes have one shape, S in array shapes. Placing a pod changes
one node, which is then evaluated for all shapes. Volume attachments count as resources, K in all.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.base.resource_names import CPU, MEMORY, is_scalar_resource
from springtide.engine.placement.lockstep.counters import NotModelledError, true_cells
from springtide.engine.placement.lockstep.scope import Scope
from springtide.engine.scheduler.framework.node_volume_limits import AttachmentCache
from springtide.engine.scheduler.framework.nonzero_requests import nonzero_requests
from springtide.engine.scheduler.scoring.amounts import ScoredResource
from springtide.engine.scheduler.scoring.balanced_allocation import (
    BalancedAllocation,
    balance_scores,
)
from springtide.engine.scheduler.scoring.node_resources_fit import (
    NodeResourcesFitScore,
    resource_scorer,
)
from springtide.model.columns import Bool, Int64, Rows
from springtide.model.plugin_arguments import ResourceSpec

Scores = npt.NDArray[np.int16]

NO_FIT: Final = -1
_UNLIMITED: Final = 2**62
_DEFAULTED: Final = (CPU, MEMORY)
"""The first resources. The two after all others are their default requests in scoring."""


class Resources:
    """`used` [K, N] is the usage at the start, and `added` [K, S] what a pod adds to it."""

    def __init__(self, scope: Scope, usable: Bool) -> None:
        ledger, rows, workloads = scope.ledger, scope.rows, scope.workloads
        self._config = config = workloads[0].config
        scored = (resource.name for resource in (*config.strategy.resources, *config.balanced))
        requested = (name for workload in workloads for name, _ in workload.pod_class.amounts)
        self._names = list(dict.fromkeys((*_DEFAULTED, *scored, *requested)))
        attachments = list(_attachments(scope))
        zeros = np.zeros(len(rows), np.int64)
        columns, found = ledger.resources, [ledger.resources.find(name) for name in self._names]
        self._allocatable = np.array(
            [zeros if at is None else columns.allocatable[at, rows] for at in found]
            + [free for free, _ in attachments]
        )
        self.used: Int64 = np.array(
            [zeros if at is None else columns.used[at, rows] for at in found]
            + [zeros for _ in attachments]
            + list(ledger.default_requests[:, rows])
        )
        shapes: dict[tuple[tuple[int, ...], tuple[int, ...], tuple[int, ...], bytes], int] = {}
        shape_of = []
        for number, workload in enumerate(workloads):
            pod_class, info = workload.pod_class, workload.pod_class.info
            amounts, framework = dict(pod_class.amounts), scope.tables.framework_of(pod_class)
            added = [amounts.get(name, 0) for name in self._names]
            needed = [
                amount if framework.checks_resource(name, info) else 0
                for name, amount in zip(self._names, added, strict=True)
            ]
            volumes = [counts[number] for _, counts in attachments]
            key = (
                (*added, *volumes, *(pod_class.default_requests or (0, 0))),
                tuple(amount or -_UNLIMITED for amount in (*needed, *volumes)),
                tuple(nonzero_requests(info.spec).get(name, 0) for name in self._names),
                usable[number].tobytes(),
            )
            shape_of.append(shapes.setdefault(key, len(shapes)))
        self.shape_of: Rows = np.array(shape_of)
        self.added: Int64 = np.array([key[0] for key in shapes], np.int64).T.copy()
        self._needed = np.array([key[1] for key in shapes], np.int64).T.copy()
        self._nonzero = np.array([key[2] for key in shapes], np.int64).T.copy()
        self._checked = np.flatnonzero((self._needed > 0).any(axis=1)).tolist()
        self._usable = np.array([np.frombuffer(key[3], np.bool_) for key in shapes]).T.copy()
        self._fit_scores = resource_scorer(config.strategy)
        self._weights = dict(config.weights)

    def evaluate(self, nodes: Rows, used: Int64, *, shapes_left: Bool | bool) -> Scores:
        """Return the score [nodes, S] on nodes with this usage, or `NO_FIT`, also if none is left."""
        allocatable, fits = (
            self._allocatable.take(nodes, axis=1),
            self._usable.take(nodes, axis=0) & shapes_left,
        )
        for resource in self._checked:
            fits &= (allocatable[resource] - used[resource])[:, None] >= self._needed[resource]
        at, shapes = true_cells(fits)

        def amounts(specs: Sequence[ResourceSpec], *, is_nonzero: bool) -> list[ScoredResource]:
            result = []
            for spec in specs:
                resource = self._names.index(spec.name)
                requested = (self._nonzero if is_nonzero else self.added)[resource][shapes]
                usage, total = used[resource], allocatable[resource][at]
                if is_nonzero and spec.name in _DEFAULTED:
                    usage = usage + used[resource - len(_DEFAULTED)]
                if spec.name not in _DEFAULTED and is_scalar_resource(spec.name):
                    total = total * (requested != 0)
                result.append(
                    ScoredResource(
                        allocatable=total, used=usage[at], requested=requested, weight=spec.weight
                    )
                )
            return result

        config, weights = self._config, self._weights
        fit = self._fit_scores(amounts(config.strategy.resources, is_nonzero=True), len(at))
        balance = balance_scores(amounts(config.balanced, is_nonzero=False), len(at))
        scores = np.full(fits.shape, NO_FIT, np.int16)
        scores[fits] = (
            weights.get(NodeResourcesFitScore.name, 0) * fit
            + weights.get(BalancedAllocation.name, 0) * balance
        )
        return scores


def _attachments(scope: Scope) -> Iterator[tuple[Int64, list[int]]]:
    """Yield, per CSI driver whose limit matters, what is left [N] and what a pod attaches [W]."""
    storage, ledger = scope.tables.framework.storage, scope.ledger
    if storage is None or not any(workload.pod_class.claims for workload in scope.workloads):
        return
    cache = AttachmentCache(storage)
    volumes = [set(filter(None, map(cache.of_claim, w.pod_class.claims))) for w in scope.workloads]
    users = Counter(
        volume
        for w, own in zip(scope.workloads, volumes, strict=True)
        for volume in (*own,) * len(w.pods)
    )
    for driver, count in sorted(Counter(driver for driver, _ in users).items()):
        free = np.full(len(scope.rows), _UNLIMITED)
        is_shared = any(users[volume] > 1 for volume in users if volume[0] == driver)
        for node, row in enumerate(scope.rows.tolist()):
            csi_node = storage.csi_nodes.get(ledger.names[row])
            if csi_node and (limit := dict(csi_node.drivers).get(driver)) is not None:
                attached = cache.attachments(ledger, row)
                free[node] = limit - attached.counts.get(driver, 0)
                is_shared |= not attached.by_pods.isdisjoint(users)
        if free.min(initial=count) >= count:
            continue
        # A volume counts once per node, so those of several pods do not add up.
        if is_shared:
            raise NotModelledError
        yield free, [sum(volume[0] == driver for volume in own) for own in volumes]
