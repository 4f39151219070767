"""The advised moves work in order, and are as few as an exhaustive search needs."""

import random

import pytest
from msgspec.structs import replace

from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.engine.explain.moves import MOVES_MAX
from springtide.model.pod import Owner
from springtide.wire.documents import DecodedInput
from tests.support.builders.records import card, node, pod
from tests.support.fakes.clock import FixedClock
from tests.support.harness.explain import running_pod
from tests.support.sampling import exhaustive

CAPACITY = (8, 12)
"""GPUs and CPUs of a node."""
OWNER = Owner(kind="ReplicaSet", name="web", uid="web")


def fits(size, host, sizes, hosts):
    others = [sizes[name] for name, where in hosts.items() if where == host]
    return all(sum(column) <= most for most, *column in zip(CAPACITY, size, *others, strict=True))


def fewest_moves(nodes, sizes, hosts, movable):
    """Search all placements breadth first, with no move onto the pending pod's node."""
    states = {(target, frozenset()) for target in nodes}
    for count in range(MOVES_MAX + 1):
        placements = [(target, dict(moved), hosts | dict(moved)) for target, moved in states]
        if any(fits(sizes["pending"], target, sizes, now) for target, _, now in placements):
            return count
        states = {
            (target, frozenset((moved | {name: host}).items()))
            for target, moved, now in placements
            for name in movable - moved.keys()
            # A last move that is not off the target cannot help.
            if count + 1 < MOVES_MAX or (count < MOVES_MAX and now[name] == target)
            for host in nodes
            if host not in {target, now[name]} and fits(sizes[name], host, sizes, now)
        }
    return None


def generate(rng):
    nodes = [f"n{index}" for index in range(rng.randint(3, 4))]
    sizes, hosts = {"pending": (rng.randint(3, 6), rng.randint(1, 6))}, {}
    for host in nodes:
        for index in range(4):
            size = (rng.choice((0, 1, 1, 2, 2, 3, 4)), rng.randint(1, 3))
            if fits(size, host, sizes, hosts):
                sizes[f"{host}-{index}"], hosts[f"{host}-{index}"] = size, host
    return nodes, sizes, hosts, {name for name in hosts if rng.random() < 0.85}


def plain(nodes, sizes, hosts):
    return (
        [node(name, cpu=CAPACITY[1], others={"nvidia.com/gpu": CAPACITY[0]}) for name in nodes],
        [
            pod(name, gpu=gpus, cpu=cpus, on=hosts.get(name, ""))
            for name, (gpus, cpus) in sizes.items()
        ],
    )


def shared(nodes, sizes, hosts):
    """Give each node one card, with a GiB of memory in place of each GPU."""
    return (
        [
            node(name, cpu=CAPACITY[1], cards=[card(name, memory=CAPACITY[0] * 1024)])
            for name in nodes
        ],
        [
            running_pod(
                name, hosts[name], card=hosts[name] if gib else "", gpumem=gib * 1024, cpu=cpus
            )
            if name in hosts
            else pod(name, gpu=1, gpumem=gib * 1024, cpu=cpus)
            for name, (gib, cpus) in sizes.items()
        ],
    )


def advised_moves(nodes, pods, movable):
    owned = tuple(replace(item, owner=OWNER if item.name in movable else None) for item in pods)
    report = run(DecodedInput(nodes=tuple(nodes), pods=owned), WhyRequest(), clock=FixedClock())
    return next((change for change in report.pods[0].changes if change.moves), None)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("build", "seeds"), [(plain, 30), exhaustive(plain, 150), (shared, 30)])
def test_advised_moves_are_feasible_and_fewest(build, seeds):
    counts, chains = set(), 0
    for seed in range(seeds):
        nodes, sizes, hosts, movable = generate(random.Random(seed))
        fewest = fewest_moves(nodes, sizes, hosts, movable)
        if fewest == 0:
            continue
        counts.add(fewest)

        change = advised_moves(*build(nodes, sizes, hosts), movable)

        assert (change and len(change.moves)) == fewest, seed
        for move in change.moves if change else ():
            name = move.pod.removeprefix("default/")
            assert name in movable, seed
            assert hosts[name] == move.source != move.destination, seed
            assert fits(sizes[name], move.destination, sizes, hosts), seed
            hosts[name] = move.destination
            chains += move.source != change.node
        assert change is None or fits(sizes["pending"], change.node, sizes, hosts), seed
    assert counts >= {None, 1, 2}
    assert chains
