"""Every choice of the lockstep replay is one that the scheduler's plugins could have made."""

import random
from collections.abc import Container
from functools import partial
from itertools import compress

import numpy as np
import pytest

from springtide.engine.placement.lockstep import usage
from springtide.engine.placement.lockstep.counters import NotModelledError
from springtide.engine.placement.lockstep.orders import LIKELY, draw_orders
from springtide.engine.placement.lockstep.problem import Problem
from springtide.engine.placement.lockstep.replay import (
    PENDING,
    Outcomes,
    keep_sample,
    replay_orders,
)
from springtide.engine.placement.prediction import SchedulerPredictor
from springtide.engine.placement.result import holding_of
from springtide.engine.placement.scorer import PodScorer
from springtide.engine.scaleup.estimation_context import prepare_estimates
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay
from springtide.state.cluster_state import build_cluster_state
from springtide.state.prediction import scoring_input
from tests.property.pool_clusters import pool_cluster
from tests.support.builders import dra_manifests as dra
from tests.support.builders import gpu_clusters
from tests.support.builders.gpu_clusters import GPU, plain_node
from tests.support.builders.plain_pods import (
    HOSTNAME,
    Json,
    decoded,
    deployment,
    gpu_group,
    gpu_node,
    node_groups,
)
from tests.support.sampling import sampled

ORDERS = 12


class Cluster:
    """The pending pods of an input, and new nodes of each of its groups."""

    def __init__(self, *documents: Json, per_group: int = 1) -> None:
        objects = decoded(*documents)
        state = build_cluster_state(objects)
        self.tables, self.overlay = state.tables, Overlay(state.snapshot.ledger)
        self.scorer = PodScorer(state.tables, scoring_input(objects, state))
        classes = [(pod, state.classifier.classify(pod)) for pod in state.snapshot.pending]
        self.pods = state.snapshot.pending
        self.predictor = SchedulerPredictor(
            self.tables, state.classifier, self.overlay, scoring_input(objects, state)
        )
        self.workloads = self.scorer.workloads(classes)
        groups = state.snapshot.groups
        templates = [sized.template for sized in groups if isinstance(sized.template, NodeTemplate)]
        contexts = prepare_estimates(
            templates, self.tables, self.overlay, (item for _, item in classes)
        )
        self.new_nodes = list(enumerate(contexts * per_group))

    def compile(self, without: Container[int] = ()) -> Problem:
        ledger, existing = self.overlay.ledger, self.overlay.ledger.count
        with self.overlay.trial():
            for number, context in self.new_nodes:
                if number not in without:
                    context.add(f"new-{number}")
            allowed = np.ones(ledger.count, np.bool_)
            return Problem(
                self.workloads, self.tables, self.scorer, allowed=allowed, existing=existing
            )

    def follow(self, problem: Problem, outcomes: Outcomes, order: int, planned) -> None:
        """Assert that each pod got a best node at its time, and that no pending pod fits."""
        ledger, joining = self.overlay.ledger, dict(compress(self.new_nodes, planned))
        index = self.scorer.index(self.workloads, ledger.count + len(joining))
        nodes, placed_at = outcomes.nodes[order], outcomes.placed_at[order]
        for pod in np.argsort(np.where(nodes == PENDING, outcomes.steps + 1, placed_at)):
            for number in list(joining):
                if nodes[pod] == PENDING or outcomes.joined_at[order, number] < placed_at[pod]:
                    joining.pop(number).add(f"new-{number}")
            workload = self.workloads[problem.workload_of[pod]]
            rows = self.tables.candidates(workload.pod_class)
            if nodes[pod] == PENDING:
                assert not len(rows)
                continue
            row, scores = (
                ledger.rows[problem.names[nodes[pod]]],
                self.scorer.scores(workload, rows, index),
            )
            assert row in rows[scores == scores.max()]
            placement = self.tables.allocate(workload.pod_class, row)
            self.overlay.hold(holding_of(str(pod), workload.pod_class, placement))
            index.count(row, workload.indexed_pod)


def replay(problem: Problem, workloads: int, seed: int, planned=None) -> Outcomes:
    """Replay the same orders for each row of `planned`, by default with all new nodes."""
    planned = np.ones((1, problem.new_nodes), np.bool_) if planned is None else planned
    numbers, sizes = np.tile(np.arange(ORDERS) + 4 * seed, len(planned)), np.arange(workloads)
    planned = planned.repeat(ORDERS, axis=0)
    return replay_orders(
        problem, draw_orders(problem, numbers, planned, sizes=sizes, ranks=sizes % 2)
    )


