"""Runs the score plugins of a profile on feasible rows.

kube-scheduler breaks ties randomly. Here the first row wins, unless a random number generator is
given.
"""

from collections.abc import Callable, Container, Mapping
from typing import Final

import msgspec
import numpy as np

from springtide.base.clock import Rng
from springtide.engine.scheduler.framework.interface import PluginFailure, RowSelection, select_rows
from springtide.engine.scheduler.scoring.balanced_allocation import BalancedAllocation
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.engine.scheduler.scoring.image_locality import ImageLocality
from springtide.engine.scheduler.scoring.inter_pod_affinity import InterPodAffinityScore
from springtide.engine.scheduler.scoring.interface import (
    UNSCORED,
    RowScores,
    ScorePlugin,
    ScoreResult,
    ScoreSkip,
    unnormalized,
)
from springtide.engine.scheduler.scoring.node_affinity import NodeAffinityScore
from springtide.engine.scheduler.scoring.node_resources_fit import NodeResourcesFitScore
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.engine.scheduler.scoring.pod_topology_spread import PodTopologySpreadScore
from springtide.engine.scheduler.scoring.taint_toleration import TaintTolerationScore
from springtide.engine.scheduler.scoring.volume_binding import VolumeBindingScore
from springtide.model.columns import Int64, Rows
from springtide.model.ledger import Ledger
from springtide.model.storage import StorageObjects

NEEDS_PRE_SCORE: Final = frozenset({"TaintToleration", "PodTopologySpread", "InterPodAffinity"})
"""Plugins that fail if their PreScore did not run."""


class PluginScores(msgspec.Struct, frozen=True, kw_only=True):
    """One plugin's scores, in row order."""

    name: str
    weight: int
    raw: Int64
    normalized: Int64


class NodeScores(msgspec.Struct, frozen=True, kw_only=True):
    """All plugins' scores; `totals` is the weighted sum of the normalized ones.

    With an `error`, `totals` is empty and kube-scheduler would abort the attempt.
    """

    rows: Rows
    totals: Int64
    plugins: tuple[PluginScores, ...] = ()
    skipped: tuple[str, ...] = ()
    error: str = ""

    def best(self, rng: Rng | None = None) -> int:
        """Return the row with the highest total, breaking ties with `rng` if given."""
        assert not self.error, "nothing was scored"
        assert len(self.rows), "there is nothing to choose from"
        best = np.flatnonzero(self.totals == self.totals.max())
        return int(self.rows[best[0 if rng is None else rng.choice_index(len(best))]])


class ScoreRunner:
    """The score plugins of one scheduler profile, reusable across ledgers.

    Volume claims are ignored without `storage`. `overrides` replaces plugins by name.
    """

    def __init__(
        self,
        config: ScoringConfig | None = None,
        storage: StorageObjects | None = None,
        *,
        overrides: Mapping[str, ScorePlugin] | None = None,
    ) -> None:
        config = config or ScoringConfig()
        built = {name: make(config, storage) for name, make in _SCORERS.items()}
        table = {**built, **(overrides or {})}
        self._pre_score = config.pre_score
        self._weights = dict(config.weights)
        self._scorers = [
            table[name] for name in dict.fromkeys((*(config.pre_score or ()), *self._weights))
        ]

    def score(
        self, info: ScoringPodInfo, ledger: Ledger, rows: Rows, *, without: Container[str] = ()
    ) -> NodeScores:
        """Score the rows, which must be feasible, `without` some plugins."""
        selected = select_rows(rows)
        plugins: list[PluginScores] = []
        skipped: list[str] = []
        totals: Int64 = np.zeros(len(rows), np.int64)
        for scorer in self._scorers:
            # A plugin without a weight still runs PreScore, which can fail.
            weight = self._weights.get(scorer.name)
            match self._run_plugin(scorer, info, ledger, selected, without):
                case RowScores(raw=raw, normalized=normalized) if weight is not None:
                    totals += weight * normalized
                    plugins.append(
                        PluginScores(
                            name=scorer.name, weight=weight, raw=raw, normalized=normalized
                        )
                    )
                case PluginFailure(message=message):
                    return NodeScores(rows=rows, totals=totals[:0], error=message)
                case ScoreSkip():
                    skipped.append(scorer.name)
                case RowScores():
                    pass
        return NodeScores(rows=rows, totals=totals, plugins=tuple(plugins), skipped=tuple(skipped))

    def _run_plugin(
        self,
        scorer: ScorePlugin,
        info: ScoringPodInfo,
        ledger: Ledger,
        selected: RowSelection,
        without: Container[str],
    ) -> ScoreResult:
        name = scorer.name
        has_pre_score = self._pre_score is None or name in self._pre_score
        if not has_pre_score and name in NEEDS_PRE_SCORE:
            reason = f'reading "PreScore{name}" from cycleState: not found'
            return PluginFailure(f'running Score plugin "{name}": {reason}')
        result = UNSCORED if name in without else scorer.score(info, ledger, selected)
        if isinstance(result, PluginFailure):
            return PluginFailure(f'running PreScore plugin "{name}": {result.message}')
        return result


class _ZeroScore:
    """A plugin that scores every row 0."""

    def __init__(self, name: str) -> None:
        self.name = name

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        return unnormalized(np.zeros(len(selected.rows), np.int64))


_SCORERS: Final[Mapping[str, Callable[[ScoringConfig, StorageObjects | None], ScorePlugin]]] = {
    "TaintToleration": lambda _config, _storage: TaintTolerationScore(),
    "NodeAffinity": lambda config, _storage: NodeAffinityScore(config.preferred_nodes),
    "NodeResourcesFit": lambda config, _storage: NodeResourcesFitScore(config.strategy),
    "VolumeBinding": lambda config, storage: VolumeBindingScore(config.storage_shape, storage),
    "PodTopologySpread": lambda config, _storage: PodTopologySpreadScore(
        config.default_spread, is_lenient=config.is_system_spread
    ),
    "InterPodAffinity": lambda config, _storage: InterPodAffinityScore(
        required_weight=config.required_affinity_weight,
        ignores_existing=config.ignores_existing_preferences,
    ),
    # Callers that evaluate ResourceClaims supply the real plugin through `overrides`.
    "DynamicResources": lambda _config, _storage: _ZeroScore("DynamicResources"),
    "NodeResourcesBalancedAllocation": lambda config, _storage: BalancedAllocation(config.balanced),
    "ImageLocality": lambda _config, _storage: ImageLocality(),
}
