"""Explanations of reported production problems, by case number."""

import json

from msgspec.structs import replace

from springtide.apps.why.report import NodesVerdict, PodWhy
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.model.device import Device
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.wire.documents import DecodedInput
from tests.support.builders.records import REGISTRATION, card, group, node, pod
from tests.support.fakes.clock import FixedClock
from tests.support.harness.explain import running_pod


def why(pending: Pod, *nodes: Node, placed: tuple[Pod, ...] = ()) -> PodWhy:
    """Return the explanation of a pod."""
    decoded = DecodedInput(nodes=nodes, pods=(*placed, pending))
    (result,) = run(decoded, WhyRequest(tells_all_nodes=True), clock=FixedClock()).pods
    return result


def verdict_on(result: PodWhy, name: str) -> NodesVerdict:
    """Return one node's result."""
    (match,) = (verdict for verdict in result.verdicts if verdict.nodes == (name,))
    return match


def with_cards(name: str, *devices: Device) -> Node:
    """Return a node with these cards."""
    return node(name, cards=devices)


def test_count_without_memory_needs_an_unused_card() -> None:
    occupant = running_pod("r", "n1", card="GPU-0", gpumem=1000, gpucores=10)

    result = why(pod("p", gpu=1, gpucores=100), with_cards("n1", card()), placed=(occupant,))

    assert verdict_on(result, "n1").reason == "1/1 CardInsufficientMemory"
    assert result.changes[0].text == "request nvidia.com/gpumem-percentage: 95 instead of 100"


def test_all_cores_are_an_exclusive_claim() -> None:
    occupant = running_pod("r", "n1", card="GPU-0", gpumem=1000)

    result = why(
        pod("p", gpu=1, gpumem=10, gpucores=100), with_cards("n1", card()), placed=(occupant,)
    )

    assert verdict_on(result, "n1").reason == "1/1 ExclusiveDeviceAllocateConflict"
    assert result.changes[0].text == "request nvidia.com/gpucores: 99 instead of 100"


def test_byte_suffix_is_rejected_with_the_correct_value() -> None:
    pending = pod("suffix", gpu=1, others={"nvidia.com/gpumem": "16Gi"})

    result = why(pending, with_cards("n1", card()))

    assert not result.fits
    assert "nvidia.com/gpumem: 16Gi" in result.chain
    assert "use 16384" in result.chain


def test_nouse_gputype_applies_together_with_use_gputype() -> None:
    annotations = {"nvidia.com/use-gputype": "A10", "nvidia.com/nouse-gputype": "A100"}
    nodes = (
        with_cards("n1", card("a", model="NVIDIA-NVIDIA A10")),
        with_cards("n2", card("b", model="NVIDIA-NVIDIA A100-SXM4-80GB", memory=81_920)),
    )

    result = why(pod("a10-only", gpu=1, gpumem=8000, annotations=annotations), *nodes)

    assert verdict_on(result, "n1").fits
    assert verdict_on(result, "n2").reason == "1/1 CardTypeMismatch"


def test_use_gpuuuid_rejects_unlisted_cards() -> None:
    annotations = {"nvidia.com/use-gpuuuid": "GPU-x"}

    result = why(pod("p", gpu=1, gpumem=10, annotations=annotations), with_cards("n1", card()))

    assert verdict_on(result, "n1").reason == "1/1 CardUuidMismatch"
    assert result.changes[0].subject == "nvidia.com/use-gpuuuid"


def test_a_card_without_a_health_flag_is_unhealthy() -> None:
    registered = json.dumps([{"id": "GPU-a", "count": 10, "devmem": 100, "type": "NVIDIA-A10"}])
    without_health = node("n1", annotations={REGISTRATION: registered})

    result = why(pod("p", gpu=1, gpumem=10), without_health)

    assert verdict_on(result, "n1").reason == "1/1 CardNotHealth"
    assert verdict_on(result, "n1").devices[0].devices[0].reason == "CardNotHealth"


def test_memory_percentage_is_relative_to_each_card() -> None:
    occupants = tuple(
        running_pod(f"r{name}", "n1", card=name, gpumem=6000) for name in ("small", "large")
    )
    nodes = with_cards("n1", card("small", memory=8000), card("large", memory=24_000))
    pending = pod("p", gpu=1, others={"nvidia.com/gpumem-percentage": 80})

    result = why(pending, nodes, placed=occupants)

    assert result.changes[0].text == "request nvidia.com/gpumem-percentage: 75 instead of 80"


def test_unreadable_allocation_rejects_its_node() -> None:
    odd = running_pod("odd", "n1", card="GPU-a")
    malformed = replace(
        odd,
        annotations={**odd.annotations, "hami.io/vgpu-devices-allocated": "GPU-a,NVIDIA,abc,0:;"},
    )
    nodes = (with_cards("n1", card("GPU-a")), with_cards("n2", card("GPU-b")))

    result = why(pod("p", gpu=1, gpumem=1000), *nodes, placed=(malformed,))

    assert verdict_on(result, "n2").fits
    assert "device allocation of pod" in verdict_on(result, "n1").reason


def test_every_node_that_does_not_fit_has_its_reason() -> None:
    nodes = (
        with_cards("t-small", card("s", memory=8192)),
        with_cards("t-mid", card("m", memory=16_384)),
        node("t-bad", annotations={REGISTRATION: "{not json"}),
        node("t-none"),
        with_cards("t-big", card("b", memory=81_920)),
    )

    result = why(pod("p", gpu=1, gpumem=10_000), *nodes)

    assert [verdict.nodes[0] for verdict in result.verdicts if verdict.fits] == ["t-mid", "t-big"]
    assert verdict_on(result, "t-small").reason == "1/1 CardInsufficientMemory"
    assert verdict_on(result, "t-bad").reason.startswith("device registration malformed")
    assert verdict_on(result, "t-none").reason == "node unregistered"


def test_a_node_with_free_counts_and_full_memory_needs_another_of_its_group() -> None:
    full = node("g-1", cards=[card(memory=15_360)], provider_id="g-1")
    occupant = running_pod("r", "g-1", card="GPU-0", gpumem=15_000)
    decoded = DecodedInput(
        nodes=(full,),
        pods=(occupant, pod("p", gpu=1, gpumem=2000)),
        groups=(group("g", max_size=3),),
    )

    (result,) = run(decoded, WhyRequest(), clock=FixedClock()).pods

    assert result.verdicts[0].reason == "1/1 CardInsufficientMemory"
    assert result.changes[0].text == "add 1 more node to group g (1 → 2)"
