"""Topology policies against an exhaustive search that shares no code with them.

A rule (size, width) says that the node names of each block of `size` ranks share `width` characters.
"""

import random

import pytest

from tests.support.harness.topology_cluster import TopologyCluster, levels, racks, super_pods
from tests.support.sampling import exhaustive

KINDS = ("chip8-node8-sp", "chip2-node8-sp", "racks", "multilevel")


def instance(kind, rng, **config):
    shape = [[rng.randint(1, 4) for _ in range(2)] for _ in range(rng.randint(2, 3))]
    size, outer, inner = rng.choice(
        [(4, 2, 1), (4, 4, 2), (6, 2, 2), (6, 3, 1), (6, 6, 2), (8, 4, 2)]
    )
    reserve = rng.randint(0, 2)
    cluster = TopologyCluster(*shape, reserved=reserve, reserve_nodes=reserve, **config)
    if kind.endswith("-sp"):
        return cluster, size, super_pods(outer, kind), [(outer, 1)]
    annotations = racks(outer, inner) if kind == "racks" else levels(inner, outer)
    return cluster, size, annotations, [(outer, 1), (inner, 2)]


def is_valid(nodes, rules):
    return all(
        node[:width] == nodes[rank - rank % size][:width]
        for rank, node in enumerate(nodes)
        for size, width in rules
    )


def most_returns(free, previous, running, rules, chosen=()):
    """Try every rack for every rank. Return -1 if no placement is valid."""
    if len(chosen) == len(previous):
        return sum(
            old in free and old[:2] == rack for old, rack in zip(previous, chosen, strict=True)
        )
    slots = [node[:2] for node in free]
    options = [previous[len(chosen)][:2]] if len(chosen) in running else set(slots)
    return max(
        (
            most_returns(free, previous, running, rules, (*chosen, rack))
            for rack in options
            if chosen.count(rack) < slots.count(rack) and is_valid((*chosen, rack), rules)
        ),
        default=-1,
    )


def placed(cluster, size, annotations, rules):
    """Return the checked nodes of the job, or None if it waits."""
    cluster.place(size, annotations)
    nodes = cluster.nodes_of("job")
    if None in nodes:
        return None
    assert len(set(nodes)) == size
    assert is_valid(nodes, rules)
    assert not any(cluster.nodes[node]["spec"] for node in nodes)
    return nodes


def reschedule(kind, seed):
    """Restart some or all ranks after losing nodes; return our returned ranks and the maximum."""
    rng = random.Random(seed)
    while True:
        cluster, size, annotations, rules = instance(kind, rng)
        cluster.restore_ranks(" ".join(rng.choices(list(cluster.nodes), k=size)))
        if previous := placed(cluster, size, annotations, rules):
            break
        assert most_returns(cluster.nodes, [""] * size, (), rules) < 0
    running = rng.sample(range(size), rng.choice([0, 0, 1, 3]))
    for rank in set(range(size)).difference(running):
        del cluster.pods[f"job-{rank}"]
    occupied = {previous[rank] for rank in running}
    free = [node for node in cluster.nodes if node in occupied or rng.random() > 0.2]
    cluster.cordon(*(cluster.nodes.keys() - free))

    nodes = placed(cluster, size, annotations, rules)

    most = most_returns(free, previous, running, rules)
    assert (nodes is None) == (most < 0), seed
    if nodes is None:
        return 0, 0
    return sum(map(str.__eq__, nodes, previous, strict=False)) - len(running), most - len(running)


@pytest.mark.sampled
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("count", [6, exhaustive(30), pytest.param(150, marks=pytest.mark.soak)])
def test_every_feasible_job_is_placed_and_the_most_ranks_return(kind, count):
    results = [reschedule(kind, seed) for seed in range(count)]

    returned, most = map(sum, zip(*results, strict=True))
    print(f"{kind}: {returned} of at most {most} ranks return")  # noqa: T201
    assert returned == most > 0


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", KINDS)
def test_all_ranks_return_and_a_lost_node_moves_only_its_block(kind, sample):
    moves = 0
    for rng in map(random.Random, sample(range(20))):
        cluster, size, annotations, rules = instance(kind, rng)
        if not (before := placed(cluster, size, annotations, rules)):
            continue
        cluster.delete_pods("job")
        assert placed(cluster, size, annotations, rules) == before
        cluster.delete_pods("job")
        lost = rng.randrange(size)
        del cluster.nodes[before[lost]]
        if after := placed(cluster, size, annotations, rules):
            moves += 1
            width = rules[-1][1]
            spare = {node[:width] for node in cluster.nodes.keys() - before}
            block = 1 if before[lost][:width] in spare else rules[0][0]
            moved = {rank // block for rank in range(size) if after[rank] != before[rank]}
            assert moved == {lost // block}
    assert moves >= sample.minimum(6)


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", KINDS)
def test_neither_input_order_nor_a_disabled_cache_changes_a_placement(kind):
    for seed in range(10):
        plain, size, annotations, _ = instance(kind, random.Random(seed))
        other, *_ = instance(kind, random.Random(seed), prefer_previous_node=False)
        other.nodes = dict(reversed(other.nodes.items()))
        other.restore_ranks(" ".join(other.nodes))

        assert other.place(size, annotations) == plain.place(size, annotations)
