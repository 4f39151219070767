"""What a node's own usage decides: resources, volume limits, claims and the two resource scores.

Workloads with the same requests and nodes have one shape, S in array shapes. Placing a pod changes
one node, which is then evaluated for all shapes. Volume attachments count as resources, and so
does the state of a node's DRA devices. There are K in all.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Final, NamedTuple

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
from springtide.model.columns import Bool, Float64, Int64, Rows
from springtide.model.plugin_arguments import ResourceSpec

if TYPE_CHECKING:
    from springtide.engine.placement.lockstep.claims import Claims

Scores = npt.NDArray[np.int16]

_Index = Rows | tuple[slice, None]

NO_FIT: Final = -1
_EACH: Final = (slice(None), None)
"""Turns values by shape into a column, so that each shape meets each node."""
_UNLIMITED: Final = 2**62
_DEFAULTED: Final = (CPU, MEMORY)
"""The first resources. The two after all others are their default requests in scoring."""
_STATE: Final = -len(_DEFAULTED) - 1


class _Scored(NamedTuple):
    """A resource that a plugin scores: its number, and the requests [S] that the plugin sees."""

    number: int
    requested: Float64
    weight: int
    is_scalar: bool


class Resources:
    """`used` [K, N] is the usage at the start, and `empty` its scores."""

    def __init__(self, scope: Scope, usable: Bool) -> None:
        ledger, rows, workloads = scope.ledger, scope.rows, scope.workloads
        config = workloads[0].config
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
        self._limits = self._allocatable.copy()
        for name in scope.tables.framework.dra_plugin.delegated.intersection(self._names):
            limits = self._limits[self._names.index(name)]
            limits[limits == 0] = _UNLIMITED
        self._claims = claims = _claims(scope)
        self.used: Int64 = np.array(
            [zeros if at is None else columns.used[at, rows] for at in found]
            + [zeros for _ in attachments]
            + [claims.start if claims else zeros]
            + list(ledger.default_requests[:, rows])
        )
        shapes: dict[
            tuple[tuple[int, ...], tuple[int, ...], tuple[int, ...], bytes, bytes], int
        ] = {}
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
                (*added, *volumes, 0, *(pod_class.default_requests or (0, 0))),
                tuple(amount or -_UNLIMITED for amount in (*needed, *volumes)),
                tuple(nonzero_requests(info.spec).get(name, 0) for name in self._names),
                usable[number].tobytes(),
                claims.demands[number].tobytes() if claims else b"",
            )
            shape_of.append(shapes.setdefault(key, len(shapes)))
        self.shape_of: Rows = np.array(shape_of)
        adds, needs, nonzero = (
            np.array([key[at] for key in shapes], np.int64).T for at in range(3)
        )
        self._added: Int64 = adds[:, self.shape_of].T.copy()
        self._needed = [(at, own[_EACH].copy()) for at, own in enumerate(needs) if (own > 0).any()]
        self._usable = np.array([np.frombuffer(key[3], np.bool_) for key in shapes])
        self._demands = np.array([np.frombuffer(key[4], np.intp) for key in shapes])
        self._for_fit = self._scored(config.strategy.resources, nonzero)
        self._for_balance = self._scored(config.balanced, adds)
        self._fit_scores = resource_scorer(config.strategy)
        self._weights = dict(config.weights)
        self.empty = self.evaluate(np.arange(len(rows)), self.used)

    def with_pods(self, used: Int64, workloads: Rows, nodes: Rows) -> Int64:
        """Return the usage [nodes, K] after a pod of each workload is placed on its node."""
        result = used + self._added.take(workloads, axis=0)
        if self._claims is not None:
            demands = self._claims.demands[workloads, nodes]
            result[:, _STATE] = self._claims.after(demands, used[:, _STATE])
        return result

    def evaluate(self, nodes: Rows, used: Int64, shapes_left: Bool | None = None) -> Scores:
        """Return the score [nodes, S] on nodes with this usage [K, nodes], or `NO_FIT`.

        With `shapes_left` [nodes, S], only those are scored that are left and fit. That pays if
        there are many shapes, of which most are then left out.
        """
        allocatable, fits = self._allocatable.take(nodes, axis=1), self._usable.take(nodes, axis=1)
        limits = allocatable if self._claims is None else self._limits.take(nodes, axis=1)
        for resource, needed in self._needed:
            fits &= limits[resource] - used[resource] >= needed
        if self._claims is not None:
            # No devices are searched for a pod that does not fit anyway.
            fits &= self._claims.fit(self._demands.take(nodes, axis=1) * fits, used[_STATE])
        if shapes_left is None:
            dense: Scores = (self._score(allocatable, used, _EACH) - NO_FIT) * fits + NO_FIT
            return dense.T.copy()
        at, shapes = true_cells(fits.T & shapes_left)
        scores = np.full(shapes_left.shape, NO_FIT, np.int16)
        scores[at, shapes] = self._score(allocatable, used, shapes, at)
        return scores

    def _score(
        self, allocatable: Int64, used: Int64, shapes: _Index, at: Rows | slice = slice(None)
    ) -> Scores:
        totals, usage = allocatable.astype(np.float64), used.astype(np.float64)

        def amounts(scored: Sequence[_Scored]) -> list[ScoredResource]:
            result = []
            for resource, requests, weight, is_scalar in scored:
                requested, total = requests[shapes], totals[resource][at]
                result.append(
                    ScoredResource(
                        allocatable=total * (requested != 0) if is_scalar else total,
                        used=usage[resource][at],
                        requested=requested,
                        weight=weight,
                    )
                )
            return result

        count = len(usage[0][at])
        balance = balance_scores(amounts(self._for_balance), count)
        usage[: len(_DEFAULTED)] += usage[-len(_DEFAULTED) :]
        fit = self._fit_scores(amounts(self._for_fit), count)
        scores: Scores = (
            self._weights.get(NodeResourcesFitScore.name, 0) * fit
            + self._weights.get(BalancedAllocation.name, 0) * balance
        ).astype(np.int16)
        return scores

    def _scored(self, specs: Sequence[ResourceSpec], requests: Int64) -> list[_Scored]:
        numbers = [self._names.index(spec.name) for spec in specs]
        return [
            _Scored(at, requests[at].astype(np.float64), spec.weight, is_scalar_resource(spec.name))
            for at, spec in zip(numbers, specs, strict=True)
        ]


def _claims(scope: Scope) -> "Claims | None":
    if not any(scope.tables.claims_devices(workload.pod_class) for workload in scope.workloads):
        return None
    # The allocator is loaded only for pods that need it.
    from springtide.engine.placement.lockstep.claims import Claims  # noqa: PLC0415

    return Claims(scope)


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
