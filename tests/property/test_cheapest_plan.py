"""`plan --optimize cost` against brute force, on small seeded fleets."""

import random
from functools import cache
from itertools import combinations, product
from math import inf

import pytest

from tests.support.builders.fleets import InstanceType, Shape, group_documents, pending_pods
from tests.support.builders.scale_down import report_of
from tests.support.sampling import sampled


def fits(node, pods):
    """Try every choice of cards. Pods without cores go first, and 100 cores are exclusive."""

    def place(rest, cards):
        if not rest:
            return True
        pod = rest[0]
        free = [
            index
            for index, (mib, cores) in enumerate(cards)
            if mib + pod.mib <= node.card_mib
            and cores + pod.cores <= 100
            and not (mib and pod.cores == 100)
        ]
        return any(
            place(
                rest[1:],
                [
                    (m + pod.mib, c + pod.cores) if i in chosen else (m, c)
                    for i, (m, c) in enumerate(cards)
                ],
            )
            for chosen in combinations(free, pod.cards)
        )

    has_cpu = sum(pod.cpu_milli for pod in pods) <= 1000 * node.cpu
    return has_cpu and place(sorted(pods, key=lambda pod: pod.cores), [(0, 0)] * node.cards)


def optimum(types, shapes, demand, nodes_max):
    fillings = [
        (index, counts)
        for counts in product(*(range(count + 1) for count in demand))
        for index, node in enumerate(types)
        if any(counts)
        and fits(node, [s for s, n in zip(shapes, counts, strict=True) for _ in range(n)])
    ]

    @cache
    def cheapest(remaining, used):
        prices = [inf if any(remaining) else 0]
        for index, counts in fillings:
            rest = tuple(a - b for a, b in zip(remaining, counts, strict=True))
            if (
                min(rest) >= 0
                and used.count(index) < types[index].max_size
                and len(used) < nodes_max
            ):
                prices.append(types[index].price + cheapest(rest, tuple(sorted((*used, index)))))
        return min(prices)

    return cheapest(tuple(demand), ())


@pytest.mark.sampled
@pytest.mark.parametrize("seed", sampled(range(30)))
def test_the_plan_is_feasible_and_the_bound_is_valid(seed):
    pick = random.Random(seed).choice
    types = [
        InstanceType(
            name,
            pick(range(1, 12)),
            pick((1, 2, 3)),
            pick((8000, 12000)),
            pick((4, 8)),
            max_size=pick((1, 2, 9)),
        )
        for name in "abc"
    ]
    shapes = [
        Shape(
            pods=pick((1, 2, 3)),
            mib=1000 * pick(range(2, 10)),
            cores=pick((0, 0, 30, 50, 100)),
            cpu_milli=pick((500, 2000, 3000)),
            cards=pick((0, 1, 1, 1, 2)),
        )
        for _ in range(3)
    ]
    objects, nodes_max = group_documents(types) + pending_pods(shapes), pick((2, 3, 9, 9))
    limit = f"--max-nodes-total={nodes_max}"

    greedy = report_of("plan", objects, limit)
    report = report_of("plan", objects, limit, "--optimize=cost", "--optimize-timeout=1m")

    placed = [0] * len(shapes)
    for kind, group in zip(types, report["groups"], strict=True):
        assert len(group["nodes"]) == group["sizeAfter"] <= kind.max_size
        for node in group["nodes"]:
            indices = [int(name.removeprefix("default/s")[0]) for name in node["pods"]]
            assert fits(kind, [shapes[index] for index in indices])
            placed = [count + indices.count(index) for index, count in enumerate(placed)]
    best, price = optimum(types, shapes, placed, nodes_max), report.get("price", 0)
    assert sum(group["sizeAfter"] for group in report["groups"]) <= nodes_max
    assert sum(placed) >= greedy["pending"] - sum(len(entry["pods"]) for entry in greedy["stuck"])
    assert report["optimization"]["lowerBound"] - 1e-5 <= best <= price <= greedy.get("price", 0)
    assert price <= 1.05 * best or not greedy["isSatisfied"]


def random_pool(rng, name):
    """Return two instance types, and pods that select them."""
    types = [
        InstanceType(f"{name}{cards}", rng.randint(2, 5) * cards, cards, 12000) for cards in (1, 3)
    ]
    shapes = [Shape(rng.randint(1, 5), 1000 * rng.randint(3, 9)) for _ in range(3)]
    values = [instance.name for instance in types]
    term = {"matchExpressions": [{"key": "pool", "operator": "In", "values": values}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    return types, pending_pods(shapes, name, affinity={"nodeAffinity": required})


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(14)))
def test_separate_pools_cost_what_they_cost_as_one_problem(seed):
    rng = random.Random(seed)
    (types, pods), (other_types, other_pods) = random_pool(rng, "a"), random_pool(rng, "b")
    objects = group_documents(types + other_types) + pods + other_pods

    split = report_of("plan", objects, "--optimize=cost")
    # A limit that is never reached joins the pools.
    whole = report_of("plan", objects, "--optimize=cost", "--max-nodes-total=999")

    assert (split["isSatisfied"], split["price"]) == (True, whole["price"])
    assert split["optimization"]["lowerBound"] == pytest.approx(
        whole["optimization"]["lowerBound"], rel=0.005
    )
