"""Rejection details."""

import pytest
from msgspec import structs

from springtide.model.device import Device
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import FAMILY
from tests.support.builders.nvidia import (
    card,
    cards,
    container,
    inventory,
    pod,
    pod_request,
    used,
    view,
)

Limits = dict[str, str | int]


def detail(limits: Limits, devices: list[Device], annotations: dict[str, str] | None = None) -> str:
    request = pod_request(pod(container(**limits), annotations=annotations))
    rejection = FAMILY.place(request, view(*devices))
    assert isinstance(rejection, Rejection)
    return FAMILY.detail(request, inventory(*devices), rejection)


@pytest.mark.parametrize(
    ("limits", "annotations", "text"),
    [
        ({"gpu": 1, "mem": 12000}, {}, "12000 MiB requested, 11441 MiB per card"),
        ({"gpu": 9, "mem": 1}, {}, "9 cards requested, 2 on the node"),
        ({"gpu": 1, "mem": 1}, {"nvidia.com/use-gputype": "V100"},
         "type V100 requested; the node has NVIDIA-A10"),
        ({"gpu": 1, "mem": 1}, {"nvidia.com/nouse-gputype": "A10"},
         "type A10 excluded; the node has NVIDIA-A10"),
        ({"gpu": 1, "mem": 1}, {"nvidia.com/vgpu-mode": "mig"},
         "mode mig requested, hami-core registered; the node has NVIDIA-A10"),
        ({"gpu": 1, "mem": 1}, {"nvidia.com/use-gpuuuid": "GPU-x"},
         "card GPU-x requested; the node has GPU-a, GPU-b"),
        ({"gpu": 1, "mem": 1}, {"nvidia.com/nouse-gpuuuid": "GPU-a,GPU-b"},
         "card GPU-a, GPU-b excluded; the node has GPU-a, GPU-b"),
    ],
)  # fmt: skip
def test_detail_compares_the_request_with_the_node(
    limits: Limits, annotations: dict[str, str], text: str
) -> None:
    assert detail(limits, cards("GPU-a", "GPU-b", memory_mib=11441), annotations) == text


def test_mixed_card_sizes_are_shown_as_a_range() -> None:
    devices = [card("a", memory_mib=8192), card("b", memory_mib=11441)]

    assert (
        detail({"gpu": 1, "mem": 12000}, devices)
        == "12000 MiB requested, 8192 to 11441 MiB per card"
    )


def test_detail_reports_insufficient_cores() -> None:
    assert detail({"gpu": 1, "mem": 1, "cores": 60}, [card(cores=50)]) == (
        "60 cores requested, 50 per card"
    )


def test_unhealthy_and_cordoned_cards_are_named() -> None:
    unhealthy = structs.replace(card("a"), is_healthy=False)
    cordoned = structs.replace(card("b"), is_cordoned=True)

    text = detail({"gpu": 1, "mem": 1}, [unhealthy, cordoned])

    assert text == "unhealthy: a; cordoned: b"


@pytest.mark.parametrize(
    ("limits", "text"),
    [
        ({"gpu": 1, "mem": 5000}, "5000 MiB requested, not enough free of 24576 MiB per card"),
        (
            {"gpu": 1, "pct": 50},
            "50 % of card memory requested, not enough free of 24576 MiB per card",
        ),
    ],
)
def test_detail_distinguishes_used_memory_from_small_cards(limits: Limits, text: str) -> None:
    request = pod_request(pod(container(**limits)))
    rejection = FAMILY.place(request, view((card(), used(1, 24000))))
    assert isinstance(rejection, Rejection)

    assert FAMILY.detail(request, inventory(card()), rejection) == text


def test_detail_reports_exhausted_slots_and_cores() -> None:
    request = pod_request(pod(container(gpu=1, mem=1, cores=60)))
    full = FAMILY.place(request, view((card(), used(10))))
    busy = FAMILY.place(request, view((card(), used(1, 0, 50))))
    assert isinstance(full, Rejection)
    assert isinstance(busy, Rejection)

    assert FAMILY.detail(request, inventory(card()), full) == "10 containers may share a card"
    assert FAMILY.detail(request, inventory(card()), busy) == (
        "60 cores requested, not enough free of 100 per card"
    )


def test_existing_rejection_detail_is_preserved() -> None:
    request = pod_request(pod(container(gpu=1)))
    rejection = Rejection(rule="NVIDIA", reasons=("x",), detail="because")

    assert FAMILY.detail(request, inventory(card()), rejection) == "because"
