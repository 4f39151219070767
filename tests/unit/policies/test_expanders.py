"""Expanders beyond the upstream cases: devices, chains and explanations."""

from collections.abc import Sequence

import pytest

from springtide.engine.scaleup.expander import (
    ExpanderChoice,
    ExpansionOption,
    OptionVerdict,
    choose_option,
)
from springtide.model.node_group import UNRANKED
from springtide.policies.expanders import (
    EXPANDER_NAMES,
    InvalidExpanderError,
    LeastNodesExpander,
    LeastWasteExpander,
    MostPodsExpander,
    PriceModel,
    PriorityExpander,
    RandomExpander,
    build_expanders,
    compute_waste,
)
from tests.support.builders.expander_options import (
    CARD_MIB,
    best_groups,
    option,
    price_expander,
    priced_option,
)
from tests.support.builders.records import node, pod, replicas


class FixedRng:
    """An RNG that always picks the same index."""

    def __init__(self, index: int) -> None:
        self.index = index
        self.counts: list[int] = []

    def choice_index(self, count: int) -> int:
        """Return the index, and remember among how many it was drawn."""
        self.counts.append(count)
        return self.index


POD = replicas(1, pod(cpu="500m", memory="1000Mi"))
BALANCED = option("balanced", pods=POD, template_node=node(cpu=16, memory="16Gi"))
HIGH_MEMORY = option("highmem", pods=POD, template_node=node(cpu=16, memory="32Gi"))


def test_options_with_equal_waste_are_both_kept() -> None:
    twin = option("twin", pods=POD, template_node=node(cpu=16, memory="16Gi"))

    assert best_groups(LeastWasteExpander(), [BALANCED, HIGH_MEMORY, twin]) == ["balanced", "twin"]


def test_waste_is_the_unused_part_of_each_resource() -> None:
    waste = compute_waste(
        option("g", nodes=2, pods=replicas(2, pod(cpu=4, memory="16Gi")), template_node=node(cpu=8))
    )

    assert (waste.cpu, waste.memory, waste.total) == (0.5, 0.75, 1.25)
    assert waste.text == "50% of cpu and 75% of memory stay free"


def test_unused_devices_are_waste() -> None:
    waste = compute_waste(option("g", pods=POD, card_count=2, card_memory_used=CARD_MIB))

    assert (waste.device_memory, waste.device_cores) == (0.5, 1.0)
    assert waste.text.startswith("50% of device memory, 100% of device cores, ")


def test_a_group_without_devices_beats_one_whose_devices_stay_idle() -> None:
    idle = option("gpu", pods=POD, card_count=1)

    assert best_groups(LeastWasteExpander(), [idle, option("cpu", pods=POD)]) == ["cpu"]


@pytest.mark.parametrize("price", [None, 0.0])
def test_groups_without_a_price_are_no_options(price: float | None) -> None:
    options = [option("ng1", pods=POD, price=price), option("ng2", pods=POD, price=price)]

    verdicts = price_expander(preferred=2).evaluate(options)

    assert [verdict.is_kept for verdict in verdicts] == [False, False]
    assert verdicts[0].reason == "the group has no price"


def test_a_group_with_devices_is_taken_only_if_there_is_no_other() -> None:
    gpu = option("gpu", pods=POD, price=1.0, card_count=1)

    assert best_groups(
        price_expander(preferred=8), [gpu, option("cpu", pods=POD, price=100.0)]
    ) == ["cpu"]
    assert best_groups(price_expander(preferred=8), [gpu]) == ["gpu"]


@pytest.mark.parametrize(
    ("size", "expected"),
    [(2, 1000), (3, 2000), (20, 4000), (60, 8000), (200, 16000), (201, 32000)],
)
def test_preferred_node_size_grows_with_the_cluster(size: int, expected: int) -> None:
    assert PriceModel(cluster_size=size).preferred_node_cpu_milli == expected


