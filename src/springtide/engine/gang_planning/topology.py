"""Places a gang under its topology constraint, block by block.

A block takes the existing domain that runs most of its pods, and among those the fullest, as Kueue
and kube-scheduler do. New nodes only extend that domain, because the scheduler would not wait for
another. If no existing domain runs the block's minimum, the cheapest one to complete is chosen.
"""

from collections import Counter
from collections.abc import Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Final, NamedTuple

import msgspec
import numpy as np

from springtide.base.formatting import join_truncated, pluralize
from springtide.engine.gang_planning.bounds import sums
from springtide.engine.gang_planning.domain_index import Cost, Domain, DomainIndex
from springtide.engine.gang_planning.domains import DomainTarget, TopologyDomain
from springtide.engine.gang_planning.packing import free_amounts, packers, pod_size
from springtide.engine.gang_planning.tally import GangTally, is_met, required_pods, tally
from springtide.model.gang import Gang, GangMember
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod import Pod
from springtide.model.topology import (
    ANYWHERE,
    UNKNOWN,
    ChosenDomain,
    TopologyBlock,
    TopologyLevel,
)

_EXPLAINED_MAX: Final = 16
"""The domains that are tried to find the one that comes closest."""


class Cause(NamedTuple):
    """Why a gang does not fit, as a clause. If it `lacks_room` in every domain, that follows "it"."""

    text: str = ""
    lacks_room: bool = False


class _Option(msgspec.Struct, eq=False):
    """A domain that takes at most `room` pods of a block, at a `cost` if that is known."""

    domain: Domain
    room: int
    cost: Cost | None = None


_Options = dict[Hashable, list[_Option]]
"""What equal blocks in one domain learn from each other. Room only shrinks meanwhile."""


