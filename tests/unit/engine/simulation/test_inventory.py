"""Inventory sources and deduplication of identical nodes."""

import pytest
from msgspec.structs import replace

from springtide.engine.simulation.inventory import InventoryResolver, ResolvedInventory
from springtide.model.device import Device, Inventory
from springtide.state.registry import PlacementPolicies, build_families
from springtide.wire.hami import register
from tests.support.builders.records import REGISTRATION, card, node

SCORES = "hami.io/node-nvidia-score"
PAIR = (card("GPU-0"), card("GPU-1"))


def resolve(resolver: InventoryResolver, *devices: Device, **annotations: str) -> ResolvedInventory:
    """Resolve the inventory of a node with these cards."""
    live_node = node(cards=devices, annotations=annotations)
    texts = tuple(item for item in live_node.annotations.items() if item[0] in resolver.annotations)
    return resolver.resolve(live_node, texts)


def new_resolver(*, split: bool = True) -> InventoryResolver:
    """Return a resolver that splits the IDs off registrations, or parses each one whole."""
    return InventoryResolver(
        build_families(None, PlacementPolicies()), splitter=register.split_ids if split else None
    )


def cards_of(resolved: ResolvedInventory) -> tuple[Device, ...]:
    inventory = dict(resolved.by_family)["NVIDIA"]
    assert isinstance(inventory, Inventory)
    return inventory.devices


def test_nodes_that_differ_in_ids_and_health_have_the_identical_devices() -> None:
    resolver = new_resolver()

    first = resolve(resolver, *PAIR)
    second = resolve(resolver, *(replace(device, id=f"x{device.id}") for device in PAIR))
    unhealthy = resolve(resolver, *(replace(device, is_healthy=False) for device in PAIR))

    assert (
        dict(first.by_family)["NVIDIA"]
        is dict(second.by_family)["NVIDIA"]
        is dict(unhealthy.by_family)["NVIDIA"]
    )
    assert [device_id for device_id, _ in second.ids] == ["xGPU-0", "xGPU-1"]


@pytest.mark.sampled
@pytest.mark.parametrize(
    "change",
    [
        {"memory_mib": 1}, {"cores": 1}, {"slots": 1}, {"type": "T4"}, {"numa": 1}, {"mode": "mps"},
        {"index": 5}, {"id": "GPU-0"}, {"network": 3},
    ],
)  # fmt: skip
def test_any_other_device_difference_gives_another_inventory(change: dict[str, object]) -> None:
    resolver = new_resolver()
    changed = (PAIR[0], replace(PAIR[1], **change))

    with_split = [cards_of(resolve(resolver, *devices)) for devices in (PAIR, changed)]
    without_split = [
        cards_of(resolve(new_resolver(split=False), *devices)) for devices in (PAIR, changed)
    ]

    assert with_split[0] != with_split[1]
    assert with_split == without_split


def test_links_are_keyed_by_device_position() -> None:
    def scored(first: str, second: str, *, score: int) -> ResolvedInventory:
        text = (
            f'[{{"uuid":"{first}","score":{{"{second}":{score}}}}},'
            f'{{"uuid":"{second}","score":{{"{first}":{score}}}}}]'
        )
        return resolve(resolver, card(first), card(second), **{SCORES: text})

    resolver = new_resolver()

    near, far, same_as_near = (
        cards_of(scored(first, second, score=score))
        for first, second, score in (("a", "b", 100), ("a", "b", 10), ("x", "y", 100))
    )

    assert near[0].links
    assert near != far
    assert near is same_as_near


def test_text_that_only_resembles_an_id_resolves_as_without_splitting() -> None:
    resolver = new_resolver()
    texts = ['[{"type":"x\\"id\\":\\"","id":"a"}]', '[{"id":"a\\u0000"}]', '[{"id":"']

    results = [
        resolver.resolve(node(annotations={REGISTRATION: text}), ((REGISTRATION, text),))
        for text in texts
    ]

    unsplit = new_resolver(split=False)
    assert [result.by_family for result in results] == [
        unsplit.resolve(node(annotations={REGISTRATION: text}), ((REGISTRATION, text),)).by_family
        for text in texts
    ]
