"""A plan is the same with the work that instance types, equal pods and components share."""

import random

import pytest

from bench import realistic_cluster
from bench.realistic_features import node_pools
from springtide.apps.plan.run import PlanRequest, plan_input
from springtide.engine.placement.result import holding_of
from springtide.engine.scaleup.batch_rules import BatchRules
from springtide.engine.scaleup.estimation_context import prepare_estimate, prepare_estimates
from springtide.engine.scaleup.planner import plan
from springtide.engine.scheduler.framework.pod_info import ConstraintScope
from springtide.model.overlay import Overlay
from springtide.policies.expanders.waste import LeastWasteExpander
from springtide.state.cluster_state import build_cluster_state
from tests.property.pool_clusters import pool_cluster
from tests.property.test_one_recommendation import generate
from tests.support.builders.plain_pods import decoded
from tests.support.builders.scale_down import report_of
from tests.support.harness.estimator import ManualClock
from tests.support.sampling import sampled


def crowded(seed: int):
    """Return a state in which most pods need new nodes, and some rules select other apps."""
    documents = pool_cluster(seed, pools=1 + seed % 2, apps=(4, 8, 12)[seed % 3], nodes=2)
    for pod in (document for document in documents if document["kind"] == "Pod"):
        # A spread over hostnames would leave the whole estimate to the filters.
        for constraint in pod["spec"]["topologySpreadConstraints"] if seed % 5 else ():
            constraint["topologyKey"] = "topology.kubernetes.io/zone"
    return build_cluster_state(decoded(*documents))


def packing(state):
    result = plan(plan_input(state, PlanRequest(), ManualClock()), [LeastWasteExpander()])
    steps = [(step.group.name, step.reason, step.rejected) for step in result.steps]
    return steps, [(pod.name, node) for pod, node in result.placements], result.group_rejections


@pytest.mark.parametrize("seed", sampled(range(300), 15))
def test_batches_with_rules_are_packed_as_the_filters_place_them(seed, monkeypatch) -> None:
    packed = packing(crowded(seed))
    monkeypatch.setattr(BatchRules, "need_filters", lambda *_: True)

    assert packed == packing(crowded(seed))


@pytest.mark.parametrize("seed", sampled(range(60), 10))
def test_templates_that_are_evaluated_together_get_their_own_rejections(seed) -> None:
    state = crowded(seed)
    overlay, templates = Overlay(state.snapshot.ledger), [s.template for s in state.snapshot.groups]
    classes = list(dict.fromkeys(map(state.classifier.classify, state.snapshot.pending)))

    together = prepare_estimates(templates, state.tables, overlay, classes)

    alone = [prepare_estimate(template, state.tables, overlay, classes) for template in templates]
    assert [context.rejections for context in together] == [context.rejections for context in alone]


@pytest.mark.exhaustive
def test_open_node_pools_get_the_plan_that_the_filters_give(monkeypatch) -> None:
    objects = list(realistic_cluster.cluster(40, 3))
    node_pools(objects)
    packed = report_of("plan", objects)
    monkeypatch.setattr(BatchRules, "need_filters", lambda *_: True)

    assert len(packed["groups"]) > 100
    assert packed == report_of("plan", objects)


@pytest.mark.parametrize("seed", sampled(range(100), 10))
def test_pods_without_identity_fit_the_same_nodes_beside_any_placed_pods(seed, monkeypatch) -> None:
    def candidates():
        state, rng = crowded(seed), random.Random(seed)
        overlay, found = Overlay(state.snapshot.ledger), []
        for pod in state.snapshot.pending:
            pod_class = state.classifier.classify(pod)
            found.append(rows := state.tables.candidates(pod_class).tolist())
            if rows:
                placement = state.tables.allocate(pod_class, rng.choice(rows))
                overlay.hold(holding_of(pod.uid, pod_class, placement))
        return found

    anonymous = candidates()
    monkeypatch.setattr(ConstraintScope, "includes", lambda *_: True)

    assert anonymous == candidates()


@pytest.mark.parametrize("seed", sampled(range(120), 12))
def test_moves_are_the_same_if_every_component_is_planned_again(seed, monkeypatch) -> None:
    objects, _ = generate(seed)
    moves = report_of("plan", objects).get("moves", {})
    monkeypatch.setattr("springtide.apps.plan.move_search._MoveSearch._is_changed", lambda *_: True)

    assert moves.get("nodes") == report_of("plan", objects).get("moves", {}).get("nodes")