class TopologySearch:
    """Works on the pending pods of one gang. `previous` has the rows to return to, by UID."""

    def __init__(
        self, gang: Gang, target: DomainTarget, previous: Mapping[str, int] | None = None
    ) -> None:
        assert gang.topology is not None
        self._gang = gang
        self._root = gang.topology
        self._target = target
        self._index = target.domain_index()
        self._holdings = target.ledger.holdings
        self._previous = previous or {}
        self._pods = {pod.uid: pod for pod in gang.pods}
        self._optional = self._pods.keys() - {pod.uid for pod in required_pods(gang)}

    def place(self) -> bool:
        """Place at least the gang's minimum and as many more pods as fit, or nothing."""
        everything = self._index.everything
        is_placed = self._place(self._root, everything, {}, grows=bool(everything.groups))
        return is_placed or is_met(self._gang, self._pods)

    def left_out(self) -> tuple[Pod, ...]:
        """Return the pods that have no node."""
        return tuple(pod for pod in self._gang.pods if pod.uid not in self._holdings)

    def shortfall(self) -> tuple[GangTally, Cause]:
        """Return how many pods the best existing domain runs, and what it lacks."""
        with self._trial():
            cause = self._explain(self._root, self._index.everything)
            counts = tally(self._gang, self._unplaced())
        fallback = Cause("its other pods do not fit beside those that must share a domain")
        return counts, cause if cause.text else fallback

    def chosen(self) -> tuple[ChosenDomain, ...]:
        """Return the domains of the blocks, from the outermost to the first that labels select."""
        counts = Counter[tuple[TopologyLevel, str, bool]]()
        blocks = [self._root]
        for block in blocks:
            rows = self._rows(block)
            names = self._index.shared(block.level, rows) if block.level and rows else set()
            if block.level and (name := min(names, default=ANYWHERE)) != ANYWHERE:
                is_new_node = self._index.is_new(rows[0]) and name in self._target.ledger.rows
                counts[block.level, name, is_new_node] += len(rows)
                if block.level.labels(name):
                    continue
            blocks += block.blocks
        return tuple(
            ChosenDomain(
                level=level.name,
                name=name,
                pods=count,
                node_labels={} if is_new_node else dict(level.labels(name)),
            )
            for (level, name, is_new_node), count in counts.items()
        )

    def _place(self, block: TopologyBlock, scope: Domain, cache: _Options, *, grows: bool) -> bool:
        if not (pods := self._pending(block)):
            return self._is_valid(block)
        # Blocks whose pods run or return somewhere differ from all others.
        is_tied = self._rows(block) or any(pod.uid in self._previous for pod in pods)
        key = id(block) if is_tied else (_shape(block), *map(self._target.equivalence_key, pods))
        existing = key, self._target.ledger.count
        if existing not in cache:
            cache[existing] = self._options(block, scope)
        if (domain := self._take_existing(block, cache[existing])) is not None:
            if grows and domain.groups and self._pending(block):
                self._attempt(block, domain, grows=True, keeps=1)
            return True
        if not grows:
            return False
        if key not in cache:
            cache[key] = [_Option(o.domain, len(pods)) for o in cache[existing] if o.domain.groups]
        return self._take_cheapest(block, cache[key])

    def _options(self, block: TopologyBlock, scope: Domain) -> list[_Option]:
        """Return the domains that are open to a block, best first."""
        index, pods = self._index, self._pending(block)
        domains: Sequence[Domain] = (
            [scope] if block.level is None else index.split(scope, block.level)
        )
        if block.level is not None and (taken := self._rows(block)):
            names = index.shared(block.level, taken)
            domains = [domain for domain in domains if domain.name in names]
        rows = [index.rows(domain) for domain in domains]
        rooms = self._target.capacities(pods, rows) if pods else [0] * len(rows)
        if not pods or len(domains) <= 1:
            return list(map(_Option, domains, rooms, strict=False))
        candidates = self._target.candidates(pods[0])
        free, wanted = np.zeros((2, self._target.ledger.count), np.int64)
        free[candidates] = free_amounts(self._target, pods[0], candidates)
        for pod in pods if self._previous else ():
            if (row := self._previous.get(pod.uid)) is not None:
                wanted[row] += 1
        order = np.lexsort((sums(free, rows), -sums(wanted, rows), np.negative(rooms)))
        return [_Option(domains[position], rooms[position]) for position in order.tolist()]

    def _take_existing(self, block: TopologyBlock, options: Sequence[_Option]) -> Domain | None:
        needed = max(block.minimum, 1) - len(self._rows(block))
        most = max((option.room for option in options), default=0)
        best: _Option | None = None
        for option in options:
            if option.room < needed or (best is not None and option.room <= best.room):
                continue
            option.room, _ = self._attempt(block, option.domain, grows=False, keeps=most)
            if option.room >= most:
                return option.domain
            if option.room >= needed and option.room > (-1 if best is None else best.room):
                best = option
        if best is None or self._attempt(block, best.domain, grows=False, keeps=0)[0] < 0:
            return None
        return best.domain

    def _take_cheapest(self, block: TopologyBlock, options: list[_Option]) -> bool:
        for option in options if len(options) > 1 else ():
            if option.cost is None:
                option.room, option.cost = self._attempt(block, option.domain, grows=True)
        for option in sorted(options, key=lambda option: (-option.room, option.cost)):
            option.cost = None
            if option.room > 0 and self._attempt(block, option.domain, grows=True, keeps=1)[0] > 0:
                return True
            options.remove(option)
        return False

    def _attempt(
        self, block: TopologyBlock, domain: Domain, *, grows: bool, keeps: int | None = None
    ) -> tuple[int, Cost]:
        """Return how many pods a domain takes, or -1, and the cost. At least `keeps` stay there."""
        before, (price, nodes) = len(self._rows(block)), self._index.cost()
        self._target.fork()
        self._fill(block, domain, grows=grows)
        count = len(self._rows(block)) - before if self._is_valid(block) else -1
        price_after, nodes_after = self._index.cost()
        if keeps is not None and count >= keeps:
            self._target.commit()
        else:
            self._target.revert()
        return count, (round(price_after - price, 6), nodes_after - nodes)

    def _fill(self, block: TopologyBlock, domain: Domain, *, grows: bool) -> None:
        if domain.name == UNKNOWN:
            self._place_pods(self._pending(block), domain, grows=grows)
            return
        cache: _Options = {}
        for inner in block.blocks:
            if inner.is_required:
                self._place(inner, domain, cache, grows=grows)
        self._place_pods(self._pending(block, is_own=True), domain, grows=grows)
        for inner in block.blocks:
            if not inner.is_required:
                self._place(inner, domain, cache, grows=grows)

    def _place_pods(self, pods: Sequence[Pod], domain: Domain, *, grows: bool) -> None:
        if not pods:
            return
        target, rows = self._target, self._index.rows(domain)
        if not grows and len(set(map(target.equivalence_key, pods))) > 1:
            target.fork()
            if not target.place(pods, TopologyDomain(rows)):
                target.commit()
                return
            target.revert()
            members = tuple(map(GangMember, pods))
            whole = Gang(api="", namespace="", name="", minimum=len(pods), pending=members)
            if place := next(packers(whole, target, rows), None):
                place(pods)
                return
        groups = domain.groups if grows else ()
        target.place(pods, TopologyDomain(rows, groups, target.ledger.count))

    def _is_valid(self, block: TopologyBlock) -> bool:
        """Return whether a block has its minimum in one domain, and so has each one inside it."""
        if not (rows := self._rows(block)):
            return block.minimum <= 0 and not block.members
        return (
            len(rows) >= block.minimum
            and (block.level is None or bool(self._index.shared(block.level, rows)))
            and all(
                self._is_valid(inner)
                for inner in block.blocks
                if inner.is_required or self._has_placed(inner)
            )
            and (block is not self._root or is_met(self._gang, self._unplaced()))
        )

    def _explain(self, block: TopologyBlock, scope: Domain) -> Cause:
        """Fill the best domain as far as possible, and return why that is not enough."""
        level, was_running = block.level, bool(self._rows(block))
        if len(block.members) < block.minimum:
            return Cause(
                f"a block needs {pluralize(block.minimum, 'pod')}, but has {len(block.members)}"
            )
        if not (options := self._options(block, scope)):
            assert level is not None
            if was_running:
                return Cause(f"its running pods are not in one {level.name}; restart the job")
            return Cause(f"needs one {level.name}, but no node is in any", lacks_room=True)
        best = max(options[:_EXPLAINED_MAX], key=lambda option: self._count(block, option.domain))
        self._fill(block, best.domain, grows=False)
        stuck = (
            inner
            for inner in sorted(block.blocks, key=lambda inner: not inner.is_required)
            if (inner.is_required or self._pending(inner)) and not self._is_valid(inner)
        )
        inside = next((self._explain(inner, best.domain) for inner in stuck), Cause())
        needed, count = max(block.minimum, 1), len(self._rows(block))
        if level is None or (inside.text and (count >= needed or best.domain.name == ANYWHERE)):
            return inside
        need = f"needs {pluralize(needed, 'pod')} in one {level.name}"
        if not count:
            return Cause(f"{need}, but none has room for any", lacks_room=True)
        where = "its own" if was_running else "the best"
        if best.domain.name != ANYWHERE:
            where += f", {best.domain.name},"
        text = f"{need}; {where} has room for {count}"
        text += (
            f", which is {needed - count} short" if count < needed else ", but not for each task"
        )
        return Cause(
            f"{text}; there it {inside.text}" if inside.lacks_room else text, lacks_room=True
        )

    def _count(self, block: TopologyBlock, domain: Domain) -> int:
        with self._trial():
            self._fill(block, domain, grows=False)
            return len(self._rows(block))

    @contextmanager
    def _trial(self) -> Iterator[None]:
        self._target.fork()
        try:
            yield
        finally:
            self._target.revert()

    def _pending(self, block: TopologyBlock, *, is_own: bool = False) -> list[Pod]:
        """Return the pods to place: those that the gang needs first, and then the largest."""
        uids = block.pods if is_own else block.members
        pods = [self._pods[uid] for uid in uids if uid in self._pods and uid not in self._holdings]
        pods.sort(key=lambda pod: pod_size(self._target, pod), reverse=True)
        # A pod with affinity may fit only once the pod that it follows has a node.
        pods.sort(key=lambda pod: (pod.uid in self._optional, bool(pod.spec.neighbours.affinity)))
        return pods

    def _rows(self, block: TopologyBlock) -> list[int]:
        """Return the row of each pod of a block that runs or has been placed."""
        return [self._holdings[uid].row for uid in block.members if uid in self._holdings]

    def _unplaced(self) -> set[str]:
        return {uid for uid in self._pods if uid not in self._holdings}

    def _has_placed(self, block: TopologyBlock) -> bool:
        return any(uid in self._pods and uid in self._holdings for uid in block.members)


