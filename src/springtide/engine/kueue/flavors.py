"""Chooses the flavors of one Workload in one ClusterQueue, with their room and its victims."""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping
from enum import IntEnum
from functools import cache, cached_property
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import PODS
from springtide.base.selectors import NodeSelectorTerm, any_term_matches
from springtide.base.taints import first_untolerated
from springtide.engine.kueue.domains import Domains, Placement, place_pod_sets
from springtide.engine.kueue.preemption import Preemptor
from springtide.engine.kueue.quota import Holder, QuotaNode, without
from springtide.engine.kueue.requests import charged_requests
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.model.kueue import (
    CAPACITY_BUFFER,
    MULTIKUEUE,
    NEVER,
    PROVISIONING,
    ClusterQueue,
    Flavor,
    FlavorResource,
    KueueConfig,
    KueueObjects,
    PodSet,
    PodSetAssignment,
    Quota,
    ResourceGroup,
)
from springtide.model.pod import PodSpec

Usage = dict[FlavorResource, int]
Tried = tuple[frozenset[int], ...]
"""For each choice, the positions of the flavors that the next search leaves out."""
ATTEMPTS_MAX: Final = 64
"""The limit on the combinations of flavors that are tried for one Workload."""
_ANY_NODE: Final = Flavor()


class Mode(IntEnum):
    """The outcomes of a search, from the worst to the best.

    `BLOCKED`: the queue could claim the quota or room, but may not evict those who use it.
    `RECLAIM` is a `PREEMPT` of other queues' Workloads only, and only ranks flavors.
    """

    NO_FIT = 0
    BLOCKED = 1
    PREEMPT = 2
    RECLAIM = 3
    FIT = 4


class Choice(msgspec.Struct, frozen=True, gc=False):
    """The pod sets at `members` need one of the flavors of `group`.

    `candidates` has what they would use of each flavor that accepts them, by its position.
    """

    members: tuple[int, ...]
    group: ResourceGroup
    candidates: Mapping[int, Usage]

    def fits_under(self, limit: Callable[[FlavorResource], int]) -> bool:
        """Return whether any flavor has enough for these pod sets alone."""
        for needs in self.candidates.values():
            # Devices, which are scarcest, mostly come last.
            for key, amount in reversed(needs.items()):
                if amount > limit(key):
                    break
            else:
                return True
        return False


class Demand(msgspec.Struct, frozen=True, gc=False):
    """The choices to make for some pod sets, and the resources that the queue does not cover."""

    pod_sets: tuple[PodSet, ...]
    choices: tuple[Choice, ...]
    uncovered: tuple[str, ...]


class Attempt(NamedTuple):
    """The outcome of one search, with a flavor for each choice unless the mode is `NO_FIT`.

    Kueue repeats a failed search without the flavors that it has tried, if `resume` names any.
    `placements` are where its pods go once the `victims` have left. A blocked Workload has those
    that it would get if no other ran.
    """

    mode: Mode
    demand: Demand
    flavors: tuple[str, ...] = ()
    usage: Mapping[FlavorResource, int] = {}
    borrowing: int = 0
    resume: Tried = ()
    placements: tuple[Placement, ...] = ()
    victims: tuple[Holder, ...] = ()


class _Option(NamedTuple):
    """One flavor for a choice. `contested` is its quota that is in use."""

    position: int
    borrowing: int
    contested: tuple[FlavorResource, ...]
    tried: frozenset[int] = frozenset()


