"""Replay of cluster inputs: pod selection, recorded placements and reports."""

import pytest
from msgspec.structs import replace

from springtide.apps.replay import ReplayReport, ReplayRequest
from springtide.apps.replay.report import ChangesReport, ReasonPods
from springtide.model.gang import GangApi
from springtide.model.node import Node
from springtide.model.pod import MIRROR_ANNOTATION, GangLink, Pod, PodClaim
from springtide.state.inputs import InvalidInputError
from tests.support.builders.records import card, cards, node, pod, replicas
from tests.support.harness.replay import (
    ALLOCATED,
    BOTH,
    created_at,
    outcomes,
    run_of,
    run_replay,
    running_on,
)

RECORDED = ReplayRequest()
ONE = pod("one", gpu=1, gpumem=8000)


def pair() -> tuple[Node, Node]:
    """Return two nodes of two cards."""
    first, second = (tuple(card(f"GPU-{name}{index}") for index in range(2)) for name in ("a", "b"))
    return node("a", cards=first), node("b", cards=second)


def spread_out() -> tuple[Pod, ...]:
    """Return two small pods followed by one that requests two whole cards."""
    whole = pod("whole", gpu=2, gpumem=24576, gpucores=100)
    small = replicas(2, ONE)
    return (
        *(created_at(second, replica) for second, replica in enumerate(small)),
        created_at(9, whole),
    )


def notes(report: ReplayReport) -> str:
    """Return the input warnings."""
    return " ".join(report.input.notes)


# What differs


def test_packing_leaves_room_that_spreading_does_not() -> None:
    report = run_replay(*pair(), pods=spread_out())

    packed, spread = run_of(report, "binpack/spread"), run_of(report, "spread/spread")
    assert (packed.placed, packed.refused, packed.nodes_in_use) == (3, 0, 2)
    assert (spread.placed, spread.refused) == (2, 1)
    assert spread.reasons == (ReasonPods(reason="CardInsufficientMemory", pods=1),)
    assert report.changes == ChangesReport(refused=1, node=1)
    assert not report.is_same


def test_each_differing_pod_is_reported_with_both_decisions() -> None:
    report = run_replay(*pair(), pods=spread_out())

    moved, rejected = report.differences
    assert (moved.pod, moved.order, moved.change) == ("default/one-1", 2, "Node")
    assert outcomes(moved) == ("a", "b")
    assert moved.created == "2026-11-30T06:00:01Z"
    assert (rejected.pod, rejected.change) == ("default/whole", "Refused")
    assert outcomes(rejected) == ("b", "CardInsufficientMemory")
    first = rejected.decisions[1].refusals[0]
    assert (first.reason, first.nodes, first.devices) == ("CardInsufficientMemory", 2, 2)


def test_devices_are_reported_by_their_position_on_the_node() -> None:
    request = ReplayRequest(policy="binpack/binpack", against="binpack/spread")

    report = run_replay(*pair(), pods=replicas(2, ONE), request=request)

    (difference,) = report.differences
    assert difference.change == "Devices"
    assert [decision.devices[0].positions for decision in difference.decisions] == [(1,), (0,)]


def test_nodes_are_named_that_one_policy_leaves_empty() -> None:
    report = run_replay(*pair(), pods=replicas(2, ONE))

    assert run_of(report, "binpack/spread").emptied == ("b",)
    assert run_of(report, "spread/spread").emptied == ()


def test_fragmentation_policy_can_be_replayed() -> None:
    policy = "fragmentation/fragmentation"
    request = ReplayRequest(policy=policy, against="spread/spread")

    report = run_replay(*pair(), pods=spread_out(), request=request)

    assert [run.placed for run in report.runs] == [3, 2]
    assert run_of(report, policy).families[0].fragmentation == 0.3333


def test_a_policy_does_not_differ_from_itself() -> None:
    request = ReplayRequest(policy="spread/spread", against="spread/spread")

    report = run_replay(*pair(), pods=spread_out(), request=request)

    assert report.is_same
    assert report.differences == ()
    assert [run.policy for run in report.runs] == ["spread/spread", "spread/spread"]
    assert report.summary == "3 pods replayed: spread/spread and spread/spread do not differ."


