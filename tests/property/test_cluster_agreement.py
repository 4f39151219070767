"""All filter plugins together match the reference on seeded clusters of hundreds of nodes.

The size exercises column growth, shared caches and plugin interactions.
"""

import random
from collections.abc import Iterator, Sequence

import numpy as np
import pytest
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass, PodClassifier, bound_holding
from springtide.engine.placement.result import holding_of
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.scheduler.framework.interface import (
    FilterPlugin,
    PreFilterSkip,
    PreFilterSuccess,
    select_rows,
)
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.pod_label_index import to_indexed_pod
from tests.property.random_clusters import KEYS, NAMESPACES, RandomCluster, random_cluster
from tests.support.reference import framework as reference
from tests.support.sampling import sampled

RULES = (
    "NodeName",
    "NodeUnschedulable",
    "TaintToleration",
    "NodeAffinity",
    "NodePorts",
    "NodeResourcesFit",
    "VolumeRestrictions",
    "NodeVolumeLimits",
    "VolumeBinding",
    "VolumeZone",
    "PodTopologySpread",
    "InterPodAffinity",
)
CONFIG = FrameworkConfig()
NODES, RUNNING = 300, 3000


class Twin:
    """One cluster twice: as an overlay with its tables, and as plain lists with their history."""

    def __init__(self, cluster: RandomCluster) -> None:
        self.storage = cluster.storage
        self.overlay = Overlay(ledger_of(cluster.nodes, cluster.running))
        self.tables = ClassTables(self.overlay.ledger, Framework(CONFIG, cluster.storage), {})
        self.classify = PodClassifier({}, keys=KEYS).classify
        self._states: list[tuple[list[Node], dict[str, Pod]]] = [
            (list(cluster.nodes), {pod.uid: pod for pod in cluster.running})
        ]

    @property
    def nodes(self) -> list[Node]:
        return self._states[-1][0]

    @property
    def running(self) -> dict[str, Pod]:
        return self._states[-1][1]

    def fork(self) -> None:
        self.overlay.fork()
        self._states.append((list(self.nodes), dict(self.running)))

    def revert(self) -> None:
        if self.overlay.depth:
            self.overlay.revert()
            self._states.pop()

    def commit(self) -> None:
        # The outermost fork stays open, so that everything can be taken back.
        if self.overlay.depth > 1:
            self.overlay.commit()
            self._states[-2:] = self._states[-1:]

    def add(self, node: Node) -> None:
        self.overlay.add_node(node)
        self.nodes.append(node)

    def add_like(self, node: Node, name: str) -> None:
        """Add another node that is as this one but for its name, as a plan does."""
        self.overlay.add_node(node, name=name)
        self.nodes.append(replace(node, name=name, labels={**node.labels, HOSTNAME_LABEL: name}))

    def place(self, pod: Pod) -> None:
        """Place the pod on the first feasible node, if any."""
        pod_class = self.classify(pod)
        placement = self.tables.first_fit(pod_class, self.tables.candidates(pod_class))
        if placement is not None and pod.uid not in self.running:
            self.overlay.hold(holding_of(pod.uid, pod_class, placement))
            self.running[pod.uid] = replace(pod, node_name=self.nodes[placement.row].name)

    def release(self, uid: str) -> None:
        if uid in self.running:
            self.overlay.release(uid)
            del self.running[uid]

    def statuses(self, pod: Pod) -> dict[str, reference.Status | None]:
        """Return each node's status from the class tables."""
        pod_class = self.classify(pod)
        codes = self.tables.table(pod_class).code
        return {
            node.name: None if codes[row] == FITS else self._status(pod_class, row)
            for row, node in enumerate(self.nodes)
        }

    def expected(self, pod: Pod) -> dict[str, reference.Status | None]:
        """Return each node's status from the reference."""
        running = list(self.running.values())
        return reference.verdicts(
            pod, self.nodes, running, CONFIG, namespaces=NAMESPACES, storage=self.storage
        )

    def all_statuses(self, cluster: RandomCluster) -> list[dict[str, reference.Status | None]]:
        """Return the class tables' statuses for every kind of pod."""
        return [self.statuses(pod) for pod in cluster.pending]

    def all_expected(self, cluster: RandomCluster) -> list[dict[str, reference.Status | None]]:
        """Return the reference's statuses for every kind of pod."""
        return [self.expected(pod) for pod in cluster.pending]

    def _status(self, pod_class: PodClass, row: int) -> reference.Status:
        rejection = self.tables.rejection(pod_class, row)
        return rejection.rule, rejection.is_unresolvable, rejection.reasons


