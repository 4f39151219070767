"""Scores of DynamicResources."""

import numpy as np

from springtide.engine.scheduler.framework import dynamic_resources
from springtide.engine.scheduler.framework.interface import select_rows
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.engine.scheduler.scoring.dynamic_resources import DynamicResourcesScore
from springtide.engine.scheduler.scoring.interface import RowScores
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from tests.support.builders.dra import (
    AttributeSelectors,
    claim,
    content,
    dra_device,
    first_of,
    objects,
    pod_with_claims,
    request,
    resource_slice,
)
from tests.support.builders.records import node

DRA = objects(
    resource_slice(dra_device("d0"), dra_device("d1"), node="two"),
    resource_slice(dra_device("d0"), node="one"),
    claim(spec=content(first_of(request("s0", 2), request("s1", 1)))),
)


def scored(pending: Pod) -> tuple[list[int], list[int]]:
    """Return the raw and the normalised scores of two nodes."""
    ledger = Ledger()
    for name in ("two", "one"):
        ledger.add_node(node(name))
    scorer = DynamicResourcesScore(dynamic_resources.DynamicResources(DRA, AttributeSelectors()))
    info = ScoringPodInfo(base=build_pod_info(pending, devices=DRA))
    result = scorer.score(info, ledger, select_rows(np.arange(ledger.count)))
    assert isinstance(result, RowScores)
    return result.raw.tolist(), result.normalized.tolist()


def test_nodes_on_which_an_earlier_alternative_works_are_better() -> None:
    assert scored(pod_with_claims("mine")) == ([8, 7], [100, 87])


def test_pod_without_claims_scores_zero_on_all_nodes() -> None:
    assert scored(pod_with_claims()) == ([0, 0], [0, 0])
