"""Ascend quotas: per chip type, enforced only at admission."""

import pytest
from msgspec.structs import replace

from springtide.engine.placement.admission import quota_denial
from springtide.model.device import Allocation, DeviceGrant
from springtide.model.device_columns import DeviceColumns
from springtide.model.quotas import QuotaTracker
from springtide.vendors.ascend import FAMILY, Ascend
from springtide.vendors.ascend.config import DEFAULT_CONFIG, AscendConfig
from tests.support.builders.ascend import container, pod, pod_request

CHIP_TYPE = "Ascend910B3"
MEMORY, CORES = f"huawei.com/{CHIP_TYPE}-memory", f"huawei.com/{CHIP_TYPE}-core"


def family(*, factor: int) -> Ascend:
    chips = [replace(chip, memory_factor=factor) for chip in DEFAULT_CONFIG.chips]
    return Ascend(AscendConfig(chips=tuple(chips)))


def grant(device_id: str, mib: int, *, chip_type: str = CHIP_TYPE, cores: int = 0) -> DeviceGrant:
    return DeviceGrant(device_id=device_id, type=chip_type, memory_mib=mib, cores=cores)


@pytest.mark.parametrize(
    ("memory", "is_denied"),
    [
        pytest.param(4096, False, id="within the quota"),
        pytest.param(8193, True, id="above the quota"),
    ],
)
def test_quota_limit_is_in_the_unit_of_pod_requests(memory: int, *, is_denied: bool) -> None:
    npus = family(factor=4)
    quotas = QuotaTracker({"team-a": {MEMORY: 8192 * npus.quota_factors()[MEMORY]}})

    denial = quota_denial(pod(container(count=1, memory=memory)), {npus.name: npus}, quotas=quotas)

    assert (denial is not None) is is_denied


def test_each_chip_type_is_charged_to_its_own_resources() -> None:
    allocation = Allocation(
        family="Ascend",
        containers=(
            (grant("a", 4096), grant("p", 3072, chip_type="Ascend310P")),
            (grant("a", 1000, cores=10),),
            (grant("b", 2000),),
        ),
        init_count=1,
    )

    assert dict(FAMILY.charges(allocation)) == {
        MEMORY: 6096,
        CORES: 10,
        "huawei.com/Ascend310P-memory": 3072,
        "huawei.com/Ascend310P-core": 0,
    }


def test_several_chips_and_containers_add_up_and_init_containers_do_not() -> None:
    npu_pod = pod(
        container("a", count=2, memory=100),
        container("b", count=1, memory=50),
        init=[container("i", count=1, memory=240), container("j", count=1, memory=200)],
    )

    assert FAMILY.declared_charges(npu_pod) == ((MEMORY, 250), (CORES, 0))


def test_placement_ignores_quotas() -> None:
    request = pod_request(pod(container(count=1)))

    assert FAMILY.max_charges(request, DeviceColumns("Ascend", 1)) == ()
    assert FAMILY.with_quota(request, {MEMORY: 0}) is request
