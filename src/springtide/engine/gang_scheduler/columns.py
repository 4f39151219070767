"""Scores every node for one kind of pod, and refreshes only the nodes that a session has changed.

A pod's score on a node is the sum of a `FilterColumn` (Kubernetes filters, score plugins and HAMi
devices) and a `ChipColumn` (MindCluster chips). Minus infinity means that the pod does not fit.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np

from springtide.engine.gang_scheduler.policy import ChipFit, ChipRule
from springtide.engine.gang_scheduler.services import asks_to_spread
from springtide.engine.placement.account import ResourceAccount
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.scoring.config import WEIGHTS, ScoringConfig
from springtide.engine.scheduler.scoring.interface import SCORE_MAX
from springtide.engine.scheduler.scoring.pod_info import build_scoring_info
from springtide.engine.scheduler.scoring.runner import ScoreRunner
from springtide.model.columns import Bool, Float64
from springtide.model.npu import NPU_CORE, ChipGrant, NpuNode
from springtide.model.pod import Pod

NO_FIT: Final = -np.inf
SCORE_LIMIT: Final = 10_000.0
"""No policy score is further from zero."""
_SCALAR_ROWS_MAX: Final = 32
# The plugins that spread by CPU and memory are left out because they would fragment accelerators.
_PLUGINS: Final = {"TaintToleration", "NodeAffinity", "PodTopologySpread", "InterPodAffinity"}
_SCORING: Final = ScoringConfig(weights=tuple(pair for pair in WEIGHTS if pair[0] in _PLUGINS))


class RowChanges:
    """A log of the nodes on which a session has placed or released pods.

    Each change from position `monotone_from` on only took capacity from its own node.
    """

    def __init__(self) -> None:
        self.rows: list[int] = []
        self.monotone_from = 0

    def add(self, row: int, *, is_monotone: bool) -> None:
        self.rows.append(row)
        if not is_monotone:
            self.monotone_from = len(self.rows)


class FilterColumn:
    """A pod's filter results and scores by node. Less of the `packed` resource free scores higher.

    Refreshing a class table takes several vector calls, which would dominate a cycle. So if only a
    node's own amounts and DRA devices can change its result, changed nodes are checked one by one.
    """

    def __init__(
        self,
        tables: ClassTables,
        changes: RowChanges,
        pod: Pod,
        pod_class: PodClass,
        *,
        packed: str,
        closed: Bool,
    ) -> None:
        self.pod_class = pod_class
        self._tables = tables
        self._changes = changes
        self._closed = closed
        self._resources = resources = tables.ledger.resources
        self._amounts = [(resources.index(name), size) for name, size in pod_class.amounts if size]
        self._claims = tables.claims_check(pod_class)
        self._packed: int | None = None
        self._packed_account: ResourceAccount | None = None
        if packed and self._claims is not None:
            self._packed_account = ResourceAccount(tables, packed)
        elif packed and not pod_class.device_requests:
            self._packed = resources.index(packed)
        self._scoring = build_scoring_info(pod)
        # The plugins' points count as much as a device only for a pod that asks to be spread.
        self._points_per_device = 1 if asks_to_spread(pod) else SCORE_MAX
        self._runner = ScoreRunner(_SCORING)
        self._scores_by_pods = bool(
            pod.preferences.near or pod.preferences.away or pod.spec.neighbours.spread
        )
        self._is_simple = not (
            pod_class.device_requests
            or pod_class.ports
            or pod.spec.volumes
            or pod_class.info.has_pod_constraints
            or self._scores_by_pods
            or tables.reads_other_nodes(pod_class)
        )
        self._plugins = self._plugin_scores()
        self._scores = self._score_all()
        self._settled = tables.table(pod_class).permanent
        self._position = len(changes.rows)

    def is_settled(self, row: int) -> bool:
        """Return whether a filter rejects the node regardless of the pods on it."""
        return bool(self._settled[row])

    def scores(self) -> Float64:
        """Return the current scores by row. The caller must not change them."""
        changes, start = self._changes, self._position
        self._position = len(changes.rows)
        if start == self._position:
            return self._scores
        if self._is_simple and start >= max(
            changes.monotone_from, self._position - _SCALAR_ROWS_MAX
        ):
            for row in changes.rows[start:]:
                if self._scores.item(row) > NO_FIT:
                    self._scores[row] = self._score_row(row)
        else:
            if self._scores_by_pods:
                self._plugins = self._plugin_scores()
            self._scores = self._score_all()
        return self._scores

    def place(self, row: int) -> Placement | None:
        """Return the exact placement on a row, or None if the pod does not fit."""
        if self.scores().item(row) == NO_FIT:
            return None
        if self._is_simple and self._claims is None:
            return Placement(row=row)
        if self._is_simple and self._claims is not None:
            claims = self._claims.allocate(self._tables.ledger, row)
            return None if claims is None else Placement(row=row, device_claims=claims)
        placement = self._tables.place(self.pod_class, row)
        if isinstance(placement, Placement):
            return placement
        self._scores[row] = NO_FIT
        return None

    def _plugin_scores(self) -> Float64:
        ledger = self._tables.ledger
        if not ledger.count:
            return np.zeros(0)
        result = self._runner.score(self._scoring, ledger, np.arange(ledger.count))
        if result.error:
            return np.zeros(ledger.count)
        scores: Float64 = (result.totals - result.totals.max()) / self._points_per_device
        return scores

    def _score_all(self) -> Float64:
        count, resources = len(self._closed), self._resources
        table = self._tables.table(self.pod_class)
        scores = self._plugins.copy()
        if self.pod_class.device_requests:
            scores += table.score[:count].clip(-SCORE_LIMIT, SCORE_LIMIT)
        elif (packed := self._packed) is not None:
            scores += resources.used[packed, :count] - resources.allocatable[packed, :count]
        elif self._packed_account is not None:
            scores -= self._packed_account.amounts()[1][:count]
        scores[(table.code[:count] != FITS) | self._closed] = NO_FIT
        return scores

    def _score_row(self, row: int) -> float:
        allocatable, used = self._resources.allocatable.item, self._resources.used.item
        score: float = self._plugins.item(row)
        for index, size in self._amounts:
            total = allocatable(index, row)
            free = total - used(index, row)
            # The row passed before, so the profile ignores any resource that the node lacks.
            if total and free < size:
                return NO_FIT
            if index == self._packed:
                score -= free
        if self._claims is None:
            return score
        if not self._claims.fits(self._tables.ledger, row):
            return NO_FIT
        return score if self._packed_account is None else score - self._packed_account.free(row)


class ChipColumn:
    """The NPU chips that one request would get on each node, and the score of those chips."""

    def __init__(
        self,
        nodes: Sequence[NpuNode | None],
        grants: Sequence[Mapping[str, ChipGrant]],
        changes: RowChanges,
        rule: ChipRule,
        *,
        resource: str,
        count: int,
    ) -> None:
        self._nodes = nodes
        self._grants = grants
        self._changes = changes
        self._rule = rule
        self._resource = resource
        self._count = count
        self._position = len(changes.rows)
        self._fits: list[ChipFit | str] = [""] * len(nodes)
        self._scores: Float64 = np.empty(len(nodes))
        for row in range(len(nodes)):
            self._evaluate(row)

    def scores(self) -> Float64:
        """Return the current scores by row. The caller must not change them."""
        rows = self._changes.rows
        if self._position < len(rows):
            for row in set(rows[self._position :]):
                self._evaluate(row)
            self._position = len(rows)
        return self._scores

    def fit(self, row: int) -> ChipFit | str:
        """Return the chips on a row, or why there are none."""
        self.scores()
        return self._fits[row]

    def is_settled(self, row: int) -> bool:
        """Return whether a node lacks the chips now, and would still lack them if it were empty."""
        node = self._nodes[row]
        if node is None or node.error:
            return True
        return isinstance(self.fit(row), str) and isinstance(
            self._rule.fit(node, (), self._count), str
        )

    def capacity(self, row: int, limit: int) -> int:
        """Return how many such requests the chips of a row can serve, up to `limit`."""
        node, grants = self._nodes[row], list(self._grants[row].values())
        for count in range(limit):
            if node is None or isinstance(fit := self._rule.fit(node, grants, self._count), str):
                return count
            grants.append(fit.grant)
        return limit

    def _evaluate(self, row: int) -> None:
        node, score = self._nodes[row], NO_FIT
        fit: ChipFit | str
        if node is None or self._resource not in {node.resource, NPU_CORE}:
            fit = f"no {self._resource} chips"
        else:
            fit = node.error or self._rule.fit(node, self._grants[row].values(), self._count)
            if isinstance(fit, ChipFit):
                score = fit.score - node.is_subhealthy
        self._fits[row], self._scores[row] = fit, score
