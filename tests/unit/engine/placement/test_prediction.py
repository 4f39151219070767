"""The predictor follows kube-scheduler's scores, and looks for orders that leave pods pending."""

from collections import Counter
from itertools import product

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.engine.placement.guarantee import packing_key
from springtide.engine.placement.prediction import CYCLES_MAX, Prediction, SchedulerPredictor
from springtide.engine.placement.room_bounds import always_fit
from springtide.model.overlay import Overlay
from springtide.state.cluster_state import build_cluster_state
from springtide.state.prediction import scoring_input
from tests.support.builders.plain_pods import (
    BIN_PACKING,
    HOSTNAME,
    Json,
    decoded,
    deployment,
    gpu_node,
    gpu_pod,
)

PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
TWO_NODES = (gpu_node("a", 4), gpu_node("b", 4))
MIXED = (deployment("small", 2, 1), deployment("large", 1, 4))


def predict(*documents: Json, without: str = "", cycles_max: int = CYCLES_MAX) -> Prediction:
    objects = decoded(*documents)
    state = build_cluster_state(objects)
    ledger = state.snapshot.ledger
    holdings = dict(ledger.holdings)
    predictor = SchedulerPredictor(
        state.tables,
        state.classifier,
        Overlay(ledger),
        scoring_input(objects, state),
        cycles_max=cycles_max,
    )
    allowed = np.array([name != without for name in ledger.names])
    prediction = predictor.predict(state.snapshot.pending, allowed=allowed)
    assert ledger.holdings == holdings
    ledger.check()
    return prediction


def nodes(prediction: Prediction) -> list[str]:
    return [node for _, node in prediction.placed]


def pod_term(kind: str, app: str) -> Json:
    term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": app}}}
    return {kind: {PREFERRED: [{"weight": 100, "podAffinityTerm": term}]}}


def test_small_pods_that_are_spread_leave_a_large_pod_pending() -> None:
    prediction = predict(*TWO_NODES, *MIXED)

    assert [pod.name for pod in prediction.pending] == ["large-0"]
    assert sorted(nodes(prediction)) == ["a", "b"]


def test_all_pods_fit_with_a_bin_packing_profile() -> None:
    assert predict(*TWO_NODES, *MIXED, BIN_PACKING).fits


def test_a_higher_priority_protects_a_large_pod_only_if_it_is_queued_already() -> None:
    large = gpu_pod("large", 4, priority=10)
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    queued = large | {"status": {"phase": "Pending", "conditions": [condition]}}

    assert predict(*TWO_NODES, deployment("small", 2, 1), queued).fits
    assert not predict(*TWO_NODES, deployment("small", 2, 1), large).fits


def test_a_pod_goes_to_the_least_allocated_node() -> None:
    assert nodes(predict(*TWO_NODES, gpu_pod("old", 1, nodeName="a"), gpu_pod("p", 1))) == ["b"]


def test_an_excluded_node_gets_no_pod() -> None:
    pods = (gpu_pod("old", 1, nodeName="a"), gpu_pod("p", 1))

    assert nodes(predict(*TWO_NODES, *pods, without="b")) == ["a"]
    assert not predict(*TWO_NODES, *pods, gpu_pod("q", 3), without="b").fits


def test_replicas_are_spread_although_their_replica_set_is_not_in_the_input() -> None:
    running = (gpu_pod("web-1", 1, app="web", nodeName="a"), gpu_pod("other", 2, nodeName="b"))

    assert nodes(predict(*TWO_NODES, *running, gpu_pod("web-2", 1, app="web"))) == ["b"]


def test_preferred_node_affinity_outweighs_free_resources() -> None:
    term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": ["b"]}]}
    affinity = {"nodeAffinity": {PREFERRED: [{"weight": 1, "preference": term}]}}
    pods = (gpu_pod("old", 2, nodeName="b"), gpu_pod("p", 1, affinity=affinity))

    assert nodes(predict(*TWO_NODES, *pods)) == ["b"]


@pytest.mark.parametrize("holder", ["running", "pending"])
def test_preferred_pod_affinity_of_either_pod_attracts(holder: str) -> None:
    def affinity(owner: str, app: str) -> Json:
        return pod_term("podAffinity", app) if owner == holder else {}

    running = gpu_pod("db", 2, app="db", nodeName="b", affinity=affinity("running", "web"))
    pending = gpu_pod("web", 1, app="web", affinity=affinity("pending", "db"))

    assert nodes(predict(*TWO_NODES, running, pending)) == ["b"]


def test_a_pod_is_retried_after_the_pod_that_it_requires() -> None:
    term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "db"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}

    prediction = predict(
        *TWO_NODES, deployment("app", 1, 1, affinity=affinity), deployment("db", 1, 2)
    )

    assert prediction.fits
    assert nodes(prediction) == ["a", "a"]


def test_a_tie_that_can_strand_a_pod_is_found() -> None:
    picky = gpu_pod("picky", 4, nodeSelector={HOSTNAME: "b"})

    assert [pod.name for pod in predict(*TWO_NODES, gpu_pod("any", 4), picky).pending] == ["picky"]


def test_an_exhausted_budget_is_not_a_fit() -> None:
    prediction = predict(*TWO_NODES, *MIXED, BIN_PACKING, cycles_max=4)

    assert (prediction.is_complete, prediction.fits) == (False, False)


def can_strand(free: tuple[int, ...], pods: tuple[int, ...]) -> bool:
    """Try every order and every choice of node."""
    return any(size > max(free) for size in pods) or any(
        can_strand(
            (*free[:node], free[node] - pods[pod], *free[node + 1 :]), pods[:pod] + pods[pod + 1 :]
        )
        for pod, node in product(range(len(pods)), range(len(free)))
        if pods[pod] <= free[node]
    )


@pytest.mark.exhaustive
@given(
    st.lists(st.integers(1, 8), min_size=1, max_size=3),
    st.lists(st.integers(1, 4), min_size=1, max_size=4),
)
def test_the_guarantee_is_sound_and_exact_for_equal_pods(free: list[int], pods: list[int]) -> None:
    state = build_cluster_state(
        decoded(
            *(gpu_node(f"n{n}", gpus) for n, gpus in enumerate(free)),
            *(gpu_pod(f"p{n}", gpus) for n, gpus in enumerate(pods)),
        )
    )
    counts = Counter(map(state.classifier.classify, state.snapshot.pending))

    is_guaranteed = always_fit(counts, state.tables, np.ones(len(free), np.bool_))

    if is_guaranteed or len(counts) == 1:
        assert is_guaranteed is not can_strand(tuple(free), tuple(pods))


def test_a_packing_is_known_by_its_requests_and_room_and_not_by_names() -> None:
    def key(*documents: Json) -> object:
        state = build_cluster_state(decoded(*documents))
        counts = Counter(map(state.classifier.classify, state.snapshot.pending))
        return packing_key(counts, state.tables, np.ones(state.snapshot.ledger.count, np.bool_))

    nodes = gpu_node("a", 4), gpu_node("b", 8)
    renamed = deployment("z", 1, 4), deployment("x", 1, 1), deployment("y", 1, 1)

    assert key(*nodes, *MIXED) == key(gpu_node("c", 8), gpu_node("d", 4), *renamed) is not None
    assert key(*nodes, *MIXED) != key(*TWO_NODES, *MIXED)
    assert key(*nodes, *MIXED) != key(*nodes, *renamed[:2])
