"""Exact placement on one node, check by check."""

import pytest
from msgspec import structs

from springtide.model.device import Allocation, Device, DeviceUsage, DeviceView
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import FAMILY, Nvidia
from springtide.vendors.nvidia.cards import CardTrial
from springtide.vendors.nvidia.fit import fit_cards
from springtide.vendors.nvidia.request import GpuRequest, NvidiaPodRequest
from tests.support.builders.nvidia import (
    DEVICE_POLICY,
    NvidiaCluster,
    card,
    cards,
    container,
    mig_card,
    place,
    pod,
    pod_request,
    registered_node,
    used,
    view,
)

USE_IDS, AVOID_IDS = "nvidia.com/use-gpuuuid", "nvidia.com/nouse-gpuuuid"
NUMA_BIND, USE_TYPES = "nvidia.com/numa-bind", "nvidia.com/use-gputype"


def dev(
    device_id: str = "dev-0",
    *,
    slots: tuple[int, int] = (0, 100),
    memory: tuple[int, int] = (0, 1280),
    cores: tuple[int, int] = (0, 100),
    numa: int = 0,
    is_healthy: bool = True,
) -> tuple[Device, DeviceUsage]:
    registered = card(
        device_id, slots=slots[1], memory_mib=memory[1], cores=cores[1], numa=numa,
        model="NVIDIA", mode="", is_healthy=is_healthy,
    )  # fmt: skip
    return registered, DeviceUsage(slots=slots[0], memory_mib=memory[0], cores=cores[0])


def fitted(
    node: DeviceView,
    request: GpuRequest,
    annotations: dict[str, str] | None = None,
) -> tuple[list[str], list[tuple[int, int]]] | str:
    """Fit one request directly, without counting candidates first."""
    parsed = structs.replace(
        pod_request(pod(container(gpu=1, mem=1), annotations=annotations)), requests=(request,)
    )
    trial = CardTrial(node, parsed, kind=node.inventory)
    result = fit_cards(parsed, request, trial)
    if isinstance(result, Rejection):
        return result.text
    return [g.device_id for g in result], [(g.memory_mib, g.cores) for g in result]


def request(
    count: int = 1, memory_mib: int = 0, pct: int | None = None, cores: int = 0
) -> GpuRequest:
    return GpuRequest(count=count, memory_mib=memory_mib, memory_pct=pct, cores=cores)


@pytest.mark.parametrize(
    ("states", "gpu_request", "annotations", "expected"),
    [
        pytest.param(
            [dev(memory=(0, 128)), dev("dev-1", memory=(0, 128))],
            request(1, 64, cores=50),
            {},
            (["dev-1"], [(64, 50)]),
            id="last of two equal cards",
        ),
        pytest.param(
            [dev(memory=(0, 128))],
            request(1, 512, cores=50),
            {},
            "1/1 CardInsufficientMemory",
            id="too little memory",
        ),
        pytest.param(
            [dev(memory=(0, 1024), cores=(100, 100))],
            request(1, 512, cores=50),
            {},
            "1/1 CardInsufficientCore",
            id="too few cores",
        ),
        pytest.param(
            [dev()],
            request(1, 512, cores=50),
            {USE_TYPES: "OtherType"},
            "1/1 CardTypeMismatch",
            id="other type",
        ),
        pytest.param(
            [dev("dev-1")],
            request(2, 512, cores=50),
            {USE_IDS: "dev-0"},
            "1/1 CardUuidMismatch",
            id="other UUID",
        ),
        pytest.param(
            [dev()],
            request(2, 512, cores=50),
            {AVOID_IDS: "dev-0"},
            "1/1 CardUuidMismatch",
            id="excluded UUID",
        ),
        pytest.param(
            [dev(slots=(100, 100))],
            request(1, 512, cores=50),
            {},
            "1/1 CardTimeSlicingExhausted",
            id="no free slot",
        ),
        pytest.param(
            [dev()],
            request(1, 512, cores=120),
            {},
            (["dev-0"], [(512, 100)]),
            id="cores capped at 100",
        ),
        pytest.param(
            [dev(slots=(20, 100))],
            request(1, 512, cores=100),
            {},
            "1/1 ExclusiveDeviceAllocateConflict",
            id="all cores of a shared card",
        ),
        pytest.param(
            [dev(slots=(20, 100), cores=(100, 100))],
            request(1, 512),
            {},
            "1/1 CardComputeUnitsExhausted",
            id="no cores requested and none free",
        ),
        pytest.param(
            [dev(slots=(20, 100), cores=(10, 100))],
            request(2, 512, cores=20),
            {},
            "1/1 AllocatedCardsInsufficientRequest",
            id="two cards requested of one",
        ),
        pytest.param(
            [dev(), dev("dev-1")],
            request(3, 512, cores=20),
            {},
            "2/2 AllocatedCardsInsufficientRequest",
            id="three cards requested of two",
        ),
        pytest.param(
            [dev(slots=(20, 100), cores=(10, 100))],
            request(1, pct=10, cores=20),
            {},
            (["dev-0"], [(128, 20)]),
            id="memory percentage",
        ),
        pytest.param(
            [dev(is_healthy=False)],
            request(1, pct=10, cores=20),
            {},
            "1/1 CardNotHealth",
            id="unhealthy card",
        ),
        pytest.param(
            [dev("dev-0", numa=1), dev("dev-1", numa=1), dev("dev-2", numa=0)],
            request(2, 100, cores=10),
            {NUMA_BIND: "true"},
            (["dev-1", "dev-0"], [(100, 10), (100, 10)]),
            id="NUMA binding",
        ),
    ],
)
def test_cards_are_allocated_or_rejected_as_in_hami(
    states: list[tuple[Device, DeviceUsage]],
    gpu_request: GpuRequest,
    annotations: dict[str, str],
    expected: tuple[list[str], list[tuple[int, int]]] | str,
) -> None:
    assert fitted(view(*states), gpu_request, annotations) == expected


