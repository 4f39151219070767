"""The why report: pod selection, states and explanations."""

import pytest
from msgspec.structs import replace

from springtide.apps.why.report import PodWhy, State, WhyReport
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.apps.why.selection.pod_selection import UnknownPodError
from springtide.base.taints import Taint
from springtide.engine.explain.changes import ChangeKind
from springtide.model.gang import GangApi
from springtide.model.node import Node
from springtide.model.pod import GangLink, Pod
from springtide.state.reporting.sections import GangPlaces
from springtide.wire.documents import DecodedInput
from tests.support.builders.records import card, cards, group, node, pod, replicas
from tests.support.fakes.clock import FixedClock
from tests.support.harness.explain import running_pod


def why_report(
    *pods: Pod,
    nodes: tuple[Node, ...] = (node("n1", cpu=1),),
    manifests: tuple[Pod, ...] = (),
    names: PodSelection | None = None,
    all_nodes: bool = False,
) -> WhyReport:
    """Return the report about a small cluster."""
    decoded = DecodedInput(nodes=nodes, pods=pods, manifests=manifests)
    request = WhyRequest(names=names or PodSelection(), tells_all_nodes=all_nodes)
    return run(decoded, request, clock=FixedClock())


def only(report: WhyReport) -> PodWhy:
    """Return the only entry of a report."""
    (entry,) = report.pods
    return entry


# Pod selection


@pytest.mark.parametrize("name", ["default/b", "pod/default/b", "pods/default/b", "b", "pod/b"])
def test_a_pod_is_named_in_several_ways(name: str) -> None:
    report = why_report(pod("a"), pod("b"), names=PodSelection(pods=(name,)))

    assert only(report).pods == ("default/b",)


def test_a_namespace_counts_for_names_without_one() -> None:
    namesake = replace(pod("b"), namespace="team", uid="u")

    report = why_report(
        pod("b"), namesake, names=PodSelection(pods=("b", "pod/b"), namespace="team")
    )

    assert only(report).pods == ("team/b",)


def test_a_namespace_that_is_called_like_a_kind_can_be_named() -> None:
    namesake = replace(pod("b"), namespace="pod", uid="u")

    report = why_report(pod("b"), namesake, names=PodSelection(pods=("pod/b",)))

    assert only(report).pods == ("pod/b",)


@pytest.mark.parametrize(
    ("name", "sentence"),
    [
        (
            "default/trian-0",
            "There is no pod default/trian-0 in the input. Did you mean default/train-0?",
        ),
        (
            "other/train-0",
            "There is no pod other/train-0 in the input. Did you mean default/train-0?",
        ),
        (
            "x/y",
            "There is no pod x/y in the input. Use NAMESPACE/NAME; the input has default/train-0.",
        ),
    ],
)
def test_unknown_pod_name_is_rejected_with_a_suggestion(name: str, sentence: str) -> None:
    with pytest.raises(UnknownPodError) as error:
        why_report(pod("train-0"), names=PodSelection(pods=(name,)))

    assert str(error.value) == sentence


def test_error_mentions_an_input_without_pods() -> None:
    with pytest.raises(UnknownPodError, match="the input has no pods"):
        why_report(names=PodSelection(pods=("a/b",)))


def test_labels_select_pods() -> None:
    labelled = pod("a", labels={"app": "x"})

    report = why_report(labelled, pod("b"), names=PodSelection(selector="app in (x, y)"))

    assert only(report).pods == ("default/a",)


def test_rejects_unmatched_and_malformed_selectors() -> None:
    with pytest.raises(
        UnknownPodError, match="No pod in namespace team has labels that match 'app=x'"
    ):
        why_report(pod("a"), names=PodSelection(selector="app=x", namespace="team"))
    with pytest.raises(UnknownPodError, match="-l app in: "):
        why_report(pod("a"), names=PodSelection(selector="app in"))


def test_without_names_manifest_pods_are_selected() -> None:
    report = why_report(pod("waits"), manifests=(pod("made"),))

    assert only(report).pods == ("default/made",)


def test_without_names_and_manifests_all_pending_pods_are_selected() -> None:
    report = why_report(pod("waits"), pod("runs", on="n1"))

    assert only(report).pods == ("default/waits",)


def test_equal_explanations_are_merged() -> None:
    report = why_report(*replicas(3, pod("p", cpu=2)))

    assert only(report).pods == ("default/p-0", "default/p-1", "default/p-2")