def test_a_pod_that_names_its_policy_is_placed_by_it_and_counted() -> None:
    annotations = {"hami.io/node-scheduler-policy": "spread"}
    pods = replicas(2, pod("one", gpu=1, gpumem=8000, annotations=annotations))

    report = run_replay(*pair(), pods=pods)

    assert report.is_same
    assert run_of(report, "binpack/spread").nodes_in_use == 2
    assert "2 pods name policies in annotations, which override the replayed policies." in notes(
        report
    )


def test_pods_that_no_node_could_take_have_a_reason_too() -> None:
    elsewhere = pod("elsewhere", selector={"zone": "nowhere"})

    report = run_replay(*pair(), pods=[elsewhere])
    without = run_replay(pods=[ONE])

    (reason,) = run_of(report, "spread/spread").reasons
    assert reason.reason == "node(s) didn't match Pod's node affinity/selector"
    assert run_of(without, "spread/spread").reasons == (
        ReasonPods(reason="there is no node", pods=1),
    )


def test_summary_reports_an_input_without_pods() -> None:
    report = run_replay(node())

    assert report.is_same
    assert report.summary == "There is no pod to replay."


# Order


def test_pods_arrive_in_creation_order_and_undated_ones_last() -> None:
    early, late = created_at(1, pod("z", cpu=1)), created_at(2, pod("a", cpu=1))
    pods = [running_on("node", arrival) for arrival in (pod("0", cpu=1), late, early)]

    report = run_replay(node(cpu=2), pods=pods, request=RECORDED)

    assert [(difference.pod, difference.order) for difference in report.differences] == [
        ("default/0", 3)
    ]


def test_the_order_of_the_input_does_not_matter() -> None:
    nodes, pods = pair(), spread_out()

    assert run_replay(*nodes, pods=pods) == run_replay(*nodes[::-1], pods=pods[::-1])


# What is recorded


def test_recorded_placement_is_reported_alongside_two_policies() -> None:
    small = [running_on("b", replica, gpu="GPU-b1", memory=8000) for replica in replicas(2, ONE)]

    report = run_replay(*pair(), pods=small)

    assert [run.policy for run in report.runs] == ["binpack/spread", "spread/spread", "recorded"]
    record = run_of(report, "recorded")
    assert (record.placed, record.nodes_in_use) == (2, 1)
    assert record.families[0].memory_used_mib == 16000
    assert record.emptied == ()


def test_compares_with_the_recorded_placement_by_default() -> None:
    bound = running_on("b", ONE, gpu="GPU-b1", memory=8000)

    report = run_replay(*pair(), pods=[bound], request=RECORDED)

    (difference,) = report.differences
    assert outcomes(difference) == ("a", "b")
    assert [device.positions for device in difference.decisions[1].devices] == [(1,)]
    assert run_of(report, "recorded").emptied == ("a",)
    assert report.summary.endswith(
        "In the recorded placement, as many pods are placed and as many nodes are in use."
    )


def test_pending_pods_count_as_rejected_in_the_recorded_placement() -> None:
    pods = [running_on("a", ONE, gpu="GPU-a1", memory=8000), pod("waits", gpu=1, gpumem=8000)]

    report = run_replay(*pair(), pods=pods, request=RECORDED)

    (pending,) = report.differences
    assert outcomes(pending) == ("a", "waits for a node")
    assert pending.change == "Refused"


def test_without_devices_in_the_record_only_nodes_are_compared() -> None:
    report = run_replay(node("a", cards=cards(2)), pods=[running_on("a", ONE)], request=RECORDED)

    assert report.is_same


@pytest.mark.parametrize(
    "request_",
    [RECORDED, ReplayRequest(policy="recorded", against="spread/spread")],
    ids=["against", "policy"],
)
def test_rejects_comparison_with_a_missing_recorded_placement(request_: ReplayRequest) -> None:
    with pytest.raises(InvalidInputError, match="no recorded placement to compare with"):
        run_replay(*pair(), pods=[ONE], request=request_)


def test_the_record_is_not_compared_with_itself() -> None:
    request = ReplayRequest(policy="recorded", against="recorded")

    with pytest.raises(InvalidInputError, match="cannot both be 'recorded'"):
        run_replay(*pair(), pods=[running_on("a", ONE)], request=request)


def test_the_record_can_come_first() -> None:
    request = ReplayRequest(policy="recorded", against="binpack/spread")

    report = run_replay(*pair(), pods=[running_on("b", ONE)], request=request)

    assert [run.policy for run in report.runs] == ["recorded", "binpack/spread"]
    assert outcomes(report.differences[0]) == ("b", "a")