def topology_key(gang: Gang) -> Hashable:
    """Return a key that gangs share if their constraints are equal, pod for pod."""
    if gang.topology is None:
        return None
    if gang.scheduled_count or gang.blocked:
        return gang.identity
    positions = {pod.uid: position for position, pod in enumerate(gang.pods)}
    return _shape(gang.topology), *map(positions.get, gang.topology.members)


def scale_up_obstacle(block: TopologyBlock, index: DomainIndex, groups: Sequence[str]) -> str:
    """Return why these groups, whose nodes fit the pods, do not help, as a sentence without a stop."""
    levels = dict.fromkeys(inner.level for inner in block.walk() if inner.level is not None)
    unknown: dict[str, TopologyLevel] = {}
    for group in groups:
        for level in levels:
            names = level.domains(index.new_nodes[group])
            if not names or (UNKNOWN in names and HOSTNAME_LABEL not in level.labels(UNKNOWN)):
                unknown.setdefault(group, level)
    sentences = []
    if known := [group for group in groups if group not in unknown]:
        sentences.append(f"No domain can be completed with new nodes of {join_truncated(known)}")
    if unknown:
        sentences.append(
            f"The {next(iter(unknown.values())).name} of a new node of "
            f"{join_truncated(list(unknown))} is unknown, so none is added; if it is always the "
            "same, set its label in the group's template"
        )
    return ". ".join(sentences)


def describe_domains(domains: Sequence[ChosenDomain]) -> str:
    """Return a phrase such as " in rack domain r1", or ''."""
    names = join_truncated([f"{domain.level} {domain.name}" for domain in domains])
    return names and f" in {names}"


def no_room(domains: Sequence[ChosenDomain]) -> str:
    """Return why a surplus pod stays pending, as a clause."""
    return f"the gang's topology leaves no room for further pods{describe_domains(domains)}"


def _shape(block: TopologyBlock) -> Hashable:
    return (
        block.level,
        block.minimum,
        block.is_required,
        len(block.pods),
        *map(_shape, block.blocks),
    )
