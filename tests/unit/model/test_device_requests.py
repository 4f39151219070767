"""Which resources stand for accelerators."""

import pytest

from springtide.engine.autoscaler.nominations import largest_first
from springtide.engine.autoscaler.stored_hashes import workload_key
from springtide.engine.placement.account import by_falling_size
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.templates.consensus import typical_first
from springtide.model.device_requests import Certainty, device_rank, pod_requests_devices
from tests.support.builders.dra_manifests import claiming_pod
from tests.support.builders.gpu_clusters import GPU, plain_node, stored
from tests.support.builders.scale_down import decoded

RESOURCES = {
    Certainty.YES: "nvidia.com/gpu nvidia.com/gpumem nvidia.com/mig-1g.5gb hygon.com/dcunum "
    "volcano.sh/vgpu-number deviceclass.resource.kubernetes.io/gpu.nvidia.com",
    Certainty.MAYBE: "example.com/card huawei.com/Ascend910B-memory example.com/default",
    Certainty.NO: "cpu hugepages-2Mi kubernetes.io/batch-cpu smarter-devices/fuse rdma/gpu0 "
    "vpc.amazonaws.com/efa vpc.amazonaws.com/pod-eni nvidia.com/mlnxnics nvidia.com/priority",
}


def pod(resources):
    return decoded(stored("p", resources)).pods[0]


@pytest.mark.parametrize("expected", RESOURCES)
def test_resource_counts_by_its_name_unless_its_amount_is_zero(expected):
    for name in RESOURCES[expected].split():
        assert pod_requests_devices(pod({name: 1})) is expected, name
        assert pod_requests_devices(pod({name: 0})) is Certainty.NO


def test_accelerators_rank_first():
    names = [GPU, "example.com/card", "example.com/rdma", "cpu"]

    assert sorted(names[2:] + names[:2], key=device_rank) == names


def test_pod_with_an_accelerator_is_larger_than_one_with_network_devices():
    small, large = pod({"rdma/hca": 8}), pod({GPU: 1})

    assert by_falling_size([small, large], None) == [large, small]
    assert largest_first([small, large], PodClassifier({})) == [large, small]


def test_user_of_a_claim_changes_no_stored_hash():
    item = claiming_pod("p", "gpu")
    before = decoded(item).pods[0].spec
    item["spec"]["containers"][0]["resources"]["claims"] = [{"name": "gpu"}]
    after = decoded(item).pods[0].spec

    assert after.device_claims[0].containers == ("main",)
    assert workload_key("ml", None, after) == workload_key("ml", None, before)


def test_overcommitted_cpu_does_not_make_a_node_untypical():
    items = [
        plain_node(name, {"kubernetes.io/batch-cpu": cpu})
        for name, cpu in (("a", 1), ("b", 2), ("c", 2))
    ]
    nodes = list(decoded({"kind": "List", "items": items}).nodes)

    assert typical_first(nodes, None) == nodes
