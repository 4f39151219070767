"""The ground that gangs are placed on: somewhere that pods are put, and taken away again."""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Protocol

from springtide.engine.gang.bounds import upper_bounds
from springtide.engine.gang.domains import (
    DomainTarget,
    Placer,
    TopologyDomain,
    list_domains,
    placers,
)
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Rows
from springtide.model.gang import Gang
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod


class PlacementTarget(Protocol):
    """Where pods are placed.

    With `is_moving`, a placement may also make room for others, because rules read other pods.
    """

    @property
    def is_moving(self) -> bool: ...

    def likeness(self, pod: Pod) -> Hashable:
        """Return what a pod has in common with those that find room wherever it does."""

    def place(self, pods: Sequence[Pod]) -> tuple[Pod, ...]:
        """Place what fits, hold it, and return the pods that fit nowhere."""

    def fork(self) -> None:
        """Open a level that can be reverted or committed."""

    def revert(self) -> None:
        """Undo everything since the last fork."""

    def commit(self) -> None:
        """Keep everything since the last fork."""


@contextmanager
def trial(ground: PlacementTarget) -> Iterator[None]:
    """Open a level that is reverted at the end, whatever happens inside."""
    ground.fork()
    try:
        yield
    finally:
        ground.revert()


def alternatives(gang: Gang, ground: PlacementTarget) -> Iterable[Placer]:
    """Return the ways to place a gang, the preferred one first."""
    return placers(gang, ground) if isinstance(ground, DomainTarget) else (ground.place,)


def equivalence_key(gang: Gang, ground: PlacementTarget) -> Hashable:
    """Return what gangs have in common that fare alike on this ground."""
    tasks = {task.name for task in gang.tasks}
    return (
        gang.minimum - gang.standing,
        gang.tasks,
        tuple(
            (ground.likeness(member.pod), member.task if member.task in tasks else "")
            for member in gang.waiting
        ),
    )


class ExistingNodes:
    """The nodes that are there, as a ground: pods go where the plan would put them."""

    def __init__(self, tables: ClassTables, overlay: Overlay, classifier: PodClassifier) -> None:
        self._tables = tables
        self._overlay = overlay
        self._classifier = classifier

    @property
    def is_moving(self) -> bool:
        """Return whether a placement may make room for other pods."""
        return self._classifier.has_rules_between or self._tables.has_shared_devices

    def likeness(self, pod: Pod) -> Hashable:
        """Return the pod's class."""
        return self._classifier.classify(pod)

    def capacities(self, pods: Sequence[Pod], domains: Sequence[Rows]) -> list[int]:
        """Return at most how many of the pods fit each set of rows."""
        return upper_bounds(pods, domains, self._tables, self._classifier)

    def domains(self, key: str) -> list[TopologyDomain]:
        """Return the domains of a topology key."""
        return list_domains(key, self._overlay.ledger, {})

    def place(self, pods: Sequence[Pod], domain: TopologyDomain | None = None) -> tuple[Pod, ...]:
        """Place what fits, hold it, and return the pods that fit nowhere."""
        among = None if domain is None else domain.rows
        return fill_nodes(pods, self._tables, self._overlay, self._classifier, among=among).left

    def fork(self) -> None:
        """Open a level that can be reverted or committed."""
        self._overlay.fork()

    def revert(self) -> None:
        """Undo everything since the last fork."""
        self._overlay.revert()

    def commit(self) -> None:
        """Keep everything since the last fork."""
        self._overlay.commit()