def placements(problem: Problem, nodes) -> list[list[str | None]]:
    return [[None if node == PENDING else problem.names[node] for node in row] for row in nodes]


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(63), 3))
def test_each_pod_gets_a_best_node_and_stays_pending_only_without_one(seed: int) -> None:
    documents = pool_cluster(seed, pools=1 + seed % 2, apps=6)
    cluster = Cluster(*documents, per_group=(0, 1, 1, 3)[seed % 4])
    problem = cluster.compile()
    planned = np.random.RandomState(seed).rand(problem.new_nodes) < (1, 1, 0.6)[seed % 3]

    outcomes = replay(problem, len(cluster.workloads), seed, planned[None])

    for order in range(ORDERS):
        with cluster.overlay.trial():
            cluster.follow(problem, outcomes, order, planned)


def with_second_profile(documents: list[Json], seed: int) -> list[Json]:
    """Give every other app a profile with other settings and weights."""
    *objects, scheduler = documents
    *_, other = pool_cluster(seed + 1, pools=1, apps=1)
    weights = [{"name": name, "weight": 1 + seed % 5} for name in ("NodeAffinity", "ImageLocality")]
    scores = {"enabled": weights, "disabled": [{"name": "PodTopologySpread"}] * (seed % 2)}
    profile = other["profiles"][0] | {"schedulerName": "second", "plugins": {"score": scores}}
    for pod in (obj for obj in objects if obj["kind"] == "Pod"):
        if pod["metadata"]["labels"]["app"] in {"app-1", "app-3", "app-5"}:
            pod["spec"]["schedulerName"] = "second"
    return [*objects, scheduler | {"profiles": [*scheduler["profiles"], profile]}]


@pytest.mark.parametrize("seed", sampled(range(60), 10))
@pytest.mark.parametrize("is_numbered", [True, False], ids=["few states", "many states and shapes"])
def test_the_pods_of_two_profiles_each_get_a_best_node_by_their_own_scores(
    seed: int, monkeypatch: pytest.MonkeyPatch, *, is_numbered: bool
) -> None:
    if not is_numbered:
        monkeypatch.setattr(usage, "STATES_MAX", 5)
        monkeypatch.setattr(usage, "_FEW_SHAPES", 2 if seed % 4 < 2 else 32)
    documents = with_second_profile(pool_cluster(seed, pools=1, apps=6), seed)
    cluster = Cluster(*documents, per_group=1 + seed % 2)
    problem = cluster.compile()

    outcomes = replay(problem, len(cluster.workloads), seed)

    assert len({workload.config for workload in cluster.workloads}) == 2
    for order in range(ORDERS):
        with cluster.overlay.trial():
            cluster.follow(problem, outcomes, order, np.ones(problem.new_nodes, np.bool_))


@pytest.mark.parametrize("seed", sampled(range(150), 10))
def test_no_order_holds_for_pods_that_never_fit(seed: int) -> None:
    cluster = Cluster(*pool_cluster(seed, pools=1, apps=3, nodes=3), per_group=seed % 2)
    nodes = [partial(context.add, f"new-{number}") for number, context in cluster.new_nodes]
    for count in range(1, len(cluster.pods) + 1):
        pods = cluster.pods[:count]
        if cluster.predictor.never_fit(pods, new_nodes=nodes):
            replays = cluster.predictor.replayer(pods, new_nodes=nodes).check(nodes, 1)
            assert replays.failed == replays.orders


def dra_cluster(seed: int) -> list[Json]:
    """Return nodes with two models of cards, and pods that claim, select or request them."""
    rng, items = random.Random(seed), [dra.device_class(extendedResourceName=GPU)]
    for name in "abcde":
        cards = [
            dra.gpu(name, n, rng.choice(("L4", "L4", "A10"))) for n in range(rng.randint(1, 6))
        ]
        items += [plain_node(f"p-{name}"), dra.resource_slice(f"p-{name}", cards)]
    items += [plain_node("plugin", {GPU: 2}), gpu_clusters.node_groups(p={})]
    for number in range(4):
        name, count, cpus = f"app-{number}", rng.randint(1, 3), rng.choice((1, 9, 14))
        selector = rng.choice(("", f"{dra.ATTRIBUTES}.productName == 'L4'"))
        items.append(dra.claim_template(name, count, selector))
        is_backed = rng.random() < 0.3
        for index in range(rng.randint(1, 4)):
            claiming = dra.claiming_pod(f"{name}-{index}", name, {"cpu": cpus})
            backed = gpu_clusters.stored(f"{name}-{index}", {"cpu": cpus, GPU: count})
            items.append(backed if is_backed else claiming)
    return items


