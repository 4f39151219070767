"""Removals that the bounds accept strand no pod, in any order of evictions and choice of nodes."""

import random
from collections import Counter
from functools import cache
from typing import NamedTuple
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from springtide.engine.scaledown import consolidation
from springtide.engine.scaledown.cordons import Cordons
from springtide.engine.scaledown.drain_bounds import DrainBounds
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.state.cluster_state import build_cluster_state
from springtide.state.scale_down import scale_down_input
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node
from tests.support.builders.scale_down import decoded, running_pod

HOST, ZONE = "kubernetes.io/hostname", "zone"
GPUS, CPUS = 8, 32
OLD, PENDING = "old", "pending"
KEPT = Unremovable(UnremovableReason.RESERVED)
ACROSS_POOLS = {"nodeAffinityPolicy": "Ignore"}


class App(NamedTuple):
    name: str
    gpus: int
    cpus: int
    rule: str
    key: str
    peer: str
    pool: str = ""


def constraints(app):
    term = {"topologyKey": app.key, "labelSelector": {"matchLabels": {"app": app.peer}}}
    if app.rule == "spread":
        return {
            "topologySpreadConstraints": [
                term | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"} | ACROSS_POOLS
            ]
        }
    required = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    return {"affinity": {app.rule: required}} if app.rule else {}


def fits(app, node, placed, nodes):
    def near(other, key):
        return nodes[other][key] == nodes[node][key]

    if app.pool and nodes[node]["tier"] != app.pool:
        return False
    here = [other for other, at in placed if at == node]
    if (
        app.gpus + sum(other.gpus for other in here) > GPUS
        or app.cpus + sum(other.cpus for other in here) > CPUS
    ):
        return False
    if any(
        other.rule == "podAntiAffinity" and other.peer == app.name and near(at, other.key)
        for other, at in placed
    ):
        return False
    peers = Counter(nodes[at][app.key] for other, at in placed if other.name == app.peer)
    count, is_own_peer = peers[nodes[node][app.key]], app.peer == app.name
    least = min(peers[labels[app.key]] for labels in nodes.values())
    return {
        "": True,
        "podAntiAffinity": not count,
        "podAffinity": count or (is_own_peer and not peers),
        "spread": count + is_own_peer - least <= 1,
    }[app.rule]


def can_strand(pods, nodes, removed, sequence=()):
    """The pods in `sequence`, by index, go in turn after all others have been replaced."""
    staying = [pod for pod in pods if pod[1] not in removed]
    moving = [pod for index, pod in enumerate(pods) if pod[1] in removed and index not in sequence]
    unordered = len(moving)
    moving += [pods[index] for index in sequence]

    @cache
    def search(states):
        placed = staying + [
            (app, home if state == OLD else state)
            for (app, home), state in zip(moving, states, strict=True)
            if state != PENDING
        ]
        steps = [
            (index, PENDING)
            for index, state in enumerate(states)
            if state == OLD and (index < unordered or {OLD, PENDING}.isdisjoint(states[:index]))
        ]
        steps += [
            (index, node)
            for index, state in enumerate(states)
            for node in nodes.keys() - removed
            if state == PENDING and fits(moving[index][0], node, placed, nodes)
        ]
        if not steps:
            return PENDING in states
        return any(search((*states[:index], state, *states[index + 1 :])) for index, state in steps)

    return search((OLD,) * len(moving))


def generate(rng):
    names = [f"a-{index}" for index in range(rng.randint(3, 5))]
    nodes = {name: {HOST: name, ZONE: rng.choice("xy")} for name in names}
    apps = [
        App(
            name,
            rng.choice([0, 1, 1, 2, 3, 4]),
            rng.choice([1, 4, 10, 15]),
            rng.choice(["", "", "", "spread", "spread", "podAntiAffinity", "podAffinity"]),
            rng.choice([HOST, ZONE]),
            rng.choice([name, name, "p"]),
        )
        for name in "pqr"
    ]
    pods = []
    for _ in range(rng.randint(4, 9)):
        app, node = rng.choice(apps), rng.choice(names)
        if fits(app, node, pods, nodes):
            pods.append((app, node))
    return nodes, pods


def generate_pools(rng):
    """Each app runs in one of two pools, and its rule may select an app of the other."""
    names = [f"a-{index}" for index in range(rng.randint(5, 7))]
    nodes = {
        name: {HOST: name, ZONE: rng.choice("xy"), "tier": "mn"[index % 2]}
        for index, name in enumerate(names)
    }
    rules = ["", "spread", "spread", "podAntiAffinity", "podAffinity"]
    apps = [
        App(name, rng.choice([1, 2, 4]), 4, rng.choice(rules), ZONE, rng.choice("pqrs"), pool)
        for name, pool in zip("pqrs", "mmnn", strict=True)
    ]
    pods = []
    for _ in range(16):
        app, node = rng.choice(apps), rng.choice(names)
        if len(pods) < 7 and fits(app, node, pods, nodes):
            pods.append((app, node))
    return nodes, pods


