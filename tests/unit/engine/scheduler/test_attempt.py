"""Scheduling attempts: feasible nodes and failure messages."""

import pytest
from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.base.taints import Taint
from springtide.engine.scheduler.framework.fit_error import truncate_event
from springtide.engine.scheduler.framework.framework import FrameworkConfig
from springtide.engine.scheduler.post_filter import PostFilterCode
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod
from springtide.model.storage import StorageObjects
from springtide.model.volumes import ClaimVolume
from tests.support.builders.records import node, spread
from tests.support.harness.scheduling_attempt import attempt_context, pod, run_attempt
from tools.replay.attempt import AttemptContext, AttemptOutcome
from tools.replay.diagnosis import diagnose

TAINTED = "node(s) had untolerated taint(s)"
NO_HELP = "Preemption is not helpful for scheduling"


def named(name: str, *, cpu: int = 8) -> Node:
    return node(name, cpu=cpu, labels={HOSTNAME_LABEL: name})


def fitting(memory: str, *names: str) -> Pod:
    plain = pod(memory=memory)
    field = NodeSelectorRequirement(key="metadata.name", operator="In", values=names)
    term = NodeSelectorTerm(expressions=(), fields=(field,))
    return replace(plain, spec=replace(plain.spec, required_node_terms=(term,)))


def claiming() -> Pod:
    plain = pod()
    return replace(plain, spec=replace(plain.spec, volumes=(ClaimVolume("c"),)))


TABLE: list[tuple[str, Pod, AttemptContext, str, str]] = [
    (
        "two reasons on one node",
        pod(cpu=4, memory="8Gi"),
        attempt_context(
            [
                node("n0", cpu=2),
                node("n1", cpu=2, memory="4Gi"),
                node("n2", is_unschedulable=True),
            ]
        ),
        "",
        (
            "0/3 nodes are available: 1 Insufficient memory, 1 node(s) were unschedulable, "
            f"2 Insufficient cpu. preemption: 0/3 nodes are available: 3 {NO_HELP}."
        ),
    ),
    (
        "ten sorts before two",
        pod(cpu=4),
        attempt_context(
            [
                *(node(f"n{index}", cpu=2) for index in range(10)),
                *(node(f"t{index}", taints=[Taint(key="gpu")]) for index in range(2)),
            ]
        ),
        "",
        (
            f"0/12 nodes are available: 10 Insufficient cpu, 2 {TAINTED}. "
            f"preemption: 0/12 nodes are available: 12 {NO_HELP}."
        ),
    ),
    (
        "named node lacks memory",
        fitting("128Gi", "n0"),
        attempt_context(
            [node(f"n{index}") for index in range(5)],
            config=FrameworkConfig(post_filters=("DynamicResources",)),
        ),
        "no new claims to deallocate",
        (
            "0/5 nodes are available: 1 Insufficient memory, "
            "4 node(s) didn't satisfy plugin(s) [NodeAffinity]. no new claims to deallocate"
        ),
    ),
    (
        "missing claim",
        claiming(),
        attempt_context([node("n0"), node("n1")], storage=StorageObjects()),
        "",
        '0/2 nodes are available: persistentvolumeclaim "c" not found. not found',
    ),
    (
        "missing claim without DynamicResources",
        claiming(),
        attempt_context(
            [node("n0"), node("n1")],
            storage=StorageObjects(),
            config=FrameworkConfig(post_filters=("DefaultPreemption",)),
        ),
        "",
        (
            '0/2 nodes are available: persistentvolumeclaim "c" not found. '
            f"preemption: 0/2 nodes are available: 2 {NO_HELP}."
        ),
    ),
    (
        "both say why not",
        pod(cpu=4),
        attempt_context([node("n0", cpu=2)]),
        "still not schedulable",
        (
            "0/1 nodes are available: 1 Insufficient cpu. still not schedulable, "
            f"preemption: 0/1 nodes are available: 1 {NO_HELP}."
        ),
    ),
    ("no node", pod(), attempt_context([]), "", "no nodes available to schedule pods"),
]