@pytest.mark.parametrize("seed", sampled(range(40), 3))
def test_pods_with_dra_get_a_best_node_and_stay_pending_only_without_one(seed: int) -> None:
    cluster = Cluster(*dra_cluster(seed), per_group=seed % 3)
    problem = cluster.compile()

    outcomes = replay(problem, len(cluster.workloads), seed)

    for order in range(ORDERS):
        with cluster.overlay.trial():
            cluster.follow(problem, outcomes, order, np.ones(problem.new_nodes, np.bool_))


@pytest.mark.parametrize("seed", sampled(range(200), 10))
def test_no_order_fails_for_pods_with_dra_that_always_fit(seed: int) -> None:
    cluster = Cluster(*dra_cluster(seed))
    for count in range(1, len(cluster.pods) + 1):
        pods = cluster.pods[:count]
        if cluster.predictor.always_fit(pods):
            assert not cluster.predictor.replayer(pods).check((), 0).failed


@pytest.mark.parametrize("seed", sampled(range(60), 4))
def test_candidates_that_are_checked_together_go_as_each_does_alone(seed: int) -> None:
    documents = pool_cluster(seed, pools=1 + seed % 2, apps=6)
    cluster = Cluster(*documents, per_group=(1, 3, 7)[seed % 3])
    shared, workloads = cluster.compile(), len(cluster.workloads)
    shares = np.array([[1], [0.8], [0.4], [0]])
    candidates = np.random.RandomState(seed).rand(len(shares), shared.new_nodes) < shares

    together = replay(shared, workloads, seed, candidates).nodes

    for planned, nodes in zip(candidates, np.split(together, len(candidates)), strict=True):
        try:
            own = cluster.compile(without=np.flatnonzero(~planned).tolist())
        except NotModelledError:
            assert not planned.any()
            assert (nodes == PENDING).all()
        else:
            assert placements(shared, nodes) == placements(own, replay(own, workloads, seed).nodes)


@pytest.mark.parametrize("seed", sampled(range(40), 3))
def test_the_likely_order_is_the_one_that_the_plugins_give(seed: int) -> None:
    cluster = Cluster(*pool_cluster(seed, pools=1 + seed % 2, apps=6), per_group=2)
    nodes = [partial(context.add, f"new-{number}") for number, context in cluster.new_nodes]

    ((batch,),) = cluster.predictor.replayer(cluster.pods, new_nodes=nodes).together(
        [(nodes, [LIKELY])]
    )

    assert batch.outcome(0) == cluster.predictor.place(cluster.pods, new_nodes=nodes)


def test_in_a_large_cluster_the_search_may_miss_the_best_node() -> None:
    nodes = [gpu_node(f"n{number}", 8 if number == 150 else 1) for number in range(300)]
    problem = Cluster(*nodes, deployment("a", 1, 1)).compile()

    chosen = replay(problem, 1, 0).nodes[:, 0]

    assert 0 < np.count_nonzero(chosen == 150) < ORDERS


@pytest.mark.parametrize("nodes", [255, 256, 300])
def test_a_search_finds_consecutive_nodes_also_across_the_last_one(nodes: int) -> None:
    feasible = np.tile(np.arange(nodes) % 5 > 0, (3, 1))
    rows = np.flatnonzero(feasible[0])

    keep_sample(feasible, np.full(3, 100), np.array([0, 0.25, 0.9]), np.ones(3, np.bool_))

    for found, start in zip(feasible, (0, 0.25, 0.9), strict=True):
        expected = np.roll(rows, -int(start * len(rows)))[:100]
        assert np.flatnonzero(found).tolist() == sorted(expected.tolist())


DISK = {"volumes": [{"name": "a", "awsElasticBlockStore": {"volumeID": "a"}}]}
AGENT = deployment("agent", 1, 0) | {"kind": "DaemonSet"}


def avoiding_agents(key: str) -> Json:
    term = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": "agent"}}}
    rule = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    return deployment("a", 2, 1, affinity=rule)


@pytest.mark.parametrize(
    "documents",
    [[deployment("a", 2, 1, **DISK)], [AGENT, avoiding_agents("kubernetes.io/os")]],
    ids=["inline disk", "a new node's pod affects other nodes"],
)
def test_what_the_arrays_do_not_model_is_declined(documents: list[Json]) -> None:
    with pytest.raises(NotModelledError):
        Cluster(gpu_node("a", 4), node_groups(gpu_group("four", 4)), *documents).compile()


def test_the_pods_of_a_new_node_keep_others_off_that_node() -> None:
    cluster = Cluster(node_groups(gpu_group("four", 4)), AGENT, avoiding_agents(HOSTNAME))

    assert (replay(cluster.compile(), 1, 0).nodes == PENDING).all()
