"""`--optimize cost` of `plan` and `consolidate`."""

from unittest.mock import Mock

import pytest

from springtide.engine.cost import component, planner, search
from springtide.engine.cost.supply import MissingPriceError
from tests.support.builders.fleets import InstanceType, Shape, group_documents, pending_pods
from tests.support.builders.gpu_clusters import GPU, hami_node, manifest, node_groups, stored
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import budget, invoke, pod_on_card, report_of

OPTIMIZE = ("--optimize=cost", "--optimize-timeout=1m")
TYPES = (InstanceType("big", 3, 4, 24576), InstanceType("small", 1, 1, 24576, cpu=16))
FIVE_CARDS = pending_pods([Shape(5, 16000, cpu_milli=1000), Shape(5, 8000, cpu_milli=1000)])


def sizes(report):
    return [group["sizeAfter"] for group in report["groups"]]


@pytest.mark.exhaustive
def test_the_table_compares_with_the_greedy_plan_and_the_bound():
    objects = group_documents(TYPES) + FIVE_CARDS

    text = invoke("plan", objects, *OPTIMIZE).stdout

    assert "cost 4.00 per hour (2,920 per month), 20.0% less than the greedy plan's 5.00." in text
    assert "The lower bound is 4.00 (gap 0.0%)." in text
    assert "The new nodes cost 5.00 per hour (3,650 per month)." in invoke("plan", objects).stdout


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("fields", "flags", "expected"),
    [
        ({}, [], [1, 1]),
        ({"big": {"minSize": 2}}, [], [0, 5]),
        ({"big": {"minSize": 2}}, ["--enforce-node-group-min-size"], [2, 0]),
        ({"small": {"zeroOrMax": True, "maxSize": 2}}, [], [1, 2]),
        ({"big": {"price": 5}}, ["--cores-total=64", "--expander=least-nodes"], [1, 1]),
        ({"small": {"price": 0, "maxSize": 1}}, [], [1, 1]),
        ({"small": {"priority": 9}}, ["--expander=priority"], [0, 5]),
    ],
)
def test_sizes_limits_and_priorities_are_respected(fields, flags, expected):
    report = report_of("plan", group_documents(TYPES, **fields) + FIVE_CARDS, *OPTIMIZE, *flags)

    assert (sizes(report), report["isSatisfied"]) == (expected, True)


@pytest.mark.exhaustive
def test_a_prohibitive_price_does_not_blur_the_others():
    types = (*TYPES, InstanceType("never", 1e12, 8, 24576))

    report = report_of("plan", group_documents(types) + FIVE_CARDS, *OPTIMIZE)

    assert (report["price"], report["optimization"]["lowerBound"]) == (4, 4)


def test_daemon_sets_take_their_share_of_each_node():
    template = {"spec": manifest("agent", {"cpu": 15})["spec"]}
    daemons = api_object("DaemonSet", "agent", version="apps/v1") | {"spec": {"template": template}}

    report = report_of("plan", [*group_documents(TYPES), daemons, *FIVE_CARDS], *OPTIMIZE)

    assert (sizes(report), report["optimization"]["greedyPods"]) == ([1, 2], [])


@pytest.mark.exhaustive
def test_plain_gpus_are_optimized():
    groups = {
        instance.name: {
            "price": instance.price,
            "template": {"capacity": {"cpu": "8", "memory": "8Gi", GPU: str(instance.cards)}},
        }
        for instance in TYPES
    }
    pods = [stored(f"job-{index}", {GPU: 1}) for index in range(9)]

    assert sizes(report_of("plan", [node_groups(**groups), *pods], *OPTIMIZE)) == [2, 1]


@pytest.mark.exhaustive
def test_only_whole_gangs_get_nodes():
    gangs = {
        "met": pending_pods([Shape(5, 20000)]),
        "unmet": pending_pods([Shape(2, 20000), Shape(1, 99000)], "u"),
    }
    for name, pods in gangs.items():
        for pod in pods:
            pod["metadata"]["annotations"] = {"springtide.io/gang": name}

    report = report_of("plan", group_documents(TYPES) + gangs["met"] + gangs["unmet"], *OPTIMIZE)

    assert sizes(report) == [1, 1]
    assert [gang["gang"] for gang in report["gangs"] if gang["isMet"]] == ["default/met"]


def anti_affine(shape):
    term = {
        "labelSelector": {"matchLabels": {"app": "db"}},
        "topologyKey": "kubernetes.io/hostname",
    }
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    exclusive = pending_pods([shape], "db", affinity=affinity)
    for pod in exclusive:
        pod["metadata"]["labels"] = {"app": "db"}
    return exclusive


@pytest.mark.exhaustive
def test_pods_with_anti_affinity_are_placed_greedily():
    exclusive = anti_affine(Shape(2, 500))

    report = report_of("plan", group_documents(TYPES) + FIVE_CARDS + exclusive, *OPTIMIZE)

    assert sorted(report["optimization"]["greedyPods"]) == ["default/db0-0", "default/db0-1"]
    assert (sizes(report), report["isSatisfied"]) == ([1, 1], True)


