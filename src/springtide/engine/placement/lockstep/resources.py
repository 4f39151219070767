"""What a node's own usage decides: resources, volume limits, claims and the two resource scores.

Workloads with the same requests, nodes and scoring settings have one shape, S in array shapes.
Placing a pod changes one node, which is then evaluated for all shapes. Volume attachments count as
resources, and so does the state of a node's DRA devices. There are K in all.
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
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.engine.scheduler.scoring.node_resources_fit import (
    NodeResourcesFitScore,
    resource_scorer,
)
from springtide.model.columns import Bool, Float64, Int64, Rows
from springtide.model.plugin_arguments import ResourceSpec

if TYPE_CHECKING:
    from springtide.engine.placement.lockstep.claims import Claims

Scores = npt.NDArray[np.int16]

NO_FIT: Final = 0
"""A node that a pod fits has the plugins' score plus one."""
_EACH: Final = (slice(None), None)
"""Turns values by shape into a column, so that each shape meets each node."""
_UNLIMITED: Final = 2**62
_DEFAULTED: Final = (CPU, MEMORY)
"""The first resources. The two after all others are their default requests in scoring."""
_STATE: Final = -len(_DEFAULTED) - 1


class _Shape(NamedTuple):
    """By resource, what a pod adds, needs and is scored for. By node, where it may go and its claims."""

    added: tuple[int, ...]
    needed: tuple[int, ...]
    nonzero: tuple[int, ...]
    usable: bytes
    demands: bytes
    config: int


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
        scored = (
            resource.name
            for config in scope.configs
            for resource in (*config.strategy.resources, *config.balanced)
        )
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
        shapes: dict[_Shape, int] = {}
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
            shape = _Shape(
                added=(*added, *volumes, 0, *(pod_class.default_requests or (0, 0))),
                needed=tuple(amount or -_UNLIMITED for amount in (*needed, *volumes)),
                nonzero=tuple(nonzero_requests(info.spec).get(name, 0) for name in self._names),
                usable=usable[number].tobytes(),
                demands=claims.demands[number].tobytes() if claims else b"",
                config=int(scope.config_of[number]),
            )
            shape_of.append(shapes.setdefault(shape, len(shapes)))
        self.shape_of: Rows = np.array(shape_of)
        self._added: Int64 = np.array([shape.added for shape in shapes], np.int64)
        needs = np.array([shape.needed for shape in shapes], np.int64).T
        self._needed = [(at, own[_EACH].copy()) for at, own in enumerate(needs) if (own > 0).any()]
        self._usable = np.array([np.frombuffer(shape.usable, np.bool_) for shape in shapes])
        self._demands = np.array([np.frombuffer(shape.demands, np.intp) for shape in shapes])
        self._config_of = np.array([shape.config for shape in shapes])
        self._scorers = [_Scorer(config, self._names, list(shapes)) for config in scope.configs]
        self.kind_of_node = self._node_kinds()
        """Nodes of one kind have the same scores if they have the same usage."""
        self.empty = self.evaluate(np.arange(len(rows)), self.used)

    def _node_kinds(self) -> Rows:
        demands = () if self._claims is None else (self._demands,)
        columns, kinds = (
            np.vstack((self._allocatable, self._usable, *demands)).T,
            dict[bytes, int](),
        )
        return np.array([kinds.setdefault(column.tobytes(), len(kinds)) for column in columns])

    def with_pods(self, used: Int64, shapes: Rows, nodes: Rows) -> Int64:
        """Return the usage [nodes, K] after a pod of each shape is placed on its node."""
        result = used + self._added.take(shapes, axis=0)
        if self._claims is not None:
            result[:, _STATE] = self._claims.after(self._demands[shapes, nodes], used[:, _STATE])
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
        totals, usage = allocatable.astype(np.float64), used.astype(np.float64)
        if shapes_left is None:
            dense = np.empty(fits.shape, np.int16)
            for config, scorer in enumerate(self._scorers):
                shapes = np.flatnonzero(self._config_of == config)
                dense[shapes] = scorer.scores(totals, usage, shapes[_EACH])
            dense *= fits
            return dense.T.copy()
        scores = np.full(shapes_left.shape, NO_FIT, np.int16)
        for config, scorer in enumerate(self._scorers):
            at, shapes = true_cells(fits.T & shapes_left & (self._config_of == config))
            scores[at, shapes] = scorer.scores(totals, usage, shapes, at)
        return scores


class _Scorer:
    """NodeResourcesFit and NodeResourcesBalancedAllocation, with the settings of one profile."""

    def __init__(self, config: ScoringConfig, names: list[str], shapes: Sequence[_Shape]) -> None:
        self._for_fit = _scored(config.strategy.resources, names, [s.nonzero for s in shapes])
        self._for_balance = _scored(config.balanced, names, [s.added for s in shapes])
        self._fit_scores = resource_scorer(config.strategy)
        weights = dict(config.weights)
        self._fit_weight = weights.get(NodeResourcesFitScore.name, 0)
        self._balance_weight = weights.get(BalancedAllocation.name, 0)

    def scores(
        self, totals: Float64, usage: Float64, shapes: Rows, at: Rows | slice = slice(None)
    ) -> Float64:
        """Score the nodes `at` some columns of [K, nodes], each for its shape or a column of them."""

        def amounts(scored: Sequence[_Scored], used: Float64) -> list[ScoredResource]:
            result = []
            for resource, requests, weight, is_scalar in scored:
                requested, total = requests[shapes], totals[resource][at]
                result.append(
                    ScoredResource(
                        allocatable=total * (requested != 0) if is_scalar else total,
                        used=used[resource][at],
                        requested=requested,
                        weight=weight,
                    )
                )
            return result

        count, with_defaults = len(usage[0][at]), usage.copy()
        with_defaults[: len(_DEFAULTED)] += usage[-len(_DEFAULTED) :]
        balance = balance_scores(amounts(self._for_balance, usage), count)
        fit = self._fit_scores(amounts(self._for_fit, with_defaults), count)
        scores: Float64 = self._fit_weight * fit + self._balance_weight * balance + 1
        return scores


def _scored(
    specs: Sequence[ResourceSpec], names: list[str], requests: Sequence[tuple[int, ...]]
) -> list[_Scored]:
    """Return the resources that a plugin scores, given the `requests` [S, K] that it sees."""
    scored = []
    for spec in specs:
        number = names.index(spec.name)
        requested = np.array([own[number] for own in requests], np.float64)
        scored.append(_Scored(number, requested, spec.weight, is_scalar_resource(spec.name)))
    return scored


def _claims(scope: Scope) -> Claims | None:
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