def consolidated(nodes, pods, **keywords):
    objects = decoded(
        [
            node_groups(a={}),
            *(plain_node(name, {GPU: GPUS}, labels) for name, labels in nodes.items()),
            *(
                running_pod(
                    f"pod-{index}",
                    node,
                    {GPU: app.gpus, "cpu": app.cpus},
                    meta={"labels": {"app": app.name}},
                    nodeSelector={"tier": app.pool} if app.pool else {},
                    **constraints(app),
                )
                for index, (app, node) in enumerate(pods)
            ),
        ]
    )
    cluster = scale_down_input(build_cluster_state(objects), objects)
    options = ScaleDownOptions(gpu_utilization_threshold=1)
    return replace(consolidation.consolidate(cluster, options, 0, **keywords), simulator=None)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("generator", "first_seed"),
    [(generate, 0), (generate, 100), (generate, 200), (generate_pools, 0)],
)
def test_proved_removals_strand_no_pod(generator, first_seed, monkeypatch, sample):
    monkeypatch.setattr(consolidation, "_REPLAYED_PODS_MAX", 0)
    moves = 0

    for seed in sample(range(first_seed, first_seed + 100)):
        nodes, pods = generator(random.Random(seed))
        result = consolidated(nodes, pods)
        sequence = [int(pod.name[4:]) for order in result.orders.values() for pod in order]
        moves += len(result.destinations)
        assert not can_strand(pods, nodes, set(result.removed) - result.orders.keys()), seed
        assert not can_strand(pods, nodes, set(result.removed), sequence), seed

    assert moves > sample.minimum(50)


@pytest.mark.exhaustive
def test_proving_the_affected_classes_gives_the_result_of_proving_all(monkeypatch, sample):
    monkeypatch.setattr(consolidation, "_REPLAYED_PODS_MAX", 0)
    clusters = [generate_pools(random.Random(seed)) for seed in sample(range(100, 300))]
    affected = [consolidated(*cluster) for cluster in clusters]

    monkeypatch.setattr(DrainBounds, "affected_by", lambda self, _: self.is_local | True)

    assert affected == [consolidated(*cluster) for cluster in clusters]


def test_the_quick_check_for_room_keeps_no_node_that_could_go(monkeypatch, sample):
    monkeypatch.setattr(consolidation, "_BUSY_FRACTION", -1)
    lack_of_room, outcomes = RemovalSimulator.lack_of_room, []

    def compared(simulator, name, pods):
        if obstacle := lack_of_room(simulator, name, pods):
            outcomes.append(simulator.evacuate(name, pods, is_dry_run=True))
        return obstacle

    monkeypatch.setattr(RemovalSimulator, "lack_of_room", compared)
    for seed in sample(range(400, 460)):
        consolidated(*generate(random.Random(seed)))

    assert len(outcomes) > sample.minimum(30)
    assert None not in outcomes


def test_spreading_pod_keeps_its_own_node_instead_of_many_others():
    """The pod on a-0 needs the only room in zone x, which any other evicted pod may take."""
    zones = ["y"] * 25 + ["x"]
    nodes = {f"a-{index}": {HOST: f"a-{index}", ZONE: zone} for index, zone in enumerate(zones)}
    names, spreading = list(nodes), App("p", 1, 1, "spread", ZONE, "p")
    small, large = App("q", 2, 1, "", ZONE, "q"), App("r", 6, 1, "", ZONE, "r")
    pods = [(spreading, "a-0"), (spreading, "a-24")]
    pods += [(small, name) for name in names[1:12]] + [(large, name) for name in names[12:]]

    result = consolidated(
        nodes, pods, extra_check=lambda name: KEPT if name in names[12:] else None
    )

    assert set(result.removed) == set(names[1:12])


@pytest.mark.exhaustive
def test_proving_a_class_once_gives_the_result_of_proving_it_for_each_subset(monkeypatch, sample):
    monkeypatch.setattr(consolidation, "_REPLAYED_PODS_MAX", 0)
    clusters = [generate(random.Random(seed)) for seed in sample(range(300, 400))]
    once = [consolidated(*cluster) for cluster in clusters]

    monkeypatch.setattr(DrainBounds, "fit_in_every_subset", lambda _, counts: counts < 0)

    assert once == [consolidated(*cluster) for cluster in clusters]


@pytest.mark.exhaustive
def test_deferring_cordons_gives_the_result_of_applying_each_at_once(monkeypatch, sample):
    seeds = sample(range(500, 560))
    clusters = [make(random.Random(seed)) for seed in seeds for make in (generate, generate_pools)]
    deferred, begin = [consolidated(*cluster) for cluster in clusters], Cordons.begin

    def begin_at_once(cordons, names):
        begin(cordons, names)
        cordons.apply()

    monkeypatch.setattr(Cordons, "begin", begin_at_once)

    assert deferred == [consolidated(*cluster) for cluster in clusters]


def test_progress_counts_the_simulated_nodes():
    nodes, progress = {name: {HOST: name} for name in ("a-0", "a-1")}, Mock()

    consolidated(nodes, [(App("p", 1, 1, "", HOST, "p"), "a-0")], progress=progress)

    assert [call.args[0] for call in progress.begin.mock_calls][:2] == [
        "Simulating removals: node 1 of 2",
        "Simulating removals: node 2 of 2",
    ]
