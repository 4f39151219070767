"""Helpers for scoring a pod on a few nodes."""

from collections.abc import Mapping, Sequence

import numpy as np

from springtide.base import quantity
from springtide.engine.placement.classes import bound_holding
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.engine.scheduler.scoring.interface import ScoreResult
from springtide.engine.scheduler.scoring.pod_info import build_scoring_info
from springtide.engine.scheduler.scoring.runner import NodeScores, PluginScores, ScoreRunner
from springtide.model.columns import Int64
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL, Node, NodeImage
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS, InterPodConstraints
from springtide.model.pod_label_index import to_indexed_pod
from springtide.model.preferences import NO_PREFERENCES, Preferences
from springtide.model.storage import StorageObjects

Amounts = Mapping[str, str]


def node(
    name: str = "node",
    amounts: Amounts | None = None,
    *,
    labels: Mapping[str, str] | None = None,
    images: Mapping[str, int] | None = None,
) -> Node:
    """Return a node with these amounts of resources, and images by name with their sizes in MiB."""
    return Node(
        name=name,
        labels={HOSTNAME_LABEL: name} if labels is None else labels,
        allocatable=_quantities(amounts or {}),
        images=tuple(NodeImage((name,), size * 2**20) for name, size in (images or {}).items()),
    )


def pod(
    *containers: Amounts,
    name: str = "pending",
    on: str = "",
    labels: Mapping[str, str] | None = None,
    neighbours: InterPodConstraints = NO_INTER_POD_CONSTRAINTS,
    preferences: Preferences = NO_PREFERENCES,
) -> Pod:
    """Return a pod with one container per request."""
    return Pod(
        namespace="default",
        name=name,
        uid=name,
        spec=PodSpec(
            containers=tuple(
                Container(name="any", requests=_quantities(amounts)) for amounts in containers
            ),
            neighbours=neighbours,
        ),
        labels=labels or {},
        node_name=on,
        preferences=preferences,
    )


def _quantities(amounts: Amounts) -> tuple[tuple[str, quantity.Quantity], ...]:
    return tuple((name, quantity.parse(text)) for name, text in sorted(amounts.items()))


def ledger_of(nodes: Sequence[Node], running: Sequence[Pod] = ()) -> Ledger:
    """Return a ledger with the running pods' usage and preferred affinity."""
    ledger = Ledger()
    for live_node in nodes:
        ledger.add_node(live_node)
    for bound in running:
        indexed = to_indexed_pod(bound, with_weighted_terms=True)
        ledger.hold(bound_holding(bound, ledger.rows[bound.node_name], indexed_pod=indexed))
    return ledger


def scores(
    pending: Pod,
    nodes: Sequence[Node],
    running: Sequence[Pod] = (),
    config: ScoringConfig | None = None,
    *,
    storage: StorageObjects | None = None,
) -> NodeScores:
    """Return the scores of all nodes."""
    ledger = ledger_of(nodes, running)
    scoring = ScoreRunner(config, storage)
    return scoring.score(build_scoring_info(pending), ledger, np.arange(ledger.count))


def of_plugin(name: str, result: NodeScores) -> PluginScores:
    (plugin,) = (entry for entry in result.plugins if entry.name == name)
    return plugin


def values(column: Int64) -> list[int]:
    items: list[int] = column.tolist()
    return items


class FixedScorer:
    def __init__(self, name: str, result: ScoreResult) -> None:
        self.name = name
        self._result = result

    def score(self, *_: object) -> ScoreResult:
        return self._result
