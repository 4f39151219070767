"""Each suggested change makes the pod fit and is minimal, checked exhaustively."""

from collections.abc import Sequence
from itertools import combinations

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.base.quantity import Quantity
from springtide.base.taints import Taint, Toleration
from springtide.engine.devices.reducible_requests import reduce_request
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.explanation import PodExplanation
from springtide.engine.placement.admission import admit_pod
from springtide.model.node import Node
from springtide.model.pod import Container, Pod
from springtide.vendors.nvidia import FAMILY
from tests.support.builders.records import card, group, node, pod
from tests.support.harness.explain import ExplainCluster, running_pod
from tests.support.sampling import examples

MEMORY_MAX = 12
TAINTS = (Taint(key="a"), Taint(key="b", value="x"), Taint(key="c", effect="NoExecute"))

CARDS = st.lists(
    st.builds(
        lambda memory, cores, slots, model: (memory, cores, slots, model),
        st.integers(1, MEMORY_MAX),
        st.sampled_from([3, 100]),
        st.sampled_from([2, 2, 1]),
        st.sampled_from(["NVIDIA-A10", "NVIDIA-T4"]),
    ),
    min_size=1,
    max_size=3,
)


@st.composite
def nodes(draw: st.DrawFn) -> list[Node]:
    """Draw nodes with cards, taints and labels."""
    drawn = []
    for index in range(draw(st.integers(1, 3))):
        name = f"n{index}"
        cards = [
            card(f"{name}-{position}", memory=memory, cores=cores, slots=slots, model=model)
            for position, (memory, cores, slots, model) in enumerate(draw(CARDS))
        ]
        drawn.append(
            node(
                name,
                cpu=draw(st.sampled_from(["1m", "9m", "9m"])),
                memory=100,
                cards=cards,
                labels={"zone": draw(st.sampled_from("xy"))},
                taints=draw(st.sampled_from([(), (), (), TAINTS[:1], TAINTS[1:2], TAINTS[1:]])),
                is_unschedulable=draw(st.integers(0, 9)) == 9,
            )
        )
    return drawn


@st.composite
def clusters(draw: st.DrawFn) -> ExplainCluster:
    """Draw a cluster with pods of lower priority on some of its cards."""
    drawn = draw(nodes())
    placed = [
        running_pod(
            f"{host.name}-{index}",
            host.name,
            card=f"{host.name}-{draw(st.integers(0, 2))}",
            gpumem=draw(st.integers(2, MEMORY_MAX)),
            gpucores=draw(st.integers(0, 2)),
            priority=draw(st.integers(0, 2)),
        )
        for host in drawn
        for index in range(draw(st.integers(0, 3)))
    ]
    return ExplainCluster(drawn, placed)


def pending_pods(*, is_plain: bool = True) -> st.SearchStrategy[Pod]:
    """Draw a pod with one container, or with two."""
    single = st.builds(
        pod,
        cpu=st.sampled_from([0, 0, 0, "2m", "20m"]),
        gpu=st.sampled_from([0, 1, 1, 1, 2, 3]),
        gpumem=st.integers(0, MEMORY_MAX),
        gpucores=st.sampled_from([0, 0, 2, 3, 50, 100]),
        selector=st.sampled_from([{}, {}, {}, {"zone": "x"}, {"zone": "z"}]),
        annotations=st.sampled_from([{}, {}, {}, {"nvidia.com/use-gputype": "T4"}]),
        tolerations=st.lists(st.sampled_from([Toleration(key="a", operator="Exists")]), max_size=1),
        priority=st.sampled_from([5, 0]),
    )
    return (single if is_plain else st.builds(_with_second, single, single)).map(_stored)


def _stored(pending: Pod) -> Pod:
    """Return the pod as admission stores it."""
    admitted = admit_pod(pending, {"NVIDIA": FAMILY})
    assert isinstance(admitted, Pod)
    return admitted


def _with_second(first: Pod, second: Pod) -> Pod:
    containers = (*first.spec.containers, replace(second.spec.containers[0], name="second"))
    return replace(first, spec=replace(first.spec, containers=containers))


def explain_unschedulable(cluster: ExplainCluster, pending: Pod) -> PodExplanation:
    """Return the explanation of a pod that fits nowhere; others are of no interest."""
    explanation = cluster.explain(pending)
    assert explanation.fits == cluster.fits(pending)
    assume(not explanation.fits and explanation.pod_class.rejection is None)
    return explanation


def of_kind(explanation: PodExplanation, kind: ChangeKind) -> list[SuggestedChange]:
    """Return the changes of one kind."""
    return [change for change in explanation.changes if change.kind is kind]


@pytest.mark.exhaustive
@settings(max_examples=examples(150), deadline=None)
@given(clusters(), pending_pods() | pending_pods(is_plain=False))
def test_a_proposed_change_of_the_pod_makes_the_filter_pass(
    cluster: ExplainCluster, pending: Pod
) -> None:
    explanation = explain_unschedulable(cluster, pending)

    changed = [change.pod for change in explanation.changes if change.pod is not None]

    assert all(cluster.fits(variant) for variant in changed)
    cluster.state.snapshot.ledger.check()


