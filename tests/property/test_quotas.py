"""Quota accounting, cache invalidation and enforcement in plans."""

from collections.abc import Sequence

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.headroom.compute import compute_headroom, sequential_headroom
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.batches import batch_pods
from springtide.engine.scaleup.estimation_context import prepare_estimate
from springtide.engine.scaleup.estimator import estimate
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.quotas import NamespaceLimits, QuotaTracker
from tests.support.builders.ledgers import content, table_content
from tests.support.builders.records import card, cards, mig_card, node, pod
from tests.support.harness.estimator import FAMILIES, limiter, tables_of, template
from tests.support.harness.quotas import GPUCORES, GPUMEM
from tests.support.sampling import examples

NODES = (node("single"), node("wide"), node("mig"))
DEVICES = ((card(),), cards(5), (mig_card(), card("GPU-1")))
NAMESPACES = ("a", "b", "free")
LIMITS = st.dictionaries(
    st.sampled_from(NAMESPACES[:2]),
    st.dictionaries(
        st.sampled_from([GPUMEM, GPUCORES]),
        st.sampled_from([0, 60, 100, 5000, 16000, 30000, 70000, 200_000]),
        min_size=1,
    ),
)
SHAPES = (
    pod(gpu=1, gpumem=5000),
    pod(gpu=1, gpumem=15000, gpucores=30),
    pod(gpu=2, gpumem=3000, gpucores=40),
    pod(gpu=1),
    pod(gpu=3),
    pod(),
)
PODS = st.tuples(st.sampled_from(NAMESPACES), st.integers(0, len(SHAPES) - 1))
STEPS = st.lists(
    st.sampled_from(["add", "place", "place", "place", "release", "fork", "revert", "look"]),
    min_size=5,
    max_size=30,
)


def make_pod(drawn: tuple[str, int], number: int = 0) -> Pod:
    namespace, shape = drawn
    name = f"{namespace}-{shape}-{number}"
    return replace(SHAPES[shape], namespace=namespace, name=name, uid=name)


class QuotaCluster:
    """A ledger with quotas, its overlay and its tables."""

    def __init__(self, limits: NamespaceLimits) -> None:
        self.overlay = Overlay(Ledger())
        self.ledger = self.overlay.ledger
        self.ledger.quotas = QuotaTracker(limits)
        self.classifier = PodClassifier(FAMILIES, quotas=self.ledger.quotas)
        self.tables = tables_of(self.ledger)
        self.placed = 0

    def perform(self, step: str, data: st.DataObject) -> None:
        """Change the ledger in one way, if that is possible now."""
        match step:
            case "add":
                kind = data.draw(st.integers(0, len(NODES) - 1))
                inventories = {
                    "NVIDIA": template(NODES[kind], devices=DEVICES[kind]).inventories[0][1]
                }
                self.overlay.add_node(NODES[kind], inventories, name=f"node-{self.ledger.count}")
            case "place":
                self.place(make_pod(data.draw(PODS), self.placed))
            case "release" if self.ledger.holdings:
                self.overlay.release(data.draw(st.sampled_from(sorted(self.ledger.holdings))))
            case "fork":
                self.overlay.fork()
            case "revert" if self.overlay.depth:
                self.overlay.revert()
            case _:
                pass

    def place(self, candidate: Pod) -> bool:
        pod_class = self.classifier.classify(candidate)
        placement = self.tables.first_fit(pod_class, self.tables.candidates(pod_class).tolist())
        if placement is None:
            return False
        self.placed += 1
        self.overlay.hold(holding_of(f"{candidate.uid}-{self.placed}", pod_class, placement))
        return True

    def classes(self) -> list[PodClass]:
        pods = [make_pod((name, shape)) for name in NAMESPACES for shape in range(len(SHAPES))]
        return list(dict.fromkeys(map(self.classifier.classify, pods)))


def exceeded(ledger: Ledger) -> list[tuple[str, str]]:
    """Return the limits that are exceeded."""
    return [
        (namespace, resource)
        for namespace, limits in ledger.quotas.limits.items()
        for resource, limit in limits.items()
        if ledger.quotas.used(namespace, resource) > limit
    ]


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(LIMITS, STEPS, st.data())
def test_incremental_tables_equal_fresh_ones(
    limits: NamespaceLimits, steps: list[str], data: st.DataObject
) -> None:
    cluster = QuotaCluster(limits)
    classes = cluster.classes()

    for step in steps:
        cluster.perform(step, data)
        if step == "look":
            table_content(cluster.tables, data.draw(st.sampled_from(classes)))
        cluster.ledger.check()

    for pod_class in classes:
        fresh = tables_of(cluster.ledger)
        # Candidates are an upper bound until exact placement has run.
        assert table_content(cluster.tables, pod_class)[2:] == table_content(fresh, pod_class)[2:]


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(LIMITS, STEPS, st.data())
def test_revert_restores_the_quota_usage(
    limits: NamespaceLimits, steps: list[str], data: st.DataObject
) -> None:
    cluster = QuotaCluster(limits)
    for step in steps:
        cluster.perform(step, data)
    before = content(cluster.ledger)

    with cluster.overlay.trial():
        for drawn in data.draw(st.lists(PODS, max_size=5)):
            cluster.place(make_pod(drawn))

    assert content(cluster.ledger) == before