def test_a_card_with_an_unknown_mig_instance_counts_as_unhealthy() -> None:
    node = view((mig_card(), DeviceUsage(slots=1, opaque=1)))

    assert place(pod(container(gpu=1, mem=10)), node) == "1/1 CardNotHealth"


@pytest.mark.parametrize(
    ("cordon", "expected"),
    [
        pytest.param("dev-1, ", {"n1": "dev-0,NVIDIA,10,0:;"}, id="one cordoned"),
        pytest.param("dev-0,dev-1", {"n1": "2/2 CardCordoned"}, id="both cordoned"),
    ],
)
def test_cordoned_cards_take_nothing(cordon: str, expected: dict[str, str]) -> None:
    node = registered_node(cards("dev-0", "dev-1"), **{"hami.io/device-cordon": cordon})

    assert NvidiaCluster(node).texts(pod(container(gpu=1, mem=10))) == expected


def test_more_cards_than_candidates_is_rejected_early() -> None:
    foreign = card("other", model="Tesla T4")

    assert place(pod(container(gpu=2, mem=1)), view(card(), foreign)) == "NodeInsufficientDevice"


def test_numa_binding_gathers_cards_by_numa_node() -> None:
    node = view(
        (card("A", numa=0), used(5)), (card("B", numa=0), used(1)), (card("C", numa=1), used(3))
    )
    bound = pod(container(gpu=2, mem=1), annotations={NUMA_BIND: "true"})

    assert place(bound, node) == [["B", "A"]]


def test_spread_takes_the_lowest_score_whatever_its_numa_node() -> None:
    node = view(
        (card("P", numa=0), used(1)), (card("Q", numa=1), used(8)), (card("R", numa=1), used(5))
    )

    assert place(pod(container(gpu=1, mem=1)), node) == [["P"]]


@pytest.mark.parametrize(
    ("count", "expected"),
    [
        pytest.param(1, [["idle"]], id="one card"),
        pytest.param(
            2,
            "1/2 AllocatedCardsInsufficientRequest, 1/2 ExclusiveDeviceAllocateConflict",
            id="two cards",
        ),
    ],
)
def test_mutex_takes_idle_cards_only(count: int, expected: list[list[str]] | str) -> None:
    node = view((card("used"), used(1)), card("idle"))
    gpu_pod = pod(container(gpu=count, mem=1), annotations={DEVICE_POLICY: "mutex"})

    assert place(gpu_pod, node) == expected


@pytest.mark.parametrize(
    ("mode", "expected"),
    [
        ("hami-core", [["GPU-a"]]),
        ("mig,hami-core", [["GPU-a"]]),
        ("mps", "1/1 CardTypeMismatch"),
        ("", "1/1 CardTypeMismatch"),
    ],
)
def test_the_mode_annotation_has_to_contain_the_cards_mode(
    mode: str, expected: list[list[str]] | str
) -> None:
    gpu_pod = pod(container(gpu=1, mem=1), annotations={"nvidia.com/vgpu-mode": mode})

    assert place(gpu_pod, view(card())) == expected


def test_a_fresh_node_gives_its_last_cards_first() -> None:
    node = view(card("uuid1"), card("uuid2"))

    assert place(pod(container(gpu=1, mem=1)), node) == [["uuid2"]]
    assert place(pod(container(gpu=2, mem=1)), node) == [["uuid2", "uuid1"]]


def test_spread_prefers_the_idle_card() -> None:
    node = view(card("uuid1", memory_mib=8000), (card("uuid2", memory_mib=8000), used(5, 4000, 50)))

    assert place(pod(container(gpu=1, mem=1)), node) == [["uuid1"]]


