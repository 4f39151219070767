"""DynamicResources: nodes on which earlier alternatives of the pod's claims can be met are better."""

import numpy as np

from springtide.engine.scheduler.framework import dynamic_resources
from springtide.engine.scheduler.framework.claims_check import ClaimsCheck
from springtide.engine.scheduler.framework.interface import PreFilterSuccess, RowSelection
from springtide.engine.scheduler.scoring.interface import ScoreResult, normalize, unnormalized
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.ledger import Ledger


class DynamicResourcesScore:
    """The DynamicResources plugin of kube-scheduler, by what the filter of that name finds."""

    name = dynamic_resources.DynamicResources.name

    def __init__(self, rule: dynamic_resources.DynamicResources) -> None:
        self._rule = rule

    def score(self, ask: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        """Return how early the alternatives are; a pod without claims likes all nodes alike."""
        prepared = self._rule.prepare(ask.framework, ledger)
        if not isinstance(prepared, PreFilterSuccess) or not isinstance(
            prepared.check, ClaimsCheck
        ):
            return unnormalized(np.zeros(len(selected.rows), np.int64))
        scores = prepared.check.scores(ledger, selected.rows.tolist())
        return normalize(np.array(scores, np.int64))
