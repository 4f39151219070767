"""Topology domains for gangs whose pods require affinity to each other.

The first pod of such a gang decides the zone, rack or node of all the others, so the gang is tried
in each domain: first on existing nodes only, then with scale-up.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Protocol, runtime_checkable

import msgspec
import numpy as np

from springtide.base.selectors import MalformedSelectorError, compile_selector
from springtide.engine.gang_planning.domain_index import DomainIndex
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Rows
from springtide.model.gang import Gang
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod

Placer = Callable[[Sequence[Pod]], tuple[Pod, ...]]
"""Places pods and returns those that do not fit."""


class TopologyDomain(msgspec.Struct, frozen=True):
    """The existing nodes and the node groups that share one value of a topology key.

    Nodes that the groups add get the rows from `first_new` on.
    """

    rows: Rows
    groups: tuple[str, ...] = ()
    first_new: int = 0

    def current_rows(self, ledger: Ledger) -> Rows:
        """Return the rows of the domain, with those added since it was listed."""
        if not self.groups:
            return self.rows
        return np.concatenate([self.rows, np.arange(self.first_new, ledger.count)])


@runtime_checkable
class DomainTarget(Protocol):
    """A placement target that can restrict pods to one topology domain."""

    @property
    def ledger(self) -> Ledger: ...

    @property
    def tables(self) -> ClassTables: ...

    def equivalence_key(self, pod: Pod) -> PodClass:
        """Return a key shared by pods that fit the same nodes."""

    def candidates(self, pod: Pod) -> Rows:
        """Return the rows that a pod may fit."""

    def fork(self) -> None:
        """Start a nested transaction."""

    def revert(self) -> None:
        """Undo everything since the last fork."""

    def commit(self) -> None:
        """Keep everything since the last fork."""

    def domain_index(self) -> DomainIndex:
        """Return the domains of topology levels."""

    def capacities(self, pods: Sequence[Pod], domains: Sequence[Rows]) -> list[int]:
        """Return at most how many of the pods fit each set of rows."""

    def domains(self, key: str) -> list[TopologyDomain]:
        """Return the domains of a topology key."""

    def place(self, pods: Sequence[Pod], domain: TopologyDomain | None = None) -> tuple[Pod, ...]:
        """Place pods, inside the domain if one is given, and return those that do not fit."""


def list_domains(key: str, ledger: Ledger, templates: Mapping[str, Node]) -> list[TopologyDomain]:
    """Return the domains of a key, sorted by value; `templates` has a new node of each group."""
    is_hostname = key == HOSTNAME_LABEL
    members: dict[str | None, tuple[list[int], list[str]]] = {}
    for row in range(ledger.count):
        value = ledger.hostnames[row] if is_hostname else ledger.nodes[row].labels.get(key)
        members.setdefault(value, ([], []))[0].append(row)
    for group, node in templates.items():
        value = node.name if is_hostname else node.labels.get(key)
        members.setdefault(value, ([], []))[1].append(group)
    members.pop(None, None)
    return [
        TopologyDomain(np.array(rows, np.intp), tuple(groups), ledger.count)
        for _, (rows, groups) in sorted(members.items())
    ]


def colocated(gang: Gang) -> dict[str, set[str]]:
    """Return, by topology key, the uids of the pods that required affinity ties to each other."""
    pods = gang.pods
    tied: dict[str, set[str]] = {}
    for term in dict.fromkeys(term for pod in pods for term in pod.spec.neighbours.affinity):
        with suppress(MalformedSelectorError):  # The filter reports it.
            selector = compile_selector(term.selector)
            selected = [pod.uid for pod in pods if selector.matches(pod.labels)]
            owners = [pod.uid for pod in pods if term in pod.spec.neighbours.affinity]
            if selected:
                tied.setdefault(term.topology_key, set()).update(selected, owners)
    return tied


def placers(gang: Gang, target: DomainTarget) -> Iterator[Placer]:
    """Yield the ways to place a gang, the preferred one first."""
    for uids, rows in existing_domains(gang, target):
        yield partial(_place_within, target, uids, TopologyDomain(rows))
    yield target.place
    for key, uids in colocated(gang).items():
        for domain in target.domains(key):
            if domain.groups:
                yield partial(_place_within, target, uids, domain)


def existing_domains(gang: Gang, target: DomainTarget) -> Iterator[tuple[set[str], Rows]]:
    """Yield the uids of pods that must share a domain with the rows of each one worth trying."""
    for key, uids in colocated(gang).items():
        tied = [pod for pod in gang.pods if pod.uid in uids]
        needed = gang.minimum - gang.scheduled_count - (len(gang.pending) - len(tied))
        for rows in _existing(target.domains(key), tied, target, needed=needed):
            yield uids, rows


def _existing(
    domains: Sequence[TopologyDomain], pods: Sequence[Pod], target: DomainTarget, *, needed: int
) -> list[Rows]:
    """Return the rows of the domains that may take enough pods, or else of the largest one."""
    existing = [domain.rows for domain in domains if len(domain.rows)]
    if len(existing) <= 1:
        return existing
    capacities = target.capacities(pods, existing)
    # Domains that may take the whole gang come before those that take only its minimum.
    ranked = sorted(zip(capacities, existing, strict=True), key=lambda pair: -pair[0])
    enough = [rows for capacity, rows in ranked if capacity >= needed] or [ranked[0][1]]
    best = [rows for capacity, rows in ranked if capacity == ranked[0][0]]
    # Node scores choose among the best domains first.
    return [np.concatenate(best), *enough] if len(best) > 1 else enough


def _place_within(
    target: DomainTarget, uids: set[str], domain: TopologyDomain, pods: Sequence[Pod]
) -> tuple[Pod, ...]:
    # A pod without affinity of its own is one that the others follow, so it goes first.
    tied = [pod for pod in pods if pod.uid in uids]
    unplaced = target.place(
        sorted(tied, key=lambda pod: bool(pod.spec.neighbours.affinity)), domain
    )
    free = [pod for pod in pods if pod.uid not in uids]
    return (*unplaced, *target.place(free)) if free else unplaced
