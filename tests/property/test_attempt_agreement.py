"""Scheduling attempts match the reference, with nominations, budgets and affinity."""

from collections.abc import Sequence

from hypothesis import event, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.base.selectors import label_selector
from springtide.base.taints import Taint
from springtide.engine.placement.classes import bound_holding
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.scheduler.framework.nominated import NominatedPod, NominatedPods
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.engine.scheduler.preemption import EvictablePods, PodsByNode
from springtide.model.disruption import DisruptionBudget
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Container, HostPort, Pod, PodSpec
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints, SpreadConstraint
from springtide.model.pod_label_index import to_indexed_pod
from tests.support.builders.records import resources
from tests.support.reference import attempt as reference
from tests.support.sampling import examples
from tools.replay.attempt import AttemptContext, SchedulingAttempt, try_schedule

NAMES = [f"n{index}" for index in range(4)]
PRIORITIES = st.sampled_from([0, 0, 10, 100, 1000])
APPS = st.sampled_from(["a", "b"])
KEYS = st.sampled_from(["zone", HOSTNAME_LABEL])
SELECTORS = st.builds(lambda app: label_selector({"app": app}), APPS)
TERMS = st.builds(AffinityTerm, topology_key=KEYS, selector=SELECTORS)
PENDING_CONSTRAINTS = st.just(InterPodConstraints()) | st.builds(
    InterPodConstraints,
    affinity=st.lists(TERMS, max_size=1).map(tuple),
    anti_affinity=st.lists(TERMS, max_size=1).map(tuple),
    spread=st.lists(
        st.builds(SpreadConstraint, max_skew=st.just(1), topology_key=KEYS, selector=SELECTORS),
        max_size=1,
    ).map(tuple),
)
"""Only the pending pod has inter-pod constraints, so no plugin depends on the others alone."""
CONTAINERS = st.builds(
    lambda cpu, port: Container(
        name="any",
        requests=resources({"cpu": cpu}),
        host_ports=(HostPort(port=port),) if port else (),
    ),
    st.sampled_from([0, 1, 2, 3]),
    st.sampled_from([0, 0, 80]),
)
STARTED = st.sampled_from(["", *(f"2026-01-01T00:0{minute}:00Z" for minute in range(3))])
BUDGETS = st.builds(
    DisruptionBudget,
    namespace=st.sampled_from(["default", "default", "team"]),
    name=st.sampled_from(["x", "y"]),
    selector=st.none() | st.just(label_selector({})) | SELECTORS | SELECTORS,
    allowed=st.sampled_from([0, 0, 1]),
    disrupted_pods=st.frozensets(st.sampled_from(["p0", "p1"]), max_size=1),
)


@st.composite
def specs(draw: st.DrawFn, neighbours: st.SearchStrategy[InterPodConstraints]) -> PodSpec:
    return PodSpec(
        containers=(draw(CONTAINERS),), priority=draw(PRIORITIES), neighbours=draw(neighbours)
    )


@st.composite
def pods(draw: st.DrawFn, name: str, neighbours: st.SearchStrategy[InterPodConstraints]) -> Pod:
    """Draw a pod."""
    return Pod(
        namespace="default",
        name=name,
        uid=name,
        labels=draw(st.sampled_from([{}, {"app": "a"}, {"app": "b"}])),
        spec=draw(specs(neighbours)),
        started=draw(STARTED),
    )


@st.composite
def clusters(draw: st.DrawFn) -> reference.AttemptInput:
    """Draw a few full nodes."""
    nodes = [_node(draw, name) for name in NAMES[: draw(st.integers(1, 3))]]
    node_names = st.sampled_from(nodes).map(lambda node: node.name)
    unconstrained = st.just(InterPodConstraints())
    running = [
        replace(
            draw(pods(f"p{index}", unconstrained)),
            node_name=draw(node_names),
            is_preempted=draw(st.sampled_from([False, False, False, True])),
        )
        for index in range(draw(st.integers(2, 9)))
    ]
    nominated = [
        replace(draw(pods(f"w{index}", unconstrained)), nominated_node=draw(node_names))
        for index in range(draw(st.integers(0, 2)))
    ]
    budgets = draw(st.lists(BUDGETS, max_size=2, unique_by=lambda budget: budget.key))
    return reference.AttemptInput(
        nodes=nodes, running=running, nominated=nominated, budgets=budgets
    )


def _node(draw: st.DrawFn, name: str) -> Node:
    return Node(
        name=name,
        labels={HOSTNAME_LABEL: name, "zone": draw(APPS)},
        taints=draw(st.sampled_from([(), (), (), (Taint(key="gpu"),)])),
        allocatable=resources({"cpu": draw(st.integers(2, 5)), "pods": draw(st.integers(2, 9))}),
    )


@st.composite
def pending(draw: st.DrawFn) -> Pod:
    """Draw the pending pod."""
    pod = draw(pods("pending", PENDING_CONSTRAINTS))
    extra = Container(name="more", requests=resources({"cpu": draw(st.integers(0, 2))}))
    return replace(
        pod,
        spec=replace(
            pod.spec,
            containers=(*pod.spec.containers, extra),
            priority=draw(st.sampled_from([0, 100, 1000, 1000])),
            may_preempt=draw(st.sampled_from([True] * 7 + [False])),
        ),
        nominated_node=draw(st.sampled_from(["", "", "n0", "gone"])),
    )


def run_attempt(pod: Pod, cluster: reference.AttemptInput) -> tuple[SchedulingAttempt, Ledger]:
    """Return the scheduling attempt and its ledger."""
    ledger = Ledger()
    for node in cluster.nodes:
        ledger.add_node(node)
    for bound in cluster.running:
        row = ledger.rows[bound.node_name]
        ledger.hold(bound_holding(bound, row, indexed_pod=to_indexed_pod(bound)))
    context = AttemptContext(
        overlay=Overlay(ledger),
        framework=Framework(cluster.config),
        nominations=NominatedPods(_nominees(cluster.nominated, ledger)),
        evictable=EvictablePods(
            residents=PodsByNode(
                (ledger.rows[bound.node_name], bound) for bound in cluster.running
            ),
            budgets=tuple(cluster.budgets),
        ),
    )
    return try_schedule(pod, build_pod_info(pod, with_identity=True), context), ledger


def _nominees(nominated: Sequence[Pod], ledger: Ledger) -> list[NominatedPod]:
    return [
        NominatedPod(
            pod,
            bound_holding(pod, ledger.rows[pod.nominated_node], indexed_pod=to_indexed_pod(pod)),
        )
        for pod in nominated
    ]


@settings(max_examples=examples(150))
@given(clusters(), pending())
def test_attempt_matches_the_reference(cluster: reference.AttemptInput, pod: Pod) -> None:
    expected = reference.statuses(pod, cluster)

    attempt, ledger = run_attempt(pod, cluster)

    actual: dict[str, reference.Status | None] = dict.fromkeys(expected)
    for rejection, rows in attempt.rejections():
        for row in rows.tolist():
            actual[attempt.names[row]] = (
                rejection.rule,
                rejection.is_unresolvable,
                rejection.reasons,
            )
    assert actual == expected
    ledger.check()
    if None not in expected.values():
        text, chosen = reference.preemption(pod, cluster)
        assert attempt.post_filter is not None
        assert attempt.post_filter.message == f"preemption: {text}"
        victims = attempt.post_filter.preempted and attempt.post_filter.preempted.victims
        assert (victims.pods if victims else None) == (tuple(chosen.victims) if chosen else None)
        event("victims" if chosen else "none")
