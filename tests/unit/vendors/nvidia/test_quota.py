"""NVIDIA namespace quotas: HAMi's cases and further ones."""

import pytest
from msgspec import structs

from springtide.model.device import Allocation, DeviceGrant
from springtide.model.pod import Pod
from springtide.model.quotas import QuotaTracker
from springtide.vendors.nvidia import FAMILY, Nvidia, NvidiaConfig
from springtide.vendors.nvidia.quota import PodQuotaTracker
from springtide.vendors.nvidia.request import GpuAllowance, NvidiaPodRequest
from tests.support.builders.nvidia import (
    ALLOCATED,
    card,
    cards,
    container,
    mig_card,
    pod,
    pod_request,
    registered_node,
    view,
)
from tests.support.harness.quotas import GPUCORES, GPUMEM, TEAM, QuotaCluster

LIMIT = GpuAllowance(memory_mib=2048)
Mib = tuple[str, int]


def grants(*pairs: Mib) -> tuple[DeviceGrant, ...]:
    return tuple(
        DeviceGrant(device_id=name, type="NVIDIA", memory_mib=mib, cores=0) for name, mib in pairs
    )


@pytest.mark.parametrize(
    ("init", "app", "allocated", "picked", "fits"),
    [
        pytest.param(0, 1, [], [("gpu-1", 100)], True, id="one card within"),
        pytest.param(0, 1, [], [("gpu-1", 3000)], False, id="one card above"),
        pytest.param(0, 2, [], [("gpu-1", 1024), ("gpu-2", 100)], True, id="two cards within"),
        pytest.param(0, 2, [], [("gpu-1", 1024), ("gpu-2", 2000)], False, id="two cards above"),
        pytest.param(
            0, 2, [[("gpu-0", 1024)]], [("gpu-1", 100)], True, id="second container within"
        ),
        pytest.param(
            0, 2, [[("gpu-0", 1024)]], [("gpu-1", 2000)], False, id="second container above"
        ),
        pytest.param(
            0,
            3,
            [[("gpu-0", 1024)]],
            [("gpu-1", 1024), ("gpu-1", 100)],
            False,
            id="two grants on one card add up",
        ),
        pytest.param(
            2, 1, [[("gpu-0", 1500)]], [("gpu-0", 1500)], True, id="init containers do not add up"
        ),
        pytest.param(
            2,
            1,
            [[("gpu-0", 1024)], [("gpu-0", 1024)]],
            [("gpu-0", 500)],
            True,
            id="app container after two init containers",
        ),
        pytest.param(1, 1, [[("gpu-0", 2100)]], [("gpu-1", 100)], False, id="init container above"),
    ],
)
def test_tracker_sums_container_grants_as_they_are_charged(
    init: int, app: int, allocated: list[list[Mib]], picked: list[Mib], *, fits: bool
) -> None:
    containers = [container(f"c{index}", gpu=1, mem=1) for index in range(init + app)]
    tracker = PodQuotaTracker(pod_request(pod(*containers[init:], init=containers[:init])), LIMIT)
    for pairs in allocated:
        tracker.record(grants(*pairs))

    assert tracker.allows(grants(*picked)) is fits


FOUR_CARD_NODE = registered_node(
    [
        card(f"GPU-{index}", index=index, memory_mib=mib)
        for index, mib in enumerate((2000, 8000, 4000, 6000))
    ],
    name="node1",
)


@pytest.mark.parametrize(
    ("limits", "cores", "memory", "expected"),
    [
        pytest.param(
            {"gpu": 2, "mem": 2000, "cores": 100}, 200, 4000, "node1", id="two cards at the quota"
        ),
        pytest.param(
            {"gpu": 2, "mem": 3000, "cores": 60},
            200,
            4000,
            "1/4 AllocatedCardsInsufficientRequest, 3/4 ResourceQuotaNotFit",
            id="second card above the quota",
        ),
        pytest.param({"gpu": 1}, 100, 2000, "node1", id="whole card at the quota"),
        pytest.param(
            {"gpu": 1}, 100, 1500, "4/4 ResourceQuotaNotFit", id="whole card above the quota"
        ),
    ],
)
def test_filter_respects_the_quota(
    limits: dict[str, int], cores: int, memory: int, expected: str
) -> None:
    cluster = QuotaCluster([FOUR_CARD_NODE], {TEAM: {GPUCORES: cores, GPUMEM: memory}})

    assert cluster.place(pod(container(**limits))) == expected


def test_a_whole_card_is_taken_where_the_quota_covers_it() -> None:
    cluster = QuotaCluster([FOUR_CARD_NODE], {TEAM: {GPUMEM: 2000}})

    cluster.place(pod(container(gpu=1)))

    assert cluster.used() == {GPUMEM: 2000, GPUCORES: 100}


@pytest.mark.parametrize(
    ("gpu_pod", "is_denied"),
    [
        pytest.param(pod(container(gpu=1, mem=100)), False, id="one small"),
        pytest.param(pod(container(gpu=1, mem=1024)), True, id="one large"),
        pytest.param(pod(container(gpu=2, mem=1024)), True, id="two large"),
        pytest.param(pod(container(gpu=2, mem=400)), False, id="two small"),
        pytest.param(
            pod(
                container(gpu=1, mem=500),
                init=[container("i", gpu=1, mem=800), container("j", gpu=1, mem=800)],
            ),
            False,
            id="inits run one by one",
        ),
        pytest.param(
            pod(container(gpu=1, mem=500), init=[container("i", gpu=1, mem=1500)]),
            True,
            id="large init",
        ),
        pytest.param(pod(container("a", gpu=1, mem=600), container("b", gpu=1, mem=600)), True),
        pytest.param(pod(container(gpu=1, pct=100)), False, id="percentages are not counted"),
        pytest.param(pod(container()), False, id="no card"),
    ],
)
def test_admission_checks_declared_requests_against_the_quota(
    gpu_pod: Pod, *, is_denied: bool
) -> None:
    cluster = QuotaCluster([FOUR_CARD_NODE], {TEAM: {GPUMEM: 2000}})
    assert cluster.place(pod(container(gpu=1, mem=1000), name="there")) == "node1"

    denial = cluster.denial(gpu_pod)

    assert (denial is not None) is is_denied
    if denial is not None:
        assert denial.text == "exceeding resource quota"
        assert denial.detail.endswith("requested, 1000 of 2000 used")


