"""Node template construction."""

from collections.abc import Mapping, Sequence

import pytest
from msgspec.structs import replace

from springtide.base.selectors import Selector, parse_selector
from springtide.base.taints import Taint
from springtide.engine.templates.builder import (
    NodeTemplate,
    TemplateInputs,
    TemplateSource,
    build_template,
    group_nodes,
)
from springtide.model.device import Device, Inventory
from springtide.model.device_profile import DeviceProfile, Homogeneity
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.workload import DaemonSet
from springtide.vendors.nvidia import Nvidia
from tests.support.builders.records import card, cards, group, node, pod

NVIDIA = Nvidia()
EVERYTHING = parse_selector("")


def profile(
    name: str = "profile",
    *,
    devices: tuple[Device, ...] = cards(2),
    last_verified: tuple[Device, ...] = (),
    selector: Selector = EVERYTHING,
    homogeneity: Homogeneity = Homogeneity.STRICT,
) -> DeviceProfile:
    return DeviceProfile(
        name=name,
        selector=selector,
        devices=(("NVIDIA", devices),),
        last_verified=(("NVIDIA", last_verified),) if last_verified else (),
        homogeneity=homogeneity,
    )


def built(
    node_group: NodeGroup,
    nodes: Sequence[Node] = (),
    *,
    pods_on: Mapping[str, Sequence[Pod]] | None = None,
    daemons: Sequence[DaemonSet] = (),
    profiles: Sequence[DeviceProfile] = (),
) -> NodeTemplate:
    described = (node_group.template,) if node_group.template is not None else ()
    registered = {
        source.name: {"NVIDIA": node_inventory}
        for source in (*nodes, *described)
        if (node_inventory := NVIDIA.inventory(source)) is not None
    }
    result = build_template(
        node_group,
        nodes,
        TemplateInputs(
            registered=registered,
            pods_on=pods_on or {},
            daemon_sets=daemons,
            profiles=profiles,
            families=("NVIDIA",),
        ),
    )
    assert isinstance(result, NodeTemplate)
    return result


def inventory(template: NodeTemplate) -> Inventory:
    return dict(template.inventories)["NVIDIA"]


def rejection(template: NodeTemplate) -> Rejection:
    assert template.inventories == ()
    return dict(template.rejections)["NVIDIA"]


# The node


def test_members_are_found_by_provider_id_or_by_labels() -> None:
    by_id = group("g")
    by_label = NodeGroup(name="g", max_size=1, selector=parse_selector("pool=g"))
    nodes = [
        node("a", provider_id="g-1"),
        node("b", provider_id="gg-1"),
        node("c", labels={"pool": "g"}),
    ]

    assert [member.name for member in group_nodes(by_id, nodes)] == ["a"]
    assert [member.name for member in group_nodes(by_label, nodes)] == ["c"]


def test_healthy_live_node_is_copied() -> None:
    nodes = [
        node("unready", is_ready=False),
        node("cordoned", is_unschedulable=True),
        node("leaving", taints=[Taint(key="ToBeDeletedByClusterAutoscaler")]),
        node("lonely", taints=[Taint(key="node.kubernetes.io/network-unavailable")]),
        replace(node("filled"), conditions={"Ready": "True", "DiskPressure": "True"}),
        node("good", cpu=4),
    ]

    template = built(group(template=node("described")), nodes)

    assert template.source is TemplateSource.LIVE
    assert template.origin == "good"
    assert template.node.name == "template-node-for-group"
    assert template.node.allocatable == nodes[-1].allocatable


def test_described_node_is_preferred_to_a_cordoned_live_node() -> None:
    nodes = [node("cordoned", cpu=4, is_unschedulable=True)]

    template = built(group(template=node("described", cpu=8)), nodes)

    assert template.source is TemplateSource.INPUT
    assert template.origin == ""
    assert template.node.allocatable == node(cpu=8).allocatable


