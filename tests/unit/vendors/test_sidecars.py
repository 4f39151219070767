"""Native sidecars count in placement, usage and quotas as they do for CPU in Kubernetes."""

import pytest
from msgspec.structs import replace

from springtide.model.device import Allocation, Inventory, empty_view
from springtide.vendors.ascend import Ascend
from springtide.vendors.nvidia import Nvidia
from tests.support.builders.nvidia import card, container, pod

NVIDIA = (Nvidia(), "NVIDIA A10", "nvidia.com/gpu", "nvidia.com/gpumem")
ASCEND = (Ascend(), "Ascend310P", "huawei.com/Ascend310P", "huawei.com/Ascend310P-memory")


@pytest.mark.parametrize("vendor", [NVIDIA, ASCEND], ids=["nvidia", "ascend"])
@pytest.mark.parametrize(
    ("init", "peak", "running"),
    [
        ([("sidecar", 3000)], 5000, 5000),
        ([("sidecar", 3000), ("sidecar", 1000)], 6000, 6000),
        ([("sidecar", 3000), ("init", 8000)], 11000, 5000),
        ([("init", 8000), ("sidecar", 3000)], 8000, 5000),
        ([("sidecar", 0), ("init", 8000)], 8000, 2000),
    ],
)
def test_a_pod_needs_and_is_charged_its_peak(vendor, init, peak, running):
    family, model, count, memory = vendor

    def requesting(role, mib):
        limits = {count: 1, memory: mib} if mib else {}
        return replace(container(role, **limits), is_sidecar=role == "sidecar")

    def node(mib):
        return empty_view(Inventory(family.name, (card(memory_mib=mib, model=model),)))

    device_pod = pod(requesting("app", 2000), init=[requesting(*spec) for spec in init])
    request = family.parse_pod_request(device_pod)

    placed = family.place(request, node(peak))

    assert family.place(request, node(peak - 1)).text == "1/1 CardInsufficientMemory"
    assert family.shares(placed, node(peak).inventory)[0].memory_mib == peak
    assert dict(family.declared_charges(device_pod))[memory] == peak
    for phase, mib in (("Pending", peak), ("Running", running)):
        allocation = family.decode(
            replace(device_pod, annotations=family.encode(placed), phase=phase)
        )
        assert dict(family.charges(allocation))[memory] == mib
    if vendor is NVIDIA:
        assert isinstance(
            family.place(family.with_quota(request, {memory: peak}), node(peak)), Allocation
        )
        over_quota = family.place(family.with_quota(request, {memory: peak - 1}), node(peak))
        assert over_quota.text == "1/1 ResourceQuotaNotFit"