class FlavorAssigner:
    """The flavor search of one ClusterQueue. Flavors that are not in `objects` accept every pod."""

    def __init__(
        self,
        queue: ClusterQueue,
        node: QuotaNode,
        objects: KueueObjects,
        config: KueueConfig,
        like: FlavorAssigner | None = None,
        *,
        domains: Mapping[str, Domains] = {},
    ) -> None:
        """`like` is the search of a queue with the same resource groups, whose demands are reused.

        Only the flavors that have `domains` are searched for room.
        """
        self.domains = {
            name: domains[name]
            for name in queue.flavors
            if name in domains and not _places_later(queue, name, objects)
        }
        self.queue = queue
        self.node = node
        self.capacity = cache(node.capacity)
        self.demand: Callable[[tuple[PodSet, ...]], Demand] = (
            like.demand if like else cache(self._demand)
        )
        self.smallest_demand: Callable[[tuple[PodSet, ...]], Demand] = (
            like.smallest_demand if like else cache(self._smallest_demand)
        )
        self._objects = objects
        self._config = config
        self._charged = cache(lambda spec: charged_requests(spec, config))
        self._candidates = cache(self._accepting)
        self._covered = frozenset(name for group in queue.groups for name in group.resources)
        self._is_topology_only = all(self._flavor(name).topology for name in queue.flavors)
        self.preempts_to_borrow = queue.preempts_to_borrow or (
            queue.reclaims != NEVER and (config.has_fair_sharing or queue.has_fair_share)
        )

    def requests(self, pod_set: PodSet) -> dict[str, int]:
        """Return what the queue charges for all pods of a set."""
        per_pod = self._charged(pod_set.spec) if pod_set.requests is None else pod_set.requests
        requests = {name: amount * pod_set.count for name, amount in per_pod}
        if PODS in self._covered:
            requests[PODS] = pod_set.count
        return requests

    def assign(
        self,
        pod_sets: tuple[PodSet, ...],
        resume: Tried = (),
        preemptor: Preemptor | None = None,
    ) -> Attempt:
        """Search once. If the pod sets do not fit, but fewer pods may run, search for the most."""
        if preemptor is not None:
            preemptor.known.clear()
        attempt = self._search(self.demand(pod_sets), resume, preemptor)
        if attempt.mode > Mode.BLOCKED or not (spare := sum(map(_spare_pods, pod_sets))):
            return attempt

        def reduced(removed: int) -> Attempt:
            smaller = tuple(
                replace(item, count=item.count - _spare_pods(item) * removed // spare)
                for item in pod_sets
            )
            return self._search(self.demand(smaller), resume, preemptor)

        fewest = bisect_left(range(spare + 1), 1, key=lambda n: reduced(n).mode > Mode.BLOCKED)
        return reduced(fewest) if fewest <= spare else attempt

    def confined(self, attempt: Attempt) -> list[tuple[Domains, PodSet]]:
        """Return the pod sets of an attempt that need room, with the domains of their flavor."""
        if not self.domains:
            return []
        by_index = {
            index: self.domains[flavor]
            for choice, flavor in zip(attempt.demand.choices, attempt.flavors, strict=True)
            if flavor in self.domains
            for index in choice.members
        }
        pod_sets = attempt.demand.pod_sets
        return [(by_index[n], pod_sets[n]) for n in sorted(by_index) if pod_sets[n].count]

    def lacks_quota(self, pod_sets: tuple[PodSet, ...]) -> bool:
        """Return True if no search can fit the pod sets now. This is much faster than searching."""
        choices = self.smallest_demand(pod_sets).choices
        return not all(choice.fits_under(self.node.available) for choice in choices)

    def attempts(self, pod_sets: tuple[PodSet, ...]) -> Iterator[Attempt]:
        """Yield Kueue's successive searches, if none is admitted and the usage stays as it is."""
        resume: Tried = ()
        for _ in range(ATTEMPTS_MAX):
            attempt = self.assign(pod_sets, resume)
            yield attempt
            if not (resume := attempt.resume):
                return

    def closest_usage(self, demand: Demand, limit: Callable[[FlavorResource], int]) -> Usage:
        """Return the usage in the flavors that come closest to fitting under `limit`.

        Flavors that are too small even when nothing runs come last.
        """
        usage: Usage = {}
        choices, capacity = demand.choices, self.capacity
        if choices[1:]:
            # The pod sets that few flavors accept choose first.
            choices = tuple(sorted(choices, key=lambda choice: len(choice.candidates)))
        for choice in choices:
            closest: Usage = {}
            least = None
            for position in choice.candidates:
                needs, is_too_small, lacking = _needs(choice, position, usage), False, 0.0
                for key, amount in needs.items():
                    if amount > (allowed := limit(key)):
                        is_too_small |= amount > capacity(key)
                        lacking = max(lacking, 1 - allowed / amount)
                if least is None or (is_too_small, lacking) < least:
                    closest, least = needs, (is_too_small, lacking)
            usage |= closest
        return usage

    @cached_property
    def roomless(self) -> FlavorAssigner:
        """Return the search of this queue by its quota alone."""
        return FlavorAssigner(self.queue, self.node, self._objects, self._config, self)

    @cached_property
    def idle(self) -> FlavorAssigner:
        """Return the search of this queue by its quota alone, as it would be if nothing ran."""
        quotas = {key: Quota(nominal=self.capacity(key)) for key in self.queue.quotas}
        return FlavorAssigner(self.queue, QuotaNode(quotas), self._objects, self._config, self)

    def assignments(self, attempt: Attempt) -> tuple[PodSetAssignment, ...]:
        """Return the quota of each pod set in an attempt that fits."""
        chosen = list(zip(attempt.demand.choices, attempt.flavors, strict=True))
        return tuple(
            PodSetAssignment(
                name=pod_set.name,
                count=pod_set.count,
                usage=tuple(
                    ((flavor, name), amount)
                    for choice, flavor in chosen
                    if index in choice.members
                    for name, amount in self.requests(pod_set).items()
                    if name in choice.group.resources
                ),
            )
            for index, pod_set in enumerate(attempt.demand.pod_sets)
        )

    def rejection(
        self, name: str, group: ResourceGroup, spec: PodSpec, levels: tuple[str, ...] | None
    ) -> str:
        """Return why a flavor does not accept a pod set, as a clause about the flavor, or ''."""
        if name not in self._objects.flavors:
            return ""
        flavor = self._flavor(name)
        if reason := self._topology_rejection(flavor, group, spec, levels):
            return reason
        tolerations = (*spec.tolerations, *flavor.tolerations)
        if (index := first_untolerated(flavor.taints, tolerations, numeric=True)) is not None:
            return f"has the taint {flavor.taints[index].key}, which the pods do not tolerate"
        if not _selects(spec, dict(flavor.node_labels)):
            return "does not match the pods' node selector or affinity"
        return ""

    def _topology_rejection(
        self, flavor: Flavor, group: ResourceGroup, spec: PodSpec, levels: tuple[str, ...] | None
    ) -> str:
        if levels is None:
            is_reserved = flavor.topology and not self._is_topology_only
            return "takes only pods that request a topology" if is_reserved else ""
        if not flavor.topology:
            return "" if group.resources.isdisjoint(resource_names(spec)) else "has no topology"
        absent = set(levels).difference(self._objects.topologies.get(flavor.topology, levels))
        return f"has no topology level {min(absent)}" if absent else ""

    def _flavor(self, name: str) -> Flavor:
        return self._objects.flavors.get(name, _ANY_NODE)

    def _accepting(
        self, group: ResourceGroup, members: tuple[tuple[PodSpec, tuple[str, ...] | None], ...]
    ) -> tuple[int, ...]:
        return tuple(
            position
            for position, name in enumerate(group.flavors)
            if not any(self.rejection(name, group, *member) for member in members)
        )

    def _smallest_demand(self, pod_sets: tuple[PodSet, ...]) -> Demand:
        """Return the demand of the fewest pods that Kueue may admit."""
        if any(map(_spare_pods, pod_sets)):
            pod_sets = tuple(replace(p, count=p.count - _spare_pods(p)) for p in pod_sets)
        return self.demand(pod_sets)

    def _demand(self, pod_sets: tuple[PodSet, ...]) -> Demand:
        units: dict[object, list[int]] = {}
        for index, pod_set in enumerate(pod_sets):
            units.setdefault(pod_set.group or index, []).append(index)
        choices, uncovered = [], set[str]()
        for members in units.values():
            total: dict[str, int] = {}
            for index in members:
                for name, amount in self.requests(pod_sets[index]).items():
                    total[name] = total.get(name, 0) + amount
            uncovered.update(name for name in total.keys() - self._covered if total[name])
            templates = tuple((pod_sets[index].spec, pod_sets[index].levels) for index in members)
            for group in self.queue.groups:
                if requests := tuple(item for item in total.items() if item[0] in group.resources):
                    candidates = {
                        position: {(group.flavors[position], name): n for name, n in requests}
                        for position in self._candidates(group, templates)
                    }
                    choices.append(Choice(tuple(members), group, candidates))
        ignores_uncovered = self._config.ignores_undeclared
        return Demand(pod_sets, tuple(choices), () if ignores_uncovered else (*sorted(uncovered),))

    def _search(self, demand: Demand, resume: Tried, preemptor: Preemptor | None) -> Attempt:
        """Choose flavors by their quota. For want of room, only a later search tries others."""
        if demand.uncovered:
            return Attempt(Mode.NO_FIT, demand)
        usage: Usage = {}
        flavors: list[str] = []
        contested: set[FlavorResource] = set()
        tried = [frozenset[int]()] * len(demand.choices)
        borrowing = 0
        for index, choice in enumerate(demand.choices):
            skipped = resume[index] if resume else frozenset()
            best = self._best_flavor(choice, skipped, usage, preemptor)
            if best is None:
                # Kueue forgets the other flavors of the pod sets that failed.
                for earlier in range(index):
                    if demand.choices[earlier].members == choice.members:
                        tried[earlier] = frozenset()
                return Attempt(Mode.NO_FIT, demand, resume=_resume(tried))
            usage |= _needs(choice, best.position, usage)
            flavors.append(choice.group.flavors[best.position])
            contested.update(best.contested)
            tried[index], borrowing = best.tried, max(borrowing, best.borrowing)
        attempt = Attempt(Mode.FIT, demand, tuple(flavors), usage, borrowing, _resume(tried))

        return self._with_room(attempt, contested, preemptor)

    def _with_room(
        self, attempt: Attempt, contested: set[FlavorResource], preemptor: Preemptor | None
    ) -> Attempt:
        """Finish a search whose flavors have quota, or would have but for the `contested` one."""
        demand, usage = attempt.demand, attempt.usage
        # 1. Look for room: now, or else once all other Workloads have ended.
        confined = self.confined(attempt)
        if not contested and (placements := place_pod_sets(confined)) is not None:
            return attempt._replace(placements=placements) if placements else attempt
        if (placements := place_pod_sets(confined, "empty")) is None:
            return attempt._replace(mode=Mode.NO_FIT)

        # 2. Look for victims. Any Workload in the flavors of a confined pod set may be in its way.
        for choice, flavor in zip(demand.choices, attempt.flavors, strict=True):
            if any(demand.pod_sets[n] is item for n in choice.members for _, item in confined):
                contested.update(key for key in usage if key[0] == flavor)
        if preemptor is not None:
            needs = {key: amount for key, amount in usage.items() if amount}
            victims = preemptor.victims(
                needs,
                contested,
                (lambda: place_pod_sets(confined) is not None) if confined else None,
            )
            if victims and confined:
                with without(victims):
                    placements = place_pod_sets(confined) or ()
            if victims:
                return attempt._replace(mode=Mode.PREEMPT, placements=placements, victims=victims)
        return attempt._replace(mode=Mode.BLOCKED, placements=placements)

    def _best_flavor(
        self, choice: Choice, skipped: frozenset[int], usage: Usage, preemptor: Preemptor | None
    ) -> _Option | None:
        """Return the flavor that `findFlavorForPodSets` chooses."""
        queue, total = self.queue, len(choice.group.flavors)
        best, best_mode, best_rank = None, Mode.NO_FIT, (False, 0, 0)
        viable, seen = set[int](), total
        for position in choice.candidates:
            if position in skipped:
                continue
            needs = _needs(choice, position, usage)
            if not all(self._may_claim(key, amount) for key, amount in needs.items()):
                continue
            fits = [self._fit(*item, preemptor) for item in needs.items()]
            mode, height = min(mode for mode, _ in fits), max(height for _, height in fits)
            if mode is Mode.NO_FIT:
                continue
            if mode > Mode.BLOCKED:
                viable.add(position)
            goes_on = mode is Mode.BLOCKED or (mode < Mode.FIT and queue.avoids_preemption)
            stops = not (goes_on or (height and queue.avoids_borrowing))
            rank = self._rank(mode, height)
            if stops or best is None or rank > best_rank:
                contested = tuple([key for key, n in needs.items() if n > self.node.available(key)])
                best, best_mode, best_rank = _Option(position, height, contested), mode, rank
            if stops:
                seen = position + 1
                break
        if best is None or best_mode is Mode.BLOCKED:
            return best
        # As in `recordTriedFlavors`, a flavor that would do, but was not chosen, is tried again.
        tried = skipped.union(range(seen)) - (viable - {best.position})
        return best._replace(tried=tried) if len(tried) < total else best

    def _rank(self, mode: Mode, height: int) -> tuple[bool, int, int]:
        """As `isPreferred`: a flavor without victims is the worst, whatever the others borrow."""
        if self.queue.prefers_preemption:
            return mode > Mode.BLOCKED, -height, mode
        return mode > Mode.BLOCKED, mode, -height

    def _fit(
        self, key: FlavorResource, amount: int, preemptor: Preemptor | None
    ) -> tuple[Mode, int]:
        """Return the mode of one resource, and how high in the tree it borrows."""
        node = self.node
        if amount <= node.available(key):
            return Mode.FIT, node.borrowing_height(key, amount)
        if not (victims := preemptor.victims({key: amount}, (key,)) if preemptor else ()):
            mode = Mode.BLOCKED if self._may_reclaim(key, amount) else Mode.NO_FIT
            return mode, node.borrowing_height(key, amount)
        mode = Mode.PREEMPT if any(item.node is node for item in victims) else Mode.RECLAIM
        for victim in victims:
            victim.count_quota(-1, [key])
        height = node.borrowing_height(key, amount)
        for victim in victims:
            victim.count_quota(1, [key])
        return mode, height

    def _may_claim(self, key: FlavorResource, amount: int) -> bool:
        """Return whether this much quota is free, or Kueue would look for Workloads to preempt."""
        if amount <= self.node.available(key):
            return True
        return amount <= self.capacity(key) and (
            self.queue.preempts_within != NEVER or self._may_reclaim(key, amount)
        )

    def _may_reclaim(self, key: FlavorResource, amount: int) -> bool:
        """Return whether the queue has a claim to this much quota, even if it finds no victims."""
        node = self.node
        return (
            amount <= node.total[key]
            or self.preempts_to_borrow
            or node.borrowing_height(key, amount) < node.path[-1].height
        )


def _places_later(queue: ClusterQueue, flavor: str, objects: KueueObjects) -> bool:
    """Return whether Kueue reserves quota first, because an admission check provides the nodes."""
    for name, scope in queue.checks.items():
        controller = objects.checks[name].controller if name in objects.checks else ""
        if controller == MULTIKUEUE or (
            controller in {PROVISIONING, CAPACITY_BUFFER} and flavor in (scope or {flavor})
        ):
            return True
    return False


def _spare_pods(pod_set: PodSet) -> int:
    return 0 if pod_set.min_count is None else max(0, pod_set.count - pod_set.min_count)


def _needs(choice: Choice, position: int, usage: Usage) -> Usage:
    """Return the usage of a flavor with this choice, on top of that of the earlier pod sets."""
    needs = choice.candidates[position]
    return {key: amount + usage.get(key, 0) for key, amount in needs.items()} if usage else needs


def _resume(tried: list[frozenset[int]]) -> Tried:
    return tuple(tried) if any(tried) else ()


def _selects(spec: PodSpec, labels: Mapping[str, str]) -> bool:
    """Return whether a pod selects a flavor's nodes, judging only by the flavor's label keys."""
    if any(labels.get(key, value) != value for key, value in spec.node_selector):
        return False
    terms = [
        NodeSelectorTerm(expressions=tuple(item for item in term.expressions if item.key in labels))
        for term in spec.required_node_terms or ()
    ]
    is_unconstrained = not terms or not all(term.expressions for term in terms)
    return is_unconstrained or any_term_matches(terms, labels, name="")