def test_pod_is_rejected_if_an_init_container_does_not_fit() -> None:
    node = view((card("a", memory_mib=8000), used(1, 7500)), (card("b", memory_mib=500)))
    gpu_pod = pod(container(gpu=1, mem=100), init=[container("warm", gpu=1, mem=4000)])

    assert place(gpu_pod, node) == "2/2 CardInsufficientMemory"


def test_every_container_has_its_list() -> None:
    gpu_pod = pod(container("a"), container("b", gpu=1, mem=1), container("c"))

    assert place(gpu_pod, view(card("x"))) == [[], ["x"], []]


@pytest.mark.parametrize(
    ("policy", "weights", "expected"),
    [
        pytest.param("binpack", "slot=1,core=1,memory=1", "a", id="packed by equal weights"),
        pytest.param("binpack", "slot=1,core=1,memory=3", "b", id="packed by memory"),
        pytest.param("binpack", "slot=1,core=3,memory=1", "a", id="packed by cores"),
        pytest.param("spread", "slot=1,core=1,memory=3", "a", id="spread by memory"),
    ],
)
def test_weights_change_the_order_of_cards(policy: str, weights: str, expected: str) -> None:
    # Cards of the bare type, so that the request counts in their scores.
    node = view(
        (card("a", memory_mib=100, model="NVIDIA"), used(1, 10, 90)),
        (card("b", memory_mib=100, model="NVIDIA"), used(7, 20, 10)),
    )
    annotations = {DEVICE_POLICY: policy, "hami.io/device-scoring-weights": weights}

    assert place(pod(container(gpu=1, pct=40), annotations=annotations), node) == [[expected]]


def test_cards_with_one_id_are_charged_at_the_first_of_them() -> None:
    node = view(card("twin", memory_mib=10), card("twin", index=1, memory_mib=10))
    gpu_pod = pod(container("a", gpu=1, mem=6), container("b", gpu=1, mem=6))

    assert place(gpu_pod, node) == [["twin"], ["twin"]]


@pytest.mark.parametrize(
    ("states", "is_unresolvable"),
    [
        ([dev(memory=(0, 10))], True),
        ([dev(memory=(1280, 1280))], False),
        ([dev(slots=(0, 0))], True),
        ([dev(cores=(0, 10))], True),
        ([dev(slots=(100, 100)), dev("dev-1", memory=(0, 10))], False),
    ],
)
def test_rejection_is_unresolvable_if_emptying_the_node_cannot_help(
    states: list[tuple[Device, DeviceUsage]], *, is_unresolvable: bool
) -> None:
    rejection = FAMILY.place(pod_request(pod(container(gpu=1, mem=512, cores=20))), view(*states))

    assert isinstance(rejection, Rejection)
    assert rejection.is_unresolvable is is_unresolvable


def test_allocation_records_its_init_container_count() -> None:
    parsed: NvidiaPodRequest = pod_request(pod(container(gpu=1), init=[container("i")]))

    allocation = FAMILY.place(parsed, view(card()))

    assert isinstance(allocation, Allocation)
    assert (allocation.family, allocation.init_count, len(allocation.containers)) == (
        "NVIDIA",
        1,
        2,
    )


@pytest.mark.parametrize("annotations", [{}, {NUMA_BIND: "true"}])
def test_the_previous_containers_card_order_breaks_ties(annotations):
    idle, busy = cards("idle", "busy")
    both = [container(name, gpu=1, mem=1000) for name in ("first", "second")]

    placed = place(pod(*both, annotations=annotations), view(idle, (busy, used(1, 1000))))

    assert placed == [["idle"], ["idle"]]


@pytest.mark.parametrize(
    ("init_mib", "app_mib"), [(1000, 12000), (12000, 1000)], ids=["large app", "large init"]
)
def test_init_container_shares_the_card_of_the_container_that_inherits_its_slot(
    init_mib: int, app_mib: int
) -> None:
    busy, idle = cards("GPU-0", "GPU-1", memory_mib=16000)
    node = view((busy, used(memory_mib=8000)), idle)
    train = pod(
        container(gpu=1, mem=app_mib),
        init=[container("fetch", gpu=1, mem=init_mib)],
        annotations={DEVICE_POLICY: "binpack"},
    )

    assert place(train, node) == [["GPU-1"], ["GPU-1"]]
    assert sorted(place(train, node, family=Nvidia(is_strict=True))) == [["GPU-0"], ["GPU-1"]]


def test_init_container_keeps_its_own_card_if_no_card_fits_both() -> None:
    first, second = cards("GPU-0", "GPU-1", memory_mib=16000)
    node = view((first, used(memory_mib=8000)), (second, used(cores=80)))
    train = pod(container(gpu=1, mem=12000), init=[container("fetch", gpu=1, mem=1000, cores=50)])

    assert place(train, node) == [["GPU-0"], ["GPU-1"]]