@settings(max_examples=examples(60))
@given(LIMITS, st.lists(PODS, max_size=20))
def test_no_limit_is_exceeded_by_placing(
    limits: NamespaceLimits, drawn: list[tuple[str, int]]
) -> None:
    cluster = QuotaCluster(limits)
    # Instances of MIG cards may be larger than what was weighed.
    for kind in (0, 1, 1):
        inventories = {"NVIDIA": template(NODES[kind], devices=DEVICES[kind]).inventories[0][1]}
        cluster.overlay.add_node(NODES[kind], inventories, name=f"node-{cluster.ledger.count}")

    for number, sample in enumerate(drawn):
        cluster.place(make_pod(sample, number))

        assert not exceeded(cluster.ledger)


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(LIMITS, st.lists(PODS, max_size=20))
def test_quota_only_adds_resource_quota_rejections(
    limits: NamespaceLimits, drawn: list[tuple[str, int]]
) -> None:
    bound, free = QuotaCluster(limits), QuotaCluster({})
    for cluster in (bound, free):
        cluster.overlay.add_node(
            NODES[1], {"NVIDIA": template(NODES[1], devices=DEVICES[1]).inventories[0][1]}
        )

    for number, sample in enumerate(drawn):
        candidate = make_pod(sample, number)
        results = [
            cluster.tables.place(cluster.classifier.classify(candidate), 0)
            for cluster in (bound, free)
        ]

        if isinstance(results[0], Placement):
            assert isinstance(results[1], Placement)
        elif isinstance(results[1], Placement):
            assert "ResourceQuotaNotFit" in results[0].text
        if isinstance(results[0], Placement):
            for cluster in (bound, free):
                cluster.place(candidate)


def tables_with(limits: NamespaceLimits) -> tuple[ClassTables, Overlay, PodClassifier]:
    overlay = Overlay(Ledger())
    overlay.ledger.quotas = QuotaTracker(limits)
    overlay.add_node(node("old", cpu="100m", pods=0))
    classifier = PodClassifier(FAMILIES, quotas=overlay.ledger.quotas)
    return tables_of(overlay.ledger), overlay, classifier


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(LIMITS, st.lists(PODS, min_size=1, max_size=12), st.integers(0, 1))
def test_estimate_places_exactly_what_the_quotas_allow(
    limits: NamespaceLimits, drawn: list[tuple[str, int]], kind: int
) -> None:
    tables, overlay, classifier = tables_with(limits)
    pods = [make_pod(sample, number) for number, sample in enumerate(drawn)]
    batches = batch_pods(pods, classifier)
    node_template = template(NODES[kind], devices=DEVICES[kind])
    start = prepare_estimate(node_template, tables, overlay, [batch.pod_class for batch in batches])
    feasible = [batch for batch in batches if start.rejections[batch.pod_class] is None]

    with overlay.trial():
        result = estimate(feasible, start, limiter())
    with overlay.trial():
        rows = [start.add(f"new-{number}") for number in range(len(pods))]
        filled = fill_nodes(result.placed, tables, overlay, classifier, first_row=rows[0])

        assert not filled.unplaced
        assert not exceeded(overlay.ledger)
        assert not _placeable(result.unplaced, tables, rows, classifier)


def _placeable(
    unplaced: Sequence[Pod], tables: ClassTables, rows: list[int], classifier: PodClassifier
) -> list[str]:
    """Return the pods left over that an empty new node would take all the same."""
    return [
        candidate.name
        for candidate in unplaced
        if isinstance(tables.place(classifier.classify(candidate), rows[-1]), Placement)
    ]


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(LIMITS, STEPS, PODS, st.data())
def test_headroom_equals_placing_one_by_one(
    limits: NamespaceLimits, steps: list[str], drawn: tuple[str, int], data: st.DataObject
) -> None:
    cluster = QuotaCluster(limits)
    for step in steps:
        cluster.perform(step, data)
    pod_class = cluster.classifier.classify(make_pod(drawn))

    actual = compute_headroom(
        pod_class, cluster.tables, cluster.overlay, ExactHeadroom(cluster.tables)
    )
    expected = sequential_headroom(pod_class, cluster.tables, cluster.overlay)

    assert actual.counts.sum() == expected.counts.sum()