# What a pod is doing


def test_running_pod_is_reported_with_its_devices() -> None:
    bound = running_pod("r", "n1", card="GPU-0", gpumem=2048, gpucores=30)
    nodes = (node("n1", cards=cards(1)),)

    report = why_report(bound, nodes=nodes, names=PodSelection(pods=("r",)))

    assert only(report).state is State.RUNNING
    assert only(report).answer == "It is on node n1, with 2 GiB and 30 cores of GPU-0."
    assert report.fits


def test_pod_on_a_node_missing_from_the_input_is_still_reported() -> None:
    report = why_report(pod("r", on="gone"), names=PodSelection(pods=("r",)))

    assert only(report).answer == "It is on node gone."


def test_finished_pod_is_reported_as_finished() -> None:
    ended = replace(pod("e", on="n1"), phase="Succeeded")

    report = why_report(ended, names=PodSelection(pods=("e",)))

    assert only(report).state is State.FINISHED
    assert only(report).answer == "It has finished on node n1 (Succeeded) and uses no resources."
    assert report.fits


def test_gated_pod_does_not_fit_but_is_evaluated_against_the_nodes() -> None:
    plain = pod("g")
    gated = replace(plain, spec=replace(plain.spec, scheduling_gates=("wait",)))

    report = why_report(gated)

    assert only(report).state is State.GATED
    assert only(report).chain == (
        "It is blocked by scheduling gates: wait. Without them it would fit on 1 of 1 node: n1. "
        "Smallest change: remove the scheduling gates wait; then it fits on n1."
    )
    assert not report.fits


def test_nominated_pod_may_use_the_capacity_reserved_for_it() -> None:
    nominated = replace(pod("n", cpu=1), nominated_node="n1")

    report = why_report(nominated, pod("other", cpu=1))

    assert {entry.pods: entry.fits for entry in report.pods} == {
        ("default/other",): False,
        ("default/n",): True,
    }
    assert report.pods[1].state is State.NOMINATED
    assert report.pods[1].answer.startswith("It is nominated to node n1.")


def test_a_pod_that_is_being_deleted_needs_no_node() -> None:
    report = why_report(replace(pod("d"), is_terminating=True))

    assert only(report).state is State.DELETED
    assert only(report).answer == "It is being deleted."


def test_reports_a_manifest_that_admission_would_deny() -> None:
    denied = pod("d", gpu=1, others={"nvidia.com/gpumem-percentage": 300})

    report = why_report(manifests=(denied,))

    assert only(report).state is State.DENIED
    assert only(report).answer.startswith("It would be denied at admission: invalid nvidia.com")
    assert not report.fits


def test_daemon_set_pod_is_evaluated_against_the_nodes() -> None:
    report = why_report(pod("d", cpu=2, daemon_of="ds"))

    assert only(report).state is State.WAITING
    assert (
        only(report).answer
        == "It fits no node: a pod needs 2 CPUs, and the largest eligible node has 1."
    )


# The chain


def test_chain_joins_summary_reasons_and_smallest_change() -> None:
    nodes = (
        node("n1", cpu=1),
        node("n2", cpu=1),
        node("n3", cpu=8, taints=[Taint(key="team")]),
    )

    report = why_report(pod("p", cpu=2), nodes=nodes)

    assert only(report).chain == (
        "It fits no node: it does not tolerate the taint team:NoSchedule of n3. "
        "On 2 nodes: cpu: largest free is 1 of 1, 2 requested. On node "
        "n3: not tolerated: team:NoSchedule. Smallest change: tolerate the taint team:NoSchedule; "
        "then it fits on n3."
    )


def test_chain_counts_omitted_reasons() -> None:
    taints = [Taint(key="a")]
    nodes = (
        node("n1", cpu=1),
        node("n2", memory="1Mi"),
        node("n3", taints=taints),
        node("n4", is_unschedulable=True),
    )

    report = why_report(pod("p", cpu=2, memory="1Gi"), nodes=nodes)

    assert "There is 1 other reason." in only(report).chain


def test_chain_reports_that_no_single_change_helps() -> None:
    nodes = (node(cpu=1, memory="1Mi", taints=[Taint(key="a")]),)

    report = why_report(pod("p", cpu=2, memory="1Gi"), nodes=nodes)

    assert only(report).chain.endswith("No single change was found that lets it fit.")
    assert only(report).changes == ()