def test_an_init_container_that_has_ended_counts_no_longer() -> None:
    annotations = {ALLOCATED: "GPU-0,NVIDIA,20000,10:;GPU-0,NVIDIA,10000,5:;"}
    running = pod(container("app"), init=[container("init")], annotations=annotations)

    allocations = [
        FAMILY.decode(structs.replace(running, is_init_done=done)) for done in (False, True)
    ]

    assert [FAMILY.charges(item) for item in allocations if isinstance(item, Allocation)] == [
        ((GPUMEM, 20000), (GPUCORES, 10)),
        ((GPUMEM, 10000), (GPUCORES, 5)),
    ]


def test_memory_quota_is_in_the_unit_of_pod_requests() -> None:
    family = Nvidia(NvidiaConfig(memory_factor=2))

    request = pod_request(pod(container(gpu=1, mem=500)), family=family)

    assert family.quota_factors() == {GPUMEM: 2, GPUCORES: 1}
    assert family.max_charges(request, QuotaCluster([FOUR_CARD_NODE]).ledger.devices["NVIDIA"]) == (
        (GPUMEM, 1000),
        (GPUCORES, 0),
    )


def test_resources_without_a_name_have_no_quota() -> None:
    family = Nvidia(NvidiaConfig(memory_name="", cores_name="x.com/cores"))
    allocation = Allocation(family="NVIDIA", containers=(grants(("GPU-a", 5)),))

    assert family.quota_factors() == {"x.com/cores": 1}
    assert family.charges(allocation) == (("x.com/cores", 0),)


def test_mig_instance_is_charged_at_its_profile_size() -> None:
    cluster = QuotaCluster([registered_node([mig_card()])], {TEAM: {GPUMEM: 6000}})

    assert cluster.place(pod(container(gpu=1, mem=1000), name="one")) == "n1"
    assert cluster.used() == {GPUMEM: 5120, GPUCORES: 14}
    assert cluster.place(pod(container(gpu=1, mem=1000), name="two")) == "1/1 ResourceQuotaNotFit"


def test_request_is_capped_only_if_it_could_exceed_the_quota() -> None:
    cluster = QuotaCluster([FOUR_CARD_NODE], {TEAM: {GPUMEM: 8000, GPUCORES: 100}})

    whole, two = (cluster.classify(pod(container(gpu=count))) for count in (1, 2))

    assert cluster.tables.capped_requests(whole) == whole.device_requests
    (capped,) = cluster.tables.capped_requests(two)
    assert isinstance(capped, NvidiaPodRequest)
    assert capped.allowance == GpuAllowance(memory_mib=8000, cores=100)


def test_quota_below_the_charge_of_one_card_is_normalized_to_exhausted() -> None:
    request = pod_request(pod(container(gpu=1, mem=1000, cores=30)))

    capped = [FAMILY.with_quota(request, {GPUMEM: free, GPUCORES: 29}) for free in (0, 10, 999)]

    assert capped == [structs.replace(request, allowance=GpuAllowance(memory_mib=-1, cores=-1))] * 3


def test_init_containers_of_one_card_do_not_add_up() -> None:
    node = registered_node([card()])
    gpu_pod = pod(container(gpu=1, mem=1000), init=[container("i", gpu=1, mem=4000)])

    fitting = QuotaCluster([node], {TEAM: {GPUMEM: 4000}})
    tight = QuotaCluster([node], {TEAM: {GPUMEM: 3999}})

    assert fitting.place(gpu_pod) == "n1"
    assert fitting.used() == {GPUMEM: 4000}
    assert tight.place(gpu_pod) == "1/1 ResourceQuotaNotFit"


def test_overdrawn_quota_rejects_pods_that_do_not_request_the_resource() -> None:
    cluster = QuotaCluster([registered_node(cards("GPU-a", "GPU-b"))], {TEAM: {GPUCORES: 50}})
    cluster.ledger.quotas.add_on_unknown_node(TEAM, ((GPUCORES, 60),))

    assert cluster.place(pod(container(gpu=1, mem=1000))) == "2/2 ResourceQuotaNotFit"


def test_without_quotas_nothing_is_counted() -> None:
    cluster = QuotaCluster([FOUR_CARD_NODE])

    assert cluster.place(pod(container(gpu=2, mem=1000))) == "node1"
    assert cluster.ledger.quotas.counts() == {}
    assert FAMILY.place(pod_request(pod(container(gpu=1))), view(card())) == FAMILY.place(
        structs.replace(pod_request(pod(container(gpu=1))), allowance=GpuAllowance()), view(card())
    )


def test_zero_limit_allows_pods_that_do_not_request_the_resource() -> None:
    quotas = QuotaTracker({TEAM: {GPUCORES: 0}})
    cluster = QuotaCluster([registered_node([card()])], quotas.limits)

    assert cluster.place(pod(container(gpu=1, mem=1, cores=1))) == "1/1 ResourceQuotaNotFit"
    assert cluster.place(pod(container(gpu=1, mem=1), name="free")) == "n1"
