"""The choice of chips, vNPUs and soft shares within a node."""

import pytest

from springtide.model.npu import ASCEND_910, ChipGrant, NpuNode, SoftQuota, chip_mask
from springtide.policies.gang import chips
from springtide.policies.gang.soft_share import SoftShare
from springtide.policies.gang.vnpu import DynamicVnpu


def node(free, **fields):
    return NpuNode(name="n", resource=ASCEND_910, chips=chip_mask(free), **fields)


def grant_of(fit):
    return ChipGrant() if isinstance(fit, str) else fit.grant


@pytest.mark.parametrize(
    ("free", "score"), [([0], 263), ([0, 1, 2], 253), ([4, 5], 246), ([4, 5, 6, 7], 236)]
)
def test_one_chip_prefers_the_ring_where_it_breaks_no_pair(free, score):
    assert chips.WholeChips(chips.RINGS_OF_4).fit(node(free), (), 1).score == score


@pytest.mark.parametrize(
    ("layout", "free", "count", "expected"),
    [
        (chips.RINGS_OF_4, [0, 1, 4, 5], 4, ()),
        (chips.RINGS_OF_4, [0, 4, 5], 1, (0,)),
        (chips.RINGS_OF_4, range(16), 8, ()),
        (chips.RINGS_OF_8, range(2, 10), 8, ()),
        (chips.RINGS_OF_8, range(3, 13), 10, tuple(range(3, 13))),
        (chips.LINKED_RINGS_OF_8, range(3, 13), 10, ()),
        (chips.dies(16), [0, 2, 3], 2, (2, 3)),
        (chips.dies(16), [0, 2, 3], 1, (0,)),
        (chips.dies(16), [0, 2, 3, 4], 4, ()),
        (chips.meshes(8), [0, 1, 4, 5, 6], 2, (0, 1)),
        (chips.meshes(8), [0, 1, 2, 4, 5, 6, 7], 4, (4, 5, 6, 7)),
        (chips.WHOLE_NODE, range(8), 4, ()),
    ],
)
def test_chips_are_connected(layout, free, count, expected):
    assert grant_of(chips.WholeChips(layout).fit(node(free), (), count)).chips == expected


@pytest.mark.parametrize(
    ("templates", "labels", "cores", "expected"),
    [
        ([], {}, 4, "vir04_3c"),
        ([], {"level": "high"}, 4, "vir04"),
        (["vir04"], {"level": "high"}, 4, "vir04_3c"),
        (["vir04_4c_dvpp"], {}, 2, ""),
        (["vir04_4c_dvpp"], {"dvpp": "no"}, 4, "vir04_3c_ndvpp"),
        (["vir01"], {"dvpp": "yes"}, 4, ""),
        (["vir01"] * 3, {}, 4, ""),
        (["vir01"] * 4, {}, 2, ""),
        (["vir01"] * 4, {}, 1, "vir01"),
        (["unknown"], {}, 1, ""),
    ],
)
def test_vnpus_respect_cpus_the_video_unit_and_groups(templates, labels, cores, expected):
    grants = [
        ChipGrant((0,), name, is_created=True, vgroup=str(i)) for i, name in enumerate(templates)
    ]

    fit = DynamicVnpu(**labels).fit(node([0], model="310P", cores_per_chip=8), grants, cores)

    assert grant_of(fit).template == expected


def test_node_creates_one_vnpu_template_at_a_time():
    npu, grants = node([0, 1], model="310P", cores_per_chip=8), [ChipGrant((0,), "vir01")]

    assert DynamicVnpu().fit(npu, grants, 1).grant == grants[0]
    assert "still being created" in DynamicVnpu().fit(npu, grants, 2)


@pytest.mark.parametrize(
    ("cores_pct", "memory_mib", "policy", "chip"),
    [
        (40, 400, "elastic", 2),
        (41, 400, "elastic", 1),
        (40, 401, "elastic", 1),
        (1, 1, "fixed-share", 1),
    ],
)
def test_soft_shares_fill_a_chip_with_the_same_policy(cores_pct, memory_mib, policy, chip):
    used = SoftQuota(cores_pct=60, memory_mib=600, policy="elastic")
    grants = [ChipGrant((0,)), ChipGrant((2,), quota=used)]
    rule = SoftShare(SoftQuota(cores_pct=cores_pct, memory_mib=memory_mib, policy=policy))

    assert rule.fit(node(range(3), shared_memory_mib=1000), grants, cores_pct).grant.chips == (
        chip,
    )