def ledger_of(nodes: Sequence[Node], running: Sequence[Pod]) -> Ledger:
    ledger = Ledger()
    ledger.namespaces = NAMESPACES
    for node in nodes:
        ledger.add_node(node)
    rows = [(pod, ledger.rows[pod.node_name]) for pod in running]
    ledger.hold_all(
        [bound_holding(pod, row, indexed_pod=to_indexed_pod(pod, KEYS)) for pod, row in rows]
    )
    return ledger


STEPS = ("fork", "revert", "commit", "add", "like", "place", "place", "place", "release")


def apply_random_step(
    twin: Twin, cluster: RandomCluster, rng: random.Random, steps: Sequence[str] = STEPS
) -> None:
    match rng.choice(steps):
        case "fork":
            twin.fork()
        case "revert":
            twin.revert()
        case "commit":
            twin.commit()
        case "add":
            twin.add(cluster.another_node())
        case "like":
            twin.add_like(rng.choice(cluster.nodes), f"new-{len(twin.nodes)}")
        case "place":
            pod = rng.choice(rng.choice((cluster.pending, cluster.absent)))
            for _ in range(rng.randint(1, 10)):
                twin.place(cluster.replica(pod))
        case _:
            for uid in rng.sample(sorted(twin.running), 20):
                twin.release(uid)


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(4)))
def test_tables_match_the_reference_after_every_step(seed: int) -> None:
    cluster, rng = random_cluster(seed, nodes=NODES, running=RUNNING), random.Random(seed)
    twin = Twin(cluster)
    tracked = rng.sample(cluster.pending, 6)

    for _ in range(8):
        apply_random_step(twin, cluster, rng)
        for pod in (rng.choice(tracked), rng.choice(cluster.pending)):
            assert twin.statuses(pod) == twin.expected(pod), pod.name

    twin.overlay.ledger.check()


@pytest.mark.exhaustive
def test_every_class_stays_correct_through_forks_and_reverts() -> None:
    cluster, rng = random_cluster(9, nodes=120, running=600), random.Random(9)
    twin = Twin(cluster)
    before = twin.all_statuses(cluster)
    twin.fork()
    for pod in cluster.absent:
        twin.place(cluster.replica(pod))
    placed, expected = twin.all_statuses(cluster), twin.all_expected(cluster)
    twin.fork()
    for _ in range(30):
        apply_random_step(twin, cluster, rng, ("place", "release", "add", "like", "fork", "commit"))
    later, expected_later = twin.all_statuses(cluster), twin.all_expected(cluster)

    while twin.overlay.depth:
        twin.revert()

    assert placed == expected
    assert placed != before
    assert later == expected_later
    assert twin.all_statuses(cluster) == before


@pytest.mark.parametrize("seed", sampled(range(10, 13)))
def test_every_plugin_alone_matches_the_reference(seed: int, sample) -> None:
    cluster = random_cluster(seed, nodes=NODES, running=RUNNING)
    ledger = ledger_of(cluster.nodes, cluster.running)
    plugins = {plugin.name: plugin for plugin in Framework(CONFIG, cluster.storage).plugins}

    for pod in sample(cluster.unrejected()):
        expected = reference.statuses_by_plugin(
            pod,
            cluster.nodes,
            cluster.running,
            CONFIG,
            namespaces=NAMESPACES,
            storage=cluster.storage,
        )
        actual = {name: list(plugin_statuses(plugins[name], pod, ledger)) for name in RULES}

        assert actual == expected


def plugin_statuses(
    plugin: FilterPlugin, pod: Pod, ledger: Ledger
) -> Iterator[reference.Status | None]:
    """Yield one plugin's status per row."""
    prepared = plugin.prepare(build_pod_info(pod, with_identity=True), ledger)
    if isinstance(prepared, PreFilterSkip):
        yield from [None] * ledger.count
        return
    assert isinstance(prepared, PreFilterSuccess)
    outcome = prepared.check.evaluate(ledger, select_rows(np.arange(ledger.count)))
    for row in range(ledger.count):
        if outcome is None or not outcome.rejected[row]:
            yield None
        else:
            bits = 1 if outcome.detail is None else int(outcome.detail[row])
            yield plugin.name, bool(outcome.unresolvable[row]), prepared.check.reasons(bits)