@pytest.mark.parametrize(
    ("pending", "context", "deallocation", "text"),
    [pytest.param(*rest, id=name) for name, *rest in TABLE],
)
def test_unschedulable_message_matches_kube_scheduler(
    pending: Pod, context: AttemptContext, deallocation: str, text: str
) -> None:
    attempt = run_attempt(pending, context, deallocation=deallocation)

    assert attempt.outcome is AttemptOutcome.UNSCHEDULABLE
    assert attempt.text == text


def test_schedulable_pod_has_no_message() -> None:
    attempt = run_attempt(pod(), attempt_context([node("n0", cpu=0), node("n1")]))

    assert attempt.outcome is AttemptOutcome.SCHEDULABLE
    assert attempt.feasible.tolist() == [1]
    assert (attempt.text, attempt.post_filter, attempt.unschedulable_plugins) == ("", None, ())


def test_pre_filter_error_ends_the_attempt() -> None:
    malformed = spread("zone", app="not a label value!")

    attempt = run_attempt(pod(neighbours=malformed), attempt_context([node("n0")]))

    assert attempt.outcome is AttemptOutcome.ERROR
    assert attempt.text.startswith('running PreFilter plugin "PodTopologySpread": ')
    assert attempt.post_filter is None


def test_restricting_and_rejecting_plugins_are_named() -> None:
    attempt = run_attempt(fitting("128Gi", "n0"), attempt_context([node("n0"), node("n1")]))

    assert attempt.unschedulable_plugins == ("NodeAffinity", "NodeResourcesFit")


def test_attempt_leaves_the_ledger_unchanged() -> None:
    running = [pod(f"r{index}", on="n0", cpu=2) for index in range(4)]
    context = attempt_context([named("n0")], running, nominated=[pod("first", nominated="n0")])

    attempt = run_attempt(pod(cpu=6, priority=5), context)

    assert attempt.post_filter is not None
    assert attempt.post_filter.code is PostFilterCode.SUCCESS
    context.overlay.ledger.check()
    assert context.overlay.ledger.holdings.keys() == {pod.uid for pod in running}


# Forms


def test_event_text_is_truncated_to_1024_bytes() -> None:
    fits, long, wide = "x" * 1024, "x" * 1025, "é" * 513

    assert truncate_event(fits) == fits
    assert truncate_event(long) == "x" * 1020 + " ..."
    assert truncate_event(wide) == "é" * 510 + " ..."


def test_diagnosis_has_a_structured_histogram() -> None:
    nodes = [*(node(f"n{index}", cpu=2, memory="1Gi") for index in range(4)), node("big", cpu=2)]

    diagnosis = diagnose(run_attempt(pod(cpu=4, memory="2Gi"), attempt_context(nodes)))

    assert (diagnosis.pod, diagnosis.total, diagnosis.prefilter) == ("team/pending", 5, None)
    assert [(entry.reason, entry.count, entry.sample_nodes) for entry in diagnosis.histogram] == [
        ("Insufficient memory", 4, ("n0", "n1", "n2")),
        ("Insufficient cpu", 5, ("n0", "n1", "n2")),
    ]
    assert {entry.code for entry in diagnosis.histogram} == {"UnschedulableAndUnresolvable"}
    assert diagnosis.postfilter == f"preemption: 0/5 nodes are available: 5 {NO_HELP}."
    assert diagnosis.text.endswith(diagnosis.postfilter)


def test_diagnosis_reports_a_pre_filter_rejection() -> None:
    diagnosis = diagnose(
        run_attempt(claiming(), attempt_context([node("n0")], storage=StorageObjects()))
    )

    assert diagnosis.prefilter is not None
    assert diagnosis.prefilter.plugin == "VolumeRestrictions"
    assert diagnosis.prefilter.reasons == ('persistentvolumeclaim "c" not found',)
    assert diagnosis.histogram == ()