def test_pod_that_fits_lists_its_nodes() -> None:
    nodes = tuple(node(f"n{index}") for index in range(5))

    report = why_report(pod("p"), nodes=nodes)

    assert only(report).answer == "It fits on 5 of 5 nodes: n0, n1, n2 and 2 more."
    assert report.fits


def test_last_scheduler_message_is_preserved() -> None:
    report = why_report(replace(pod("p"), scheduled_message="0/1 nodes are available."))

    assert only(report).last_message == "0/1 nodes are available."


def test_without_nodes_there_is_no_verdict() -> None:
    report = why_report(pod("p"), nodes=())

    assert only(report).answer == "It fits nowhere: there is no node."
    assert only(report).verdicts == ()


# Every node


def test_all_nodes_reports_each_node_with_its_own_numbers_and_devices() -> None:
    nodes = (node("n1", cards=cards(1)), node("n2", cards=[card("x", memory=1024)]))

    report = why_report(pod("p", gpu=1, gpumem=99_999), nodes=nodes, all_nodes=True)

    verdicts = only(report).verdicts
    assert [(verdict.nodes, verdict.sentence.partition(": ")[2]) for verdict in verdicts] == [
        (("n1",), "largest free is 24 GiB, 99999 MiB requested"),
        (("n2",), "largest free is 1 GiB, 99999 MiB requested"),
    ]
    assert [verdict.devices[0].devices[0].memory_free for verdict in verdicts] == [24_576, 1024]
    assert [verdict.devices[0].devices[0].reason for verdict in verdicts] == [
        "CardInsufficientMemory"
    ] * 2


def test_all_nodes_also_reports_fitting_nodes() -> None:
    report = why_report(pod("p"), all_nodes=True)

    assert [(verdict.nodes, verdict.fits) for verdict in only(report).verdicts] == [(("n1",), True)]


# Groups


def test_helpful_groups_become_changes_and_the_others_get_a_reason() -> None:
    groups = (
        group("big", template=node("b", cpu=64)),
        group("small", template=node("s", cpu=1)),
    )
    decoded = DecodedInput(nodes=(node("n1", cpu=1),), pods=(pod("p", cpu=32),), groups=groups)

    result = only(run(decoded, WhyRequest(), clock=FixedClock()))

    assert [(change.kind, change.subject) for change in result.changes] == [
        (ChangeKind.ADD_NODE, "big"),
        (ChangeKind.ASK_LESS, "cpu"),
    ]
    assert [(entry.group, entry.reason) for entry in result.groups] == [
        ("small", "Insufficient cpu")
    ]


# Gangs


def gang_of(count: int, *, minimum: int) -> tuple[Pod, ...]:
    """Return pods of 400m cpu each that start together."""
    link = GangLink(api=GangApi.ANNOTATION, name="train", minimum=str(minimum))
    return tuple(
        replace(pod(f"train-{index}", cpu="400m"), gang_links=(link,)) for index in range(count)
    )


def test_a_pod_that_fits_is_not_started_while_its_gang_is_short() -> None:
    report = why_report(*gang_of(4, minimum=3))

    result = only(report)
    assert (report.fits, result.fits) == (False, False)
    assert result.verdicts[0].fits
    assert result.gang == GangPlaces(name="default/train", minimum=3, running=2, short_by=1)
    assert result.answer.endswith(
        "Its gang default/train is short by 1: 2 of at least 3 pods fit the existing nodes, and "
        "none starts until the minimum fits."
    )


def test_pod_fits_when_its_gang_reaches_the_minimum() -> None:
    report = why_report(*gang_of(3, minimum=2))

    assert report.fits
    assert only(report).answer.endswith(
        "In its gang default/train, 2 of at least 2 pods fit the existing nodes."
    )


def test_gangs_are_evaluated_independently() -> None:
    others = tuple(
        replace(member, uid=f"{member.uid}-b", namespace="b") for member in gang_of(2, minimum=2)
    )

    report = why_report(*gang_of(2, minimum=2), *others)

    assert report.fits
    assert {entry.gang.name for entry in report.pods if entry.gang} == {"default/train", "b/train"}


# Other pending pods


def test_notes_other_pending_pods_when_the_selected_pod_fits() -> None:
    names = PodSelection(pods=("default/a",))

    alone = why_report(pod("a"), names=names)
    with_other = why_report(pod("a"), pod("b"), names=names)

    assert not any("pending" in note for note in alone.input.notes)
    assert any("1 other pod is also pending" in note for note in with_other.input.notes)
