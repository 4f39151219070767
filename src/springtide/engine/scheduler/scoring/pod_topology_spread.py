"""PodTopologySpread: prefers domains with fewer matching pods (ScheduleAnyway).

Constraints with more domains weigh more, because their counts are lower. Rows without a topology
label score 0 and are excluded from normalization, except under the system defaults.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np

from springtide.base.selectors import MalformedSelectorError, Selector
from springtide.engine.scheduler.framework.interface import PluginFailure, RowSelection
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.pod_topology_spread import (
    PodTopologySpread,
    count_matching,
    spread_selector,
)
from springtide.engine.scheduler.framework.topology import Codes, topology_domains
from springtide.engine.scheduler.scoring.interface import (
    SCORE_MAX,
    UNSCORED,
    RowScores,
    ScoreResult,
)
from springtide.engine.scheduler.scoring.piecewise_linear import round_half_up
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Bool, Float64, Int64
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod_affinity import SpreadConstraint

MALFORMED: Final = "calculating preScoreState: obtaining pod's soft topology spread constraints"


class PodTopologySpreadScore:
    """The PodTopologySpread score plugin.

    `defaults` apply to pods without constraints. With `is_lenient`, they also score nodes that lack
    a topology label.
    """

    name = "PodTopologySpread"

    def __init__(self, defaults: tuple[SpreadConstraint, ...], *, is_lenient: bool) -> None:
        self._defaults = tuple(entry for entry in defaults if not entry.is_hard)
        self._is_lenient = is_lenient
        self._included = PodTopologySpread().included

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        pod = info.base
        try:
            soft = self.constraints(pod)
        except MalformedSelectorError as error:
            return PluginFailure(f"{MALFORMED}: {error.reason}")
        if not soft or not ledger.count:
            return UNSCORED
        spread = _SpreadDomains(
            [entry for entry, _ in soft], ledger, selected, is_lenient=self.is_lenient(pod)
        )
        sums: Float64 = np.zeros(len(selected.rows))
        for index, (constraint, selector) in enumerate(soft):
            counted = spread.labelled & self._included(constraint, pod, ledger)
            pods = count_matching(selector, pod, ledger)
            sums += spread.scores(index, np.where(counted, pods, 0), pods)
        return _normalize(round_half_up(np.where(spread.ignored, 0.0, sums)), spread.ignored)

    def is_lenient(self, pod: PodInfo) -> bool:
        return self._is_lenient and not pod.spec.neighbours.spread

    def constraints(self, pod: PodInfo) -> list[tuple[SpreadConstraint, Selector]]:
        """Return the pod's soft constraints with their selectors; raise if one is malformed."""
        if explicit := pod.spec.neighbours.spread:
            return _soft_constraints(explicit, dict(pod.labels))
        selector = pod.default_selector
        if selector is None or selector.is_empty:
            return []
        return [(constraint, selector) for constraint in self._defaults]


def _soft_constraints(
    constraints: Sequence[SpreadConstraint], labels: Mapping[str, str]
) -> list[tuple[SpreadConstraint, Selector]]:
    return [(entry, spread_selector(entry, labels)) for entry in constraints if not entry.is_hard]


class _SpreadDomains:
    """The domains of several constraints, and which rows count in them."""

    def __init__(
        self,
        constraints: Sequence[SpreadConstraint],
        ledger: Ledger,
        selected: RowSelection,
        *,
        is_lenient: bool,
    ) -> None:
        self._constraints = constraints
        self._cells = selected.cells
        self._domains = [topology_domains(ledger, entry.topology_key) for entry in constraints]
        self.labelled: Bool = np.ones(ledger.count, np.bool_)
        if not is_lenient:
            for codes, _ in self._domains:
                self.labelled &= codes != 0
        self.ignored = ~self.labelled[selected.cells]

    def scores(self, index: int, counted: Int64, pods: Int64) -> Float64:
        """Return what one constraint adds to each row."""
        constraint = self._constraints[index]
        codes, size = self._domains[index]
        row_codes = codes[self._cells]
        if constraint.topology_key == HOSTNAME_LABEL:
            # A node is a domain of its own, even if another has the same label.
            counts, domains = pods[self._cells], int(np.count_nonzero(~self.ignored))
        else:
            counts, domains = (
                _sums(codes, counted, size)[row_codes],
                _distinct(row_codes[~self.ignored], size),
            )
        scores = counts * math.log(domains + 2) + (constraint.max_skew - 1)
        return np.where(row_codes == 0, 0.0, scores)


def _sums(codes: Codes, counts: Int64, size: int) -> Int64:
    return np.bincount(codes, weights=counts, minlength=size).astype(np.int64)


def _distinct(codes: Codes, size: int) -> int:
    """Count the domains. Unlabelled rows, if included, form one."""
    return int(np.count_nonzero(np.bincount(codes, minlength=size)))


def _normalize(raw: Int64, ignored: Bool) -> RowScores:
    """Normalize so that rows with fewer pods score higher."""
    compared = raw[~ignored]
    highest, lowest = int(compared.max(initial=0)), int(compared.min(initial=2**62))
    if highest == 0:
        return RowScores(raw, np.where(ignored, 0, SCORE_MAX))
    return RowScores(raw, np.where(ignored, 0, SCORE_MAX * (highest + lowest - raw) // highest))