def test_any_live_node_is_better_than_none() -> None:
    template = built(group(), [node("unready", cpu=4, is_ready=False)])

    assert template.source is TemplateSource.LIVE
    assert template.node.allocatable == node(cpu=4).allocatable
    assert template.node.is_ready


def test_a_group_without_nodes_and_description_has_no_template() -> None:
    result = build_template(
        group(),
        (),
        TemplateInputs(registered={}, pods_on={}, daemon_sets=(), profiles=(), families=()),
    )

    assert isinstance(result, Rejection)
    assert result.text == "no template: the group has no node and the input describes none"


# Pods


def test_daemon_and_mirror_pods_of_the_live_node_are_copied() -> None:
    mirror = pod("static", annotations={"kubernetes.io/config.mirror": "x"})
    terminating = replace(pod("leaving", daemon_of="agent"), is_terminating=True)
    pods = [pod("web"), pod("agent-x", daemon_of="agent"), mirror, terminating]

    template = built(group(), [node("live")], pods_on={"live": pods})

    assert [daemon.name for daemon in template.pods] == ["agent-x", "static"]


def test_a_described_node_runs_the_daemons_that_would_start_there() -> None:
    daemons = [
        DaemonSet(namespace="default", name="agent", uid="a", spec=pod().spec),
        DaemonSet(namespace="default", name="picky", uid="p", spec=pod(selector={"x": "y"}).spec),
    ]

    template = built(group(template=node("described")), daemons=daemons)

    assert [daemon.name for daemon in template.pods] == ["agent-on-template-node-for-group"]


def test_critical_daemon_set_is_added_to_a_copied_node_that_lacks_its_pod() -> None:
    daemons = [
        DaemonSet(namespace="default", name="agent", uid="a", spec=pod().spec),
        DaemonSet(namespace="default", name="driver", uid="d", spec=pod().spec, is_critical=True),
    ]
    pods = [pod("agent-x", daemon_of="agent")]

    template = built(group(), [node("live")], pods_on={"live": pods}, daemons=daemons)

    assert [daemon.name for daemon in template.pods] == [
        "agent-x",
        "driver-on-template-node-for-group",
    ]


def test_a_described_node_has_labels_under_their_older_names_too() -> None:
    labels = {"topology.kubernetes.io/zone": "a", "beta.kubernetes.io/instance-type": "big"}

    template = built(group(template=node("described", labels=labels)))

    assert template.node.labels["failure-domain.beta.kubernetes.io/zone"] == "a"
    assert template.node.labels["node.kubernetes.io/instance-type"] == "big"


# Devices: a registration first, then the named profile, then the one that matches


def test_what_ready_nodes_register_comes_first() -> None:
    nodes = [node("live", cards=cards(1)), node("unready", cards=cards(3), is_ready=False)]

    template = built(group(), nodes, profiles=[profile()])

    assert [device.id for device in inventory(template).devices] == ["template-group-0"]


def test_a_registration_on_the_described_node_comes_first() -> None:
    described = node("described", cards=cards(3))

    template = built(group(template=described), profiles=[profile()])

    assert [device.id for device in inventory(template).devices] == [
        f"template-group-{index}" for index in range(3)
    ]


def test_an_unready_node_that_is_copied_brings_its_devices() -> None:
    template = built(group(), [node("unready", cards=cards(3), is_ready=False)])

    assert len(inventory(template).devices) == 3


def test_the_profile_that_the_node_names_comes_before_those_that_match() -> None:
    described = node("described", annotations={"springtide.io/device-profile": "named"})
    named = profile("named", devices=cards(4), selector=parse_selector("never=true"))

    template = built(group(template=described, profile="other"), profiles=[profile(), named])

    assert inventory(template).devices == cards(4)


def test_the_group_may_name_its_profile() -> None:
    named = profile("named", devices=cards(4), selector=parse_selector("never=true"))

    template = built(group(template=node("described"), profile="named"), profiles=[named])

    assert inventory(template).devices == cards(4)


