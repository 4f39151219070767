"""DynamicResources: prefers nodes that satisfy earlier `firstAvailable` subrequests."""

import numpy as np

from springtide.engine.scheduler.dra.pod_claims import has_alternatives
from springtide.engine.scheduler.framework import dynamic_resources
from springtide.engine.scheduler.framework.claims_check import ClaimsCheck
from springtide.engine.scheduler.framework.interface import PreFilterSuccess, RowSelection
from springtide.engine.scheduler.scoring.interface import ScoreResult, normalize, unnormalized
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.ledger import Ledger


class DynamicResourcesScore:
    """Scores nodes from the allocations that the filter plugin finds."""

    name = dynamic_resources.DynamicResources.name

    def __init__(self, plugin: dynamic_resources.DynamicResources) -> None:
        self._filter = plugin

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        """Score by subrequest order; without subrequests, all nodes score 0."""
        if has_alternatives(info.base.resolved_claims):
            prepared = self._filter.prepare(info.base, ledger)
            if isinstance(prepared, PreFilterSuccess) and isinstance(prepared.check, ClaimsCheck):
                return normalize(prepared.check.scores(ledger, selected.rows))
        return unnormalized(np.zeros(len(selected.rows), np.int64))