def test_the_bound_counts_pods_with_rules_as_if_they_had_none():
    pods = pending_pods([Shape(4, 20000)])
    for pod in pods:
        pod["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]

    report = report_of("plan", group_documents(TYPES) + pods, *OPTIMIZE)

    assert (report["price"], report["optimization"]["lowerBound"]) == (4, 3)


def test_the_bound_counts_a_node_for_each_replica_that_avoids_the_others():
    report = report_of("plan", group_documents(TYPES) + anti_affine(Shape(4, 500)), *OPTIMIZE)

    assert (report["price"], report["optimization"]["lowerBound"]) == (4, 4)


@pytest.mark.exhaustive
def test_a_group_that_some_pod_does_not_fit_is_not_planned_alone(monkeypatch):
    def template(cards):
        return {"capacity": {"cpu": "8", "memory": "8Gi", GPU: str(cards)}}

    groups = {f"g{cards}": {"price": cards, "template": template(cards)} for cards in (1, 2, 4)}
    pods = [stored(f"job-{index}", {GPU: gpus}) for index, gpus in enumerate((1, 1, 1, 1, 4, 4))]
    spy = Mock(wraps=planner.plan)
    monkeypatch.setattr(planner, "plan", spy)

    report_of("plan", [node_groups(**groups), *pods], *OPTIMIZE)

    open_groups = {
        tuple(sized.group.name for sized in call.args[0].groups if not sized.blocked_by)
        for call in spy.mock_calls
    }
    assert open_groups == {("g1", "g2", "g4"), ("g4",)}


@pytest.mark.exhaustive
@pytest.mark.parametrize(("cpu_price", "searches"), [(1, 2), (10_000, 1)])
def test_a_pool_with_spare_nodes_is_packed_only_if_that_may_pay(cpu_price, searches, monkeypatch):
    groups = node_groups(
        gpu={"price": 4, "template": {"capacity": {"cpu": "8", "memory": "8Gi", GPU: "4"}}},
        cpu={"price": cpu_price, "template": {"capacity": {"cpu": "64", "memory": "8Gi"}}},
    )
    pods = [stored(f"job-{index}", {GPU: gpus}) for index, gpus in enumerate((1, 1, 1, 1, 4, 4))]
    spy = Mock(wraps=search.find_packing)
    monkeypatch.setattr(component, "find_packing", spy)

    report = report_of("plan", [groups, *pods, stored("batch", {"cpu": 60})], *OPTIMIZE)

    assert (spy.call_count, report["optimization"]["lowerBound"]) == (searches, 12 + cpu_price)


def test_a_search_without_work_left_still_finds_a_plan_and_has_not_timed_out(monkeypatch):
    monkeypatch.setattr(search, "WORK_MAX", 1)

    report = report_of("plan", group_documents(TYPES) + FIVE_CARDS, *OPTIMIZE)

    assert (report["isSatisfied"], report["optimization"]["isTimedOut"]) == (True, False)
    assert report["optimization"]["lowerBound"] == 4 <= report["price"] <= 5


def test_pods_that_need_hints_are_counted():
    small_first = pending_pods([Shape(5, 8000), Shape(5, 16000)])

    report = report_of("plan", group_documents(TYPES[1:]) + small_first, *OPTIMIZE)

    assert (report["price"], report["optimization"]["pendingWithoutHints"]) == (5, 2)


def test_on_timeout_the_greedy_plan_is_used():
    flags = ("--optimize=cost", "--optimize-timeout=1ns")

    report = report_of("plan", group_documents(TYPES) + FIVE_CARDS, *flags)

    assert (report["price"], report["optimization"]["isTimedOut"]) == (5, True)


@pytest.mark.parametrize("command", ["plan", "consolidate"])
def test_a_group_without_a_price_is_named(command):
    with pytest.raises(MissingPriceError, match=r"needs a price for small\. Set groups"):
        invoke(command, group_documents(TYPES, small={"price": None}) + FIVE_CARDS, *OPTIMIZE)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (["--optimize-timeout=1s"], "requires --optimize cost"),
        (["--optimize=cost", "--optimize-timeout=0"], "must be positive"),
        (["--optimize=cost", "--balance-similar-node-groups"], "mutually exclusive"),
    ],
)
def test_contradictory_flags_are_rejected(flags, message):
    assert message in invoke("plan", [], *flags).stderr


def one_full_and_one_sparse_node(**fields):
    return [
        *group_documents(TYPES, **fields),
        hami_node("big-1", 4),
        hami_node("big-2", 4),
        *(pod_on_card(f"db-{card}", "big-1", 20000, card) for card in range(4)),
        *(pod_on_card(f"web-{card}", "big-2", 8000, card) for card in range(3)),
    ]


@pytest.mark.exhaustive
def test_a_node_is_replaced_by_a_cheaper_one():
    report = report_of("consolidate", one_full_and_one_sparse_node(), *OPTIMIZE)

    (removed,) = report["removable"]
    assert report["added"] == [{"name": "small-new-1", "group": "small", "price": 1}]
    assert (removed["name"], report["saving"]) == ("big-2", 2)
    assert [move["node"] for move in removed["moves"]] == ["small-new-1"] * 3


def test_a_search_for_replacements_that_times_out_says_so():
    flags = ("--optimize=cost", "--optimize-timeout=1ns")

    report = report_of("consolidate", one_full_and_one_sparse_node(), *flags)

    assert report["added"] == []
    assert any("reached its time limit" in note for note in report["input"]["notes"])


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "objects",
    [
        [*one_full_and_one_sparse_node(), budget(0)],
        one_full_and_one_sparse_node(big={"minSize": 2}),
        one_full_and_one_sparse_node(small={"price": 3}),
    ],
)
def test_no_replacement_breaks_a_rule_or_saves_nothing(objects):
    report = report_of("consolidate", objects, *OPTIMIZE)

    assert (report["added"], report["removable"]) == ([], [])