def test_missing_named_profile_is_reported() -> None:
    template = built(group(template=node("described"), profile="named"), profiles=[profile()])

    assert (
        rejection(template).text
        == "device profile missing: named is referenced but is not in the input"
    )


def test_degraded_profile_gives_no_devices_to_a_group_without_nodes() -> None:
    degraded = replace(profile("bad"), degraded="Node n1: NVIDIA devices: count is 1, expected 2.")

    template = built(group(template=node("described")), profiles=[degraded])

    assert rejection(template).text == (
        "device profile degraded: bad: Node n1: NVIDIA devices: count is 1, expected 2."
    )


def test_the_one_profile_that_matches_describes_the_devices() -> None:
    other = profile("other", devices=cards(8), selector=parse_selector("kind=other"))
    fitting = profile("fitting", selector=parse_selector("kind=gpu"))
    described = node("described", labels={"kind": "gpu"})

    template = built(group(template=described), profiles=[other, fitting])

    assert inventory(template).devices == cards(2)


def test_profiles_that_match_and_differ_are_ambiguous() -> None:
    profiles = [profile("a", devices=cards(1)), profile("b", devices=cards(2))]

    template = built(group(template=node("described")), profiles=profiles)

    assert (
        rejection(template).text == "device profile ambiguous: a, b all select this node and differ"
    )


def test_equal_matching_profiles_are_not_ambiguous() -> None:
    profiles = [profile("a", devices=cards(1)), profile("b", devices=cards(1))]

    template = built(group(template=node("described")), profiles=profiles)

    assert inventory(template).devices == cards(1)


def test_last_verified_devices_are_used_for_a_group_scaled_to_zero() -> None:
    verified = profile(devices=cards(2), last_verified=cards(8))

    template = built(group(template=node("described")), profiles=[verified])

    assert inventory(template).devices == cards(8)


@pytest.mark.parametrize(
    ("nodes", "profiles", "detail"),
    [
        ([], [], "no node of the group is up, and no device profile matches it"),
        ([node("live")], [], "its node live has not registered devices of NVIDIA"),
        (
            [],
            [DeviceProfile(name="other", selector=EVERYTHING, devices=())],
            "device profile other describes no NVIDIA device",
        ),
    ],
)
def test_devices_are_rejected_without_registration_or_profile(
    nodes: Sequence[Node], profiles: Sequence[DeviceProfile], detail: str
) -> None:
    template = built(group(template=node("described")), nodes, profiles=profiles)

    assert rejection(template).text == "node unregistered"
    assert rejection(template).detail == detail


def test_malformed_registration_is_reported_only_without_another_source() -> None:
    broken = node("live", annotations={"hami.io/node-nvidia-register": "{"})

    alone = built(group(), [broken])
    with_profile = built(group(), [broken], profiles=[profile()])
    with_valid_node = built(group(), [broken, node("other", cards=cards(1))])

    assert rejection(alone).text.startswith("device registration malformed")
    assert inventory(with_profile).devices == cards(2)
    assert len(inventory(with_valid_node).devices) == 1


@pytest.mark.parametrize(
    ("node_group", "profiles"),
    [
        (group(homogeneity="Minimum"), [profile(homogeneity=Homogeneity.STRICT)]),
        (group(), [profile(homogeneity=Homogeneity.MINIMUM)]),
    ],
)
def test_homogeneity_comes_from_the_group_or_else_its_profile(
    node_group: NodeGroup, profiles: Sequence[DeviceProfile]
) -> None:
    nodes = [node("a", cards=[card(memory=10)]), node("b", cards=[card(memory=5)])]

    template = built(node_group, nodes, profiles=profiles)

    assert inventory(template).devices[0].memory_mib == 5


def test_heterogeneous_nodes_have_no_device_template_by_default() -> None:
    nodes = [node("a", cards=[card(memory=10)]), node("b", cards=[card(memory=5)])]

    template = built(group(), nodes)

    assert rejection(template).text == (
        "device profile heterogeneous: memory_mib of device 0 is 10 on a, 5 on b"
    )
