"""The placement target of gang scheduling, with transactional placement."""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache
from itertools import chain
from typing import Protocol

from springtide.engine.gang_planning.bounds import upper_bounds
from springtide.engine.gang_planning.domain_index import DomainIndex
from springtide.engine.gang_planning.domains import (
    DomainTarget,
    Placer,
    TopologyDomain,
    colocated,
    list_domains,
    placers,
)
from springtide.engine.gang_planning.packing import packers
from springtide.engine.gang_planning.topology import topology_key
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Rows
from springtide.model.gang import Gang
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod


class PlacementTarget(Protocol):
    """Places pods, with nested fork, revert and commit.

    With `has_cross_node_effects`, a placement can make other pods feasible, as with pod affinity.
    """

    @property
    def has_cross_node_effects(self) -> bool: ...

    def equivalence_key(self, pod: Pod) -> Hashable:
        """Return a key shared by pods that fit the same nodes."""

    def place(self, pods: Sequence[Pod]) -> tuple[Pod, ...]:
        """Place as many pods as fit and return the rest."""

    def fork(self) -> None:
        """Start a nested transaction."""

    def revert(self) -> None:
        """Undo everything since the last fork."""

    def commit(self) -> None:
        """Keep everything since the last fork."""


@contextmanager
def trial(target: PlacementTarget) -> Iterator[None]:
    """Fork, and always revert on exit."""
    target.fork()
    try:
        yield
    finally:
        target.revert()


def has_alternatives(gang: Gang, target: PlacementTarget) -> bool:
    """Return whether it can matter in which order, or in which domain, the pods are placed."""
    keys = {target.equivalence_key(pod) for pod in gang.pods}
    return bool(len(keys) > 1 or colocated(gang)) and isinstance(target, DomainTarget)


def alternatives(gang: Gang, target: PlacementTarget) -> Iterable[Placer]:
    """Return the ways to place a gang, the preferred one first."""
    if not has_alternatives(gang, target):
        return (target.place,)
    assert isinstance(target, DomainTarget)
    return chain(placers(gang, target), packers(gang, target))


def equivalence_key(gang: Gang, target: PlacementTarget) -> Hashable:
    """Return a key shared by gangs that get the same result on this target."""
    tasks = {task.name for task in gang.tasks}
    return (
        gang.minimum - gang.scheduled_count,
        gang.tasks,
        topology_key(gang),
        tuple(
            (target.equivalence_key(member.pod), member.task if member.task in tasks else "")
            for member in gang.pending
        ),
    )


class ExistingNodes:
    """A `PlacementTarget` limited to existing nodes, chosen as the planner would."""

    def __init__(self, tables: ClassTables, overlay: Overlay, classifier: PodClassifier) -> None:
        self.ledger = overlay.ledger
        self.tables = tables
        self._overlay = overlay
        self._classifier = classifier
        self.domain_index = cache(lambda: DomainIndex(self.ledger))

    @property
    def has_cross_node_effects(self) -> bool:
        return self._classifier.has_inter_pod_rules or self.tables.has_shared_devices

    def equivalence_key(self, pod: Pod) -> PodClass:
        return self._classifier.classify(pod)

    def candidates(self, pod: Pod) -> Rows:
        return self.tables.candidates(self._classifier.classify(pod))

    def capacities(self, pods: Sequence[Pod], domains: Sequence[Rows]) -> list[int]:
        """Return at most how many of the pods fit each set of rows."""
        return upper_bounds(pods, domains, self.tables, self._classifier)

    def domains(self, key: str) -> list[TopologyDomain]:
        return list_domains(key, self.ledger, {})

    def place(self, pods: Sequence[Pod], domain: TopologyDomain | None = None) -> tuple[Pod, ...]:
        among = None if domain is None else domain.rows
        return fill_nodes(pods, self.tables, self._overlay, self._classifier, among=among).unplaced

    def fork(self) -> None:
        self._overlay.fork()

    def revert(self) -> None:
        self._overlay.revert()

    def commit(self) -> None:
        self._overlay.commit()