def test_a_priority_below_minus_one_never_wins() -> None:
    options = [option("a", priority=-2), option("b", priority=-1)]

    assert best_groups(PriorityExpander(), options) == ["b"]


def test_least_nodes_keeps_none_if_no_option_adds_a_node() -> None:
    assert best_groups(LeastNodesExpander(), [option("none", nodes=0)]) == []


def test_random_expander_keeps_the_option_it_draws() -> None:
    rng = FixedRng(1)

    assert best_groups(RandomExpander(rng), [option("a"), option("b"), option("c")]) == ["b"]
    assert rng.counts == [3]


@pytest.mark.parametrize(
    ("verdict", "reason"),
    [
        (MostPodsExpander().evaluate([option("a", pods=POD)])[0], "schedules 1 pod"),
        (LeastNodesExpander().evaluate([option("a", nodes=2)])[0], "adds 2 nodes"),
        (PriorityExpander().evaluate([option("a", priority=3)])[0], "priority 3"),
        (
            PriorityExpander().evaluate([option("a", priority=-2)])[0],
            "priority -2, which never wins",
        ),
        (
            PriorityExpander().evaluate([option("a", priority=UNRANKED)])[0],
            "no priority pattern matches the group",
        ),
        (
            price_expander(preferred=2).evaluate([priced_option("a", 1.5, nodes=2)])[0],
            "3.00 per hour for 1 pods",
        ),
    ],
)
def test_every_verdict_has_a_reason(verdict: OptionVerdict, reason: str) -> None:
    assert verdict.reason == reason


# Chains


def choose(options: Sequence[ExpansionOption], *names: str) -> ExpanderChoice:
    return choose_option(options, build_expanders(names, prices=PriceModel(), rng=FixedRng(0)))


def test_a_chain_narrows_until_one_is_left() -> None:
    options = [
        option("a", nodes=2, pods=replicas(3, pod())),
        option("b", nodes=1, pods=replicas(3, pod())),
        option("c", nodes=1, pods=replicas(2, pod())),
    ]

    choice = choose(options, "most-pods", "least-nodes")

    assert choice.option is options[1]
    assert choice.reason == "least-nodes: adds 1 node"
    assert [(loser.group.name, reason) for loser, reason in choice.rejected] == [
        ("c", "most-pods: schedules 2 pods"),
        ("a", "least-nodes: adds 2 nodes"),
    ]


def test_remaining_tie_is_broken_by_group_order() -> None:
    options = [option("b"), option("a")]

    choice = choose(options, "least-nodes")

    assert choice.option is options[0]
    assert [(loser.group.name, reason) for loser, reason in choice.rejected] == [
        ("a", "tied with b, which is listed first")
    ]


def test_single_option_is_chosen_without_running_expanders() -> None:
    choice = choose([option("a", pods=POD)], "price")

    assert choice.option is not None
    assert choice.reason == "the only group that helps"


def test_nothing_is_chosen_if_an_expander_keeps_none() -> None:
    choice = choose([option("a", pods=POD), option("b", pods=POD)], "price")

    assert choice.option is None
    assert [reason for _, reason in choice.rejected] == ["price: the group has no price"] * 2


@pytest.mark.parametrize(
    ("names", "message"),
    [
        (("cheapest",), f"expander 'cheapest' does not exist: use {', '.join(EXPANDER_NAMES)}"),
        (("price", "price"), "expander 'price' is listed twice: remove the duplicate"),
        (("random", "price"), "expander 'random' leaves one option: put it last"),
    ],
)
def test_invalid_expander_chain_is_rejected(names: tuple[str, ...], message: str) -> None:
    with pytest.raises(InvalidExpanderError) as caught:
        build_expanders(names, prices=PriceModel(), rng=FixedRng(0))

    assert str(caught.value) == message


def test_every_name_makes_the_expander_of_that_name() -> None:
    expanders = build_expanders(EXPANDER_NAMES, prices=PriceModel(), rng=FixedRng(0))

    assert tuple(expander.name for expander in expanders) == EXPANDER_NAMES
