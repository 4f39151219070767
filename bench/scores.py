"""Time to score 5,000 nodes with 150,000 pods.

All pods have preferred spread and anti-affinity. The first pod of a class counts all pods; later
ones update incrementally. The naive reference scans all pods per node, so it runs on a smaller
cluster.
"""

from collections.abc import Iterator

import numpy as np

from bench.figure import Figure, cpu_s
from springtide.base import quantity
from springtide.base.selectors import label_selector
from springtide.engine.placement.classes import bound_holding
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.engine.scheduler.scoring.pod_info import build_scoring_info
from springtide.engine.scheduler.scoring.runner import ScoreRunner
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL, Node, NodeImage
from springtide.model.overlay import Overlay
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints, SpreadConstraint
from springtide.model.pod_label_index import to_indexed_pod
from springtide.model.preferences import Preferences, PreferredPods
from tests.support.reference import scores as reference

NODES, APPS, REPLICAS, ZONES, IMAGES = 5_000, 1_500, 100, 3, 50
ROUNDS = 40
PLAIN_NODES = 50
"""The reference would take minutes on all nodes."""
ZONE = "topology.kubernetes.io/zone"


def measure() -> Iterator[Figure]:
    ledger = _ledger()
    rows = np.arange(ledger.count)
    scoring, overlay = ScoreRunner(), Overlay(ledger)
    pods = [_pod(app, REPLICAS) for app in range(ROUNDS)]
    infos = [build_scoring_info(pod) for pod in pods]
    first_s = cpu_s(lambda: [scoring.score(info, ledger, rows) for info in infos]) / ROUNDS
    yield Figure("uncached class", first_s * 1e3, "ms", f"{NODES} nodes, {APPS * REPLICAS} pods")

    def place_and_score() -> None:
        for info, pod in zip(infos, pods, strict=True):
            overlay.fork()
            scores = scoring.score(info, ledger, rows)
            indexed = to_indexed_pod(pod, with_weighted_terms=True)
            overlay.hold(bound_holding(pod, scores.best(), indexed_pod=indexed))
            scoring.score(info, ledger, rows)
            overlay.revert()

    next_s = cpu_s(place_and_score, repeat=5) / ROUNDS / 2
    count = len(scoring.score(infos[0], ledger, rows).plugins)
    yield Figure("cached class", next_s * 1e3, "ms", f"{count} plugins on {NODES} nodes")
    plain_s = _plain_s(pods[0], ledger)
    note = f"{plain_s:.0f} s for {NODES} nodes, in clusters of {PLAIN_NODES}"
    yield Figure("speed-up over per-node loop", plain_s / next_s, "times", note)


def _ledger() -> Ledger:
    ledger = Ledger()
    for node in _nodes():
        ledger.add_node(node)
    ledger.hold_all(
        [
            bound_holding(pod, ledger.rows[pod.node_name], indexed_pod=indexed)
            for app in range(APPS)
            for indexed in [to_indexed_pod(_pod(app, 0), with_weighted_terms=True)]
            for pod in (_pod(app, index) for index in range(REPLICAS))
        ]
    )
    return ledger


def _plain_s(pod: Pod, ledger: Ledger) -> float:
    """Extrapolate the reference's time from a small cluster with the same pod density."""
    nodes = ledger.nodes[:PLAIN_NODES]
    share = NODES // PLAIN_NODES
    running = [
        _pod(app, 0, on=nodes[app % PLAIN_NODES].name) for app in range(APPS * REPLICAS // share)
    ]
    inputs = reference.ScoreInput(
        pod=pod, nodes=nodes, running=running, feasible=nodes, namespaces={}
    )
    return cpu_s(lambda: reference.scores(inputs, ScoringConfig())) * share


def _nodes() -> list[Node]:
    amounts = tuple(
        (name, quantity.parse(text))
        for name, text in (("cpu", "64"), ("memory", "256Gi"), ("pods", "110"))
    )
    return [
        Node(
            name=f"node-{index}",
            labels={HOSTNAME_LABEL: f"node-{index}", ZONE: f"zone-{index % ZONES}"},
            allocatable=amounts,
            images=tuple(
                NodeImage((f"registry/app-{(index + image) % APPS}:1",), (50 + image) * 2**20)
                for image in range(IMAGES)
            ),
        )
        for index in range(NODES)
    ]


_SPECS: dict[int, tuple[PodSpec, Preferences]] = {}


def _pod(app: int, index: int, *, on: str = "") -> Pod:
    spec, preferences = _SPECS.get(app) or _SPECS.setdefault(app, _spec_and_preferences(app))
    name = f"app-{app}-{index}"
    return Pod(
        namespace=f"team-{app % 40}",
        name=name,
        uid=name,
        labels={"app": f"app-{app}"},
        spec=spec,
        preferences=preferences,
        node_name=on or f"node-{(app * 7 + index * 49) % NODES}",
    )


def _spec_and_preferences(app: int) -> tuple[PodSpec, Preferences]:
    selector = label_selector({"app": f"app-{app}"})
    spread = tuple(
        SpreadConstraint(max_skew=1, topology_key=key, is_hard=False, selector=selector)
        for key in (HOSTNAME_LABEL, ZONE)
    )
    requests = (("cpu", quantity.parse(f"{100 + app % 10}m")),)
    term = AffinityTerm(topology_key=HOSTNAME_LABEL, selector=selector)
    return (
        PodSpec(
            containers=(Container(name="main", requests=requests),),
            neighbours=InterPodConstraints(spread=spread),
        ),
        Preferences(away=(PreferredPods(100, term),), images=(f"registry/app-{app}:1",)),
    )
