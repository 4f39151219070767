"""Headroom reports: requests, pools, occupancy and limits."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from springtide.apps.headroom import HeadroomReport, HeadroomRequest, run
from springtide.apps.headroom.pools import UnknownLabelError
from springtide.apps.headroom.report import AskReport
from springtide.apps.headroom.synthetic_pods import InvalidAskError
from springtide.base.selectors import compile_selector, label_selector
from springtide.base.taints import Taint
from springtide.model.gang import GangApi
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.pod import GangLink, Owner, Pod, PodClaim
from springtide.state.reporting.sections import GangPlaces
from springtide.wire.documents import DecodedInput
from tests.support.builders.records import card, cards, node, pod
from tests.support.fakes.clock import FixedClock

A100 = "NVIDIA-A100"
A10 = "NVIDIA-A10"


def report(
    *nodes: Node,
    pods: Sequence[Pod] = (),
    groups: Sequence[NodeGroup] = (),
    manifests: Sequence[Pod] = (),
    request: HeadroomRequest | None = None,
) -> HeadroomReport:
    """Return the report for these objects."""
    decoded = DecodedInput(nodes=nodes, pods=tuple(pods), groups=tuple(groups))
    return run(decoded, request or HeadroomRequest(), clock=FixedClock(), manifests=manifests)


def only(result: HeadroomReport) -> AskReport:
    (entry,) = result.asks
    return entry


def report_for(*nodes: Node, spec: str) -> AskReport:
    """Return the report for one request."""
    return only(report(*nodes, request=HeadroomRequest(asks=(spec,))))


def replica(name: str, deployment: str, template: Pod) -> Pod:
    """Return a pod of a ReplicaSet that its Deployment named with a hash."""
    owner = Owner(kind="ReplicaSet", name=f"{deployment}-5d4f", uid=deployment)
    labels = {"pod-template-hash": "5d4f"}
    return replace(template, name=name, uid=name, owner=owner, labels=labels)


def group_of(name: str, **labels: str) -> NodeGroup:
    """Return a group of the nodes with these labels."""
    return NodeGroup(name=name, max_size=9, selector=compile_selector(label_selector(labels)))


# Requests from pods


def test_equal_requests_of_different_workloads_are_merged() -> None:
    first = replica("web-1", "web", pod(cpu=1, on="node"))
    second = replica("web-2", "web", pod(cpu=1, priority=7))
    other = replica("api-1", "api", pod(cpu=1))

    result = report(node(), pods=[first, second, other], request=HeadroomRequest(about=("pods",)))

    entry = only(result)
    assert (entry.name, entry.workloads) == ("default/web", ("default/web", "default/api"))
    assert (entry.running, entry.waiting, entry.more) == (1, 2, 7)


def test_replicas_are_told_apart_by_what_their_scheduler_found_missing() -> None:
    first = replica("web-1", "web", pod(gpu=1, gpumem=1000))
    first = replace(first, spec=replace(first.spec, scheduler_name="default-scheduler"))
    message = "0/1 nodes are available: 1 Insufficient nvidia.com/gpumem."
    second = replace(first, name="web-2", uid="web-2", scheduled_message=message)

    result = report(
        node(cards=cards(1)), pods=[first, second], request=HeadroomRequest(about=("pods",))
    )

    assert [entry.more > 0 for entry in result.asks] == [True, False]


def test_most_frequent_requests_come_first_and_the_rest_is_counted() -> None:
    few = [pod("few", cpu=2)]
    many = [pod(f"many-{number}", cpu=1) for number in range(3)]

    result = report(
        node(), pods=[*few, *many], request=HeadroomRequest(about=("pods",), asks_max=1)
    )

    assert [entry.text for entry in result.asks] == ["cpu=1"]
    assert result.asks_left_out == 1


def test_daemon_set_and_finished_pods_yield_no_requests() -> None:
    finished = replace(pod("done", cpu=1), phase="Succeeded")

    result = report(node(), pods=[pod("agent", daemon_of="agent"), finished])

    assert not [entry for entry in result.asks if entry.source == "Pods"]


def test_headroom_for_a_running_pod_includes_other_nodes() -> None:
    nodes = [node("a", cpu=2), node("b", cpu=3)]

    result = report(*nodes, pods=[pod(cpu=1, on="a")], request=HeadroomRequest(about=("pods",)))

    assert only(result).more == 1 + 3


def test_pods_that_name_a_missing_claim_are_counted_but_not_evaluated() -> None:
    claims = replace(pod("claims", cpu=1).spec, device_claims=(PodClaim(name="a", claim="b"),))
    claiming = replace(pod("claims"), spec=claims)

    result = report(node(), pods=[claiming], request=HeadroomRequest(about=("pods",)))
    from_manifest = report(node(), manifests=[claiming])

    assert result.asks == ()
    assert any(note.startswith("1 pod claims devices without") for note in result.input.notes)
    assert any(problem.is_blocking for problem in from_manifest.problems)


# The ladder


def test_the_ladder_has_parts_and_whole_devices_of_every_type() -> None:
    small = node("small", cards=(card(model=A10, memory=24000),))
    large = node("large", cards=[card(f"GPU-{n}", model=A100, memory=80000) for n in range(4)])

    result = report(small, large, request=HeadroomRequest(about=("ladder",)))

    more = {(entry.device, entry.portion): entry.more for entry in result.asks}
    assert more == {
        ("A10", "1/8"): 8,
        ("A10", "1/4"): 4,
        ("A10", "1/2"): 2,
        ("A10", "1"): 1,
        ("A100", "1/8"): 32,
        ("A100", "1/4"): 16,
        ("A100", "1/2"): 8,
        ("A100", "1"): 4,
        ("A100", "2"): 2,
        ("A100", "4"): 1,
    }


def test_ladder_tolerates_device_taints() -> None:
    tainted = node(cards=cards(2), taints=[Taint(key="nvidia.com/gpu", value="present")])

    result = report(tainted, request=HeadroomRequest(about=("ladder",)))

    assert [entry.more for entry in result.asks if entry.portion == "1"] == [2]


def test_ladder_does_not_tolerate_node_condition_taints() -> None:
    unreachable = node(cards=cards(2), taints=[Taint(key="node.kubernetes.io/unreachable")])

    result = report(unreachable, request=HeadroomRequest(about=("ladder",)))

    assert {entry.more for entry in result.asks} == {0}


def test_without_devices_the_ladder_is_cpu_and_memory() -> None:
    result = report(node(cpu=8, memory="64Gi"), request=HeadroomRequest(about=("ladder",)))

    assert result.asks[0].text == "cpu=1 memory=4Gi"
    assert [entry.more for entry in result.asks] == [8, 4, 2, 1, 0]


# Explicit requests


@pytest.mark.parametrize(
    ("spec", "more"),
    [
        ("cpu=2", 4),
        ("gpu=1,gpumem=8000", 6),
        ("nvidia.com/gpu=1, nvidia.com/gpumem=8000", 6),
        ("gpu=1", 2),
        ("gpu=1,gpumem=8000,cpu=4", 2),
        ("gpu=1,type=a10", 2),
    ],
)
def test_request_accepts_short_and_full_resource_names(spec: str, more: int) -> None:
    gpu_node = node(cpu=8, cards=cards(2))

    assert report_for(gpu_node, spec=spec).more == more


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ("gpumm=1", "unknown resource gpumm. Did you mean gpumem?"),
        ("cpu", "expected NAME=AMOUNT, such as cpu=4; got 'cpu'."),
        ("cpu=many", '"many" is not a quantity; use a value such as 500m or 16Gi.'),
        ("cpu=-1", "cpu=-1 must not be negative"),
        ("", "requests no resources"),
        ("type=a10", "requests no resources"),
        ("gpu=1,type=h100", "no device type contains 'h100'; available types: NVIDIA-A10."),
    ],
)
def test_invalid_request_is_rejected_with_the_remedy(spec: str, message: str) -> None:
    with pytest.raises(InvalidAskError) as error:
        report_for(node(cards=cards(1)), spec=spec)

    assert message in str(error.value)


def test_reports_a_request_that_admission_denies() -> None:
    entry = report_for(node(cards=cards(1)), spec="gpu=1,gpumem=16Gi")

    assert entry.more == 0
    assert entry.denied.endswith("the unit is MiB; use 16384")


def test_explicit_requests_replace_the_default_ones() -> None:
    result = report(node(), pods=[pod(cpu=1)], request=HeadroomRequest(asks=("cpu=1",)))

    assert [entry.source for entry in result.asks] == ["Given"]
    assert result.summary.startswith("8 more with cpu=1 fit on one node.")


def test_manifest_is_evaluated_with_its_own_constraints() -> None:
    manifest = pod("new", cpu=1, selector={"zone": "b"})
    nodes = [node("a", cpu=4), node("b", cpu=3, labels={"zone": "b"})]

    entry = only(report(*nodes, manifests=[manifest, replace(manifest, name="x", uid="x")]))

    assert (entry.name, entry.more, entry.node) == ("default/new", 3, "b")


# Pools


def test_node_groups_are_the_pools() -> None:
    nodes = [node("a", labels={"pool": "x"}), node("b")]

    result = report(*nodes, groups=[group_of("x", pool="x")])

    assert result.pools_by == "group"
    assert [(pool.name, pool.nodes) for pool in result.pools] == [("x", 1), ("(no group)", 1)]


@pytest.mark.parametrize(
    ("by", "names"),
    [
        ("", ["m5", "(no label)"]),
        ("zone", ["a", "b"]),
        ("devices", ["NVIDIA-A10", "(no devices)"]),
    ],
)
def test_pools_are_grouped_by_label_or_by_devices(by: str, names: list[str]) -> None:
    first = node(
        "a", cards=cards(1), labels={"zone": "a", "node.kubernetes.io/instance-type": "m5"}
    )

    result = report(first, node("b", labels={"zone": "b"}), request=HeadroomRequest(by=by))

    assert [pool.name for pool in result.pools] == names


def test_unknown_label_is_rejected_with_a_suggestion() -> None:
    with pytest.raises(UnknownLabelError, match=r"Did you mean zone\?"):
        report(node(labels={"zone": "a"}), request=HeadroomRequest(by="zon"))


def test_reports_headroom_and_its_limits_per_pool() -> None:
    small, large = node("a", cpu=1, labels={"zone": "a"}), node("b", cpu=9, labels={"zone": "b"})

    entry = only(report(small, large, request=HeadroomRequest(asks=("cpu=2",), by="zone")))

    first, second = entry.pools
    assert (first.more, second.more, second.on_one_node, second.nodes) == (0, 4, 4, 1)
    assert [(limit.reason, limit.is_lasting) for limit in first.limits] == [
        ("Insufficient cpu", True)
    ]
    assert [(limit.nodes, limit.is_lasting) for limit in entry.limits] == [(1, False), (1, True)]


def test_limits_of_devices_count_devices() -> None:
    entry = report_for(node(cards=cards(4)), spec="gpu=1,gpumem=20000")

    assert [(limit.reason, limit.nodes, limit.devices) for limit in entry.limits] == [
        ("CardInsufficientMemory", 1, 4)
    ]


# Occupancy


def test_devices_are_summed_and_counted_by_free_memory() -> None:
    unhealthy = card("GPU-3", memory=1000, is_healthy=False)
    devices = [card(f"GPU-{n}", memory=1000) for n in range(3)]
    whole = {"hami.io/vgpu-devices-allocated": "GPU-0,NVIDIA,1000,10:;", "hami.io/vgpu-node": "n"}
    part = {"hami.io/vgpu-devices-allocated": "GPU-1,NVIDIA,300,10:;", "hami.io/vgpu-node": "n"}
    running = [
        pod("whole", gpu=1, on="n", annotations=whole),
        pod("part", gpu=1, on="n", annotations=part),
    ]

    result = report(node("n", cards=[*devices, unhealthy]), pods=running)

    (usage,) = result.pools[0].devices
    assert (usage.devices, usage.unused, usage.unhealthy) == (4, 1, 1)
    assert (usage.memory_used_mib, usage.memory_mib, usage.cores_used) == (1300, 4000, 20)
    assert usage.free_memory == (1, 0, 0, 1, 0, 1)


def test_summary_reports_an_input_without_nodes() -> None:
    result = report(request=HeadroomRequest(asks=("cpu=1",)))

    assert result.summary == "There is no node in the input, so nothing fits."
    assert only(result).more == 0


# Gangs


def test_pending_gangs_are_placed_pod_by_pod_without_reducing_headroom() -> None:
    link = GangLink(api=GangApi.ANNOTATION, name="train", minimum="3")
    gang = [replace(pod(f"p{index}", cpu="400m"), gang_links=(link,)) for index in range(3)]

    short = report(node(cpu=1), pods=gang, request=HeadroomRequest(about=("pods",)))
    wide = report(node(cpu=2), pods=gang, request=HeadroomRequest(about=("pods",)))

    assert short.gangs == (GangPlaces(name="default/train", minimum=3, running=2, short_by=1),)
    assert wide.gangs == (GangPlaces(name="default/train", minimum=3, running=3, short_by=0),)
    assert only(short).more == 2