@pytest.mark.exhaustive
@settings(max_examples=examples(150), deadline=None)
@given(clusters(), pending_pods())
def test_no_larger_amount_of_devices_than_the_proposed_one_fits(
    cluster: ExplainCluster, pending: Pod
) -> None:
    explanation = explain_unschedulable(cluster, pending)
    proposed = {
        change.subject: int(change.after)
        for change in of_kind(explanation, ChangeKind.ASK_LESS)
        if "/" in change.subject
    }

    for reducible in cluster.state.families["NVIDIA"].reducible_requests(pending):
        amounts = range(reducible.minimum, reducible.requested)
        fitting = [
            amount
            for amount in amounts
            if cluster.fits(_stored(reduce_request(pending, reducible, amount)))
        ]

        assert proposed.get(reducible.resource) == max(fitting, default=None)


@pytest.mark.exhaustive
@settings(max_examples=examples(100), deadline=None)
@given(clusters(), pending_pods())
def test_no_more_cpu_than_the_proposed_amount_fits(cluster: ExplainCluster, pending: Pod) -> None:
    explanation = explain_unschedulable(cluster, pending)
    proposed = [
        change.after
        for change in of_kind(explanation, ChangeKind.ASK_LESS)
        if change.subject == "cpu"
    ]

    requested = max(
        dict(container.requests).get("cpu", Quantity(nano=0)).milli()
        for container in pending.spec.containers
    )
    fitting = [milli for milli in range(1, requested) if cluster.fits(_with_cpu(pending, milli))]

    assert proposed == [f"{milli}m" for milli in fitting[-1:]]


def _with_cpu(pending: Pod, milli: int) -> Pod:
    def lower(container: Container) -> Container:
        others = [pair for pair in container.requests if pair[0] != "cpu"]
        pair = ("cpu", Quantity(nano=milli * 10**6))
        return replace(container, requests=tuple(sorted([*others, pair], key=lambda item: item[0])))

    spec = replace(pending.spec, containers=tuple(map(lower, pending.spec.containers)))
    return replace(pending, spec=spec)


@pytest.mark.exhaustive
@settings(max_examples=examples(100), deadline=None)
@given(clusters(), pending_pods())
def test_no_fewer_tolerations_than_the_proposed_ones_help(
    cluster: ExplainCluster, pending: Pod
) -> None:
    explanation = explain_unschedulable(cluster, pending)
    sizes = [int(change.size) for change in of_kind(explanation, ChangeKind.ADD_TOLERATION)]

    helping = [
        count
        for count in range(1, len(TAINTS) + 1)
        if any(cluster.fits(_tolerating(pending, taints)) for taints in combinations(TAINTS, count))
    ]

    assert sizes == helping[:1]


def _tolerating(pending: Pod, taints: Sequence[Taint]) -> Pod:
    added = [Toleration(key=taint.key, value=taint.value, effect=taint.effect) for taint in taints]
    return replace(
        pending, spec=replace(pending.spec, tolerations=(*pending.spec.tolerations, *added))
    )


@pytest.mark.exhaustive
@settings(max_examples=examples(150), deadline=None)
@given(clusters(), pending_pods())
def test_proposed_victims_are_sufficient_minimal_and_of_lower_priority(
    cluster: ExplainCluster, pending: Pod
) -> None:
    explanation = explain_unschedulable(cluster, pending)
    overlay = cluster.explain_input.overlay

    for change in of_kind(explanation, ChangeKind.FREE_PODS):
        assert all(victim.spec.priority < pending.spec.priority for victim in change.pods)
        assert _fits_without(cluster, pending, change.pods)
        for victim in change.pods:
            others = [other for other in change.pods if other is not victim]
            assert not _fits_without(cluster, pending, others)
    assert overlay.depth == 0


def _fits_without(cluster: ExplainCluster, pending: Pod, victims: Sequence[Pod]) -> bool:
    overlay = cluster.explain_input.overlay
    with overlay.trial():
        for victim in victims:
            overlay.release(victim.uid)
        return cluster.fits(pending)


@settings(max_examples=examples(100), deadline=None)
@given(clusters(), pending_pods())
def test_the_verdicts_account_for_every_node_once(cluster: ExplainCluster, pending: Pod) -> None:
    explanation = cluster.explain(pending)

    rows = sorted(row for verdict in explanation.verdicts for row in verdict.rows)

    assert rows == list(range(cluster.state.snapshot.ledger.count))


@pytest.mark.exhaustive
@settings(max_examples=examples(100), deadline=None)
@given(clusters(), pending_pods(), nodes())
def test_a_change_that_counts_on_a_new_node_fits_one(
    cluster: ExplainCluster, pending: Pod, templates: list[Node]
) -> None:
    groups = [
        group(f"g{index}", template=replace(blank, name=f"t{index}", is_unschedulable=False))
        for index, blank in enumerate(templates)
    ]
    ledger = cluster.state.snapshot.ledger
    scalable = ExplainCluster(ledger.nodes, groups=groups)
    explanation = explain_unschedulable(scalable, pending)

    added = {f"a new node of {spec.name}": spec.template for spec in groups}
    on_new = [change for change in explanation.changes if change.node in added]

    for change in on_new:
        template = added[change.node]
        assert template is not None
        assert ExplainCluster([template]).fits(change.pod or pending)
    scalable.state.snapshot.ledger.check()