def test_an_allocation_that_cannot_be_read_is_a_problem_of_the_record_alone() -> None:
    broken = running_on("a", ONE, gpu="GPU-a0", memory=8000)
    annotations = {**broken.annotations, ALLOCATED: "GPU-a0,NVIDIA,much,0:;"}

    report = run_replay(*pair(), pods=[replace(broken, annotations=annotations), *replicas(1, ONE)])

    assert [problem.object for problem in report.problems] == ["Pod/default/one"]
    assert run_of(report, "binpack/spread").placed == 2


# Excluded pods


def test_daemon_set_and_static_pods_stay_and_keep_their_resources() -> None:
    agent = running_on("a", pod("agent", cpu=7, daemon_of="agent"))
    static = replace(pod("static", cpu=7, on="b"), annotations={MIRROR_ANNOTATION: "x"})

    report = run_replay(*pair(), pods=[agent, static, pod("web", cpu=2)])

    assert report.pods == 1
    assert run_of(report, "binpack/spread").reasons == (
        ReasonPods(reason="Insufficient cpu", pods=1),
    )
    assert "2 pods are DaemonSet or static pods and stay on their nodes." in notes(report)


def test_finished_pods_are_left_out() -> None:
    finished = replace(pod("over", cpu=8, on="a"), phase="Succeeded")

    report = run_replay(node("a"), pods=[finished, pod("web", cpu=8)])

    assert (report.pods, run_of(report, "binpack/spread").placed) == (1, 1)
    assert "1 pod is finished and is skipped." in notes(report)


def test_pods_that_run_and_claim_devices_stay() -> None:
    spec = replace(ONE.spec, device_claims=(PodClaim(name="gpu", claim="gpu"),))

    report = run_replay(*pair(), pods=[replace(ONE, spec=spec, node_name="a")])

    assert report.pods == 0
    assert "1 pod claims devices (resourceClaims) and stays on its node." in notes(report)


def test_blocked_pods_are_skipped_with_the_reason() -> None:
    spec = replace(ONE.spec, scheduling_gates=("quota",))
    terminating = replace(pod("doomed", cpu=1), is_terminating=True)

    report = run_replay(*pair(), pods=[replace(ONE, spec=spec), terminating])

    assert {entry.pod: entry.reason for entry in report.apart} == {
        "default/one": "is blocked by scheduling gates: quota",
        "default/doomed": "is being deleted",
    }
    assert report.pods == 0


def test_terminating_bound_pod_is_replayed() -> None:
    report = run_replay(*pair(), pods=[replace(running_on("b", ONE), is_terminating=True)])

    assert run_of(report, "binpack/spread").placed == 1


def test_pods_on_nodes_missing_from_the_input_are_not_replayed() -> None:
    report = run_replay(*pair(), pods=[running_on("gone", ONE)])

    assert report.pods == 0
    assert "1 pod runs on a node that is not in the input." in notes(report)
    assert "stays" not in notes(report)


def test_devices_only_does_not_replay_pods_without_devices() -> None:
    pods = [running_on("a", pod("web", cpu=8)), pod("idle", cpu=1), ONE, pod("cpu-job", cpu=1)]
    request = replace(BOTH, is_devices_only=True)

    report = run_replay(*pair(), pods=pods, manifests=[pod("batch", cpu=1)], request=request)

    assert report.pods == 1
    assert "1 pod requests no devices and stays on its node." in notes(report)
    assert "3 pods request no devices and are skipped." in notes(report)
    assert "--devices-only" not in notes(report)


def test_notes_that_pods_without_devices_are_not_scored() -> None:
    report = run_replay(*pair(), pods=[pod("web", cpu=1)])

    assert "1 pod requests no devices: binpack and spread score only devices" in notes(report)


def test_manifest_is_replayed_as_admission_would_store_it() -> None:
    report = run_replay(*pair(), manifests=[pod("new", gpumem=8000)])

    assert report.pods == 1
    assert run_of(report, "binpack/spread").families[0].in_use == 1


def test_gang_members_are_placed_individually_with_a_note() -> None:
    link = GangLink(api=GangApi.ANNOTATION, name="g", minimum="2")
    pods = [replace(replica, gang_links=(link,)) for replica in replicas(2, pod("w", cpu=5))]

    report = run_replay(node(), pods=pods)

    assert run_of(report, "binpack/spread").placed == 1
    assert "2 pods in gangs are placed individually, without gang scheduling." in notes(report)
