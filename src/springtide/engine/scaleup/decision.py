"""One scale-up decision, as made by Cluster Autoscaler's orchestrator.

Eligible groups become expansion options, and expanders choose one. Its node count is capped by
limits and balanced over similar groups. Deciding changes no state; the caller applies the result.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.expander import (
    Expander,
    ExpanderChoice,
    ExpansionOption,
    choose_option,
)
from springtide.engine.scaleup.inputs import CandidateGroup, ScaleUpInput
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class GroupSize(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    name: str
    size: int
    max_size: int


def balance(rooms: Sequence[GroupSize], count: int) -> list[tuple[str, int]]:
    """Distribute new nodes over similar groups and return each group's increase.

    As in Cluster Autoscaler, each node goes to the smallest group below its maximum size. Groups of
    equal size take turns.
    """
    order = sorted((room for room in rooms if room.size != room.max_size), key=lambda r: r.size)
    left = min(count, sum(max(0, room.max_size - room.size) for room in order))
    sizes = [room.size for room in order]
    still_open = list(range(len(order)))
    at = 0
    while left > 0:
        group = still_open[at]
        if sizes[group] < order[group].max_size:
            sizes[group] += 1
            left -= 1
        else:
            # The first group that is still open replaces the full one.
            still_open[at] = still_open[0]
            del still_open[0]
            at -= 1
        at = _next_group(at, [sizes[index] for index in still_open])
    return [
        (room.name, size - room.size)
        for room, size in zip(order, sizes, strict=True)
        if size != room.size
    ]


def _next_group(at: int, sizes: Sequence[int]) -> int:
    """Return the next group if it is now smaller, otherwise the first."""
    if at + 1 < len(sizes) and (at < 0 or sizes[at] > sizes[at + 1]):
        return at + 1
    return 0


def _limit(reason: str, detail: str = "") -> Rejection:
    return Rejection(rule=LIMIT, reasons=(reason,), detail=detail)


ATOMIC_EXCEEDS: Final = _limit("atomic scale-up exceeds cluster node count limit")
ALL_OR_NOTHING: Final = _limit(
    "not all pods would fit and scale-up is using all-or-nothing strategy"
)
FILTERED_OUT: Final = _limit("expansion options filtered out and no longer considered")


class GroupScaleUp(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The size change of one node group."""

    name: str
    size_before: int
    size_after: int

    @property
    def count(self) -> int:
        return self.size_after - self.size_before


class UnhelpedBatch(msgspec.Struct, frozen=True, kw_only=True):
    """Pods that no group helps, with the reasons of rejecting and of skipped groups."""

    batch: PodBatch
    rejected: tuple[tuple[str, Rejection], ...]
    skipped: tuple[tuple[str, Rejection], ...]


class ScaleUpDecision(msgspec.Struct, frozen=True, kw_only=True):
    """The chosen scale-ups (`growths`), if any.

    `triggered` has all pods of the chosen option, even if limits capped it. `awaiting` pods fit
    another group and wait for a later step. `skipped` has the reason for each group that was not
    evaluated.
    """

    options: tuple[ExpansionOption, ...] = ()
    choice: ExpanderChoice | None = None
    growths: tuple[GroupScaleUp, ...] = ()
    triggered: tuple[Pod, ...] = ()
    awaiting: tuple[Pod, ...] = ()
    remaining: tuple[UnhelpedBatch, ...] = ()
    skipped: tuple[tuple[str, Rejection], ...] = ()


def decide(scene: ScaleUpInput, chain: Sequence[Expander]) -> ScaleUpDecision:
    """Choose which groups to scale up for the pending pods."""
    return _Orchestrator(scene).run(chain)


def skip_reason(scene: ScaleUpInput, candidate: CandidateGroup) -> Rejection | None:
    """Return why a group is not eligible for scale-up, or None."""
    group, size = candidate.group, candidate.size
    if candidate.closed is not None:
        return candidate.closed
    if size >= group.max_size:
        detail = f"{size} of at most {group.max_size} nodes"
        return _limit("max node group size reached", detail)
    least = group.max_size - size if group.is_zero_or_max else 1
    total_max = scene.bounds.nodes_total_max
    if group.is_zero_or_max and 0 < total_max < scene.node_count + least:
        return ATOMIC_EXCEEDS
    if isinstance(candidate.template, Rejection):
        return candidate.template
    allowance = scene.tracker.allowed(candidate.template, least)
    return allowance.refusal if allowance.count < least else None


class _Orchestrator:
    """Working state of one decision."""

    def __init__(self, scene: ScaleUpInput) -> None:
        self.scene = scene
        self.skipped: dict[str, Rejection] = {}
        self.asked: dict[str, CandidateGroup] = {}
        for candidate in scene.candidates:
            reason = skip_reason(scene, candidate)
            if reason is None:
                self.asked[candidate.group.name] = candidate
            else:
                self.skipped[candidate.group.name] = reason
        self.helped = {
            name: [batch for batch in scene.waiting if _rejection(candidate, batch) is None]
            for name, candidate in self.asked.items()
        }
        self.all_or_nothing = scene.manner.is_all_or_nothing

    def run(self, chain: Sequence[Expander]) -> ScaleUpDecision:
        found = [self._option(candidate) for candidate in self.asked.values()]
        options = tuple(option for option in found if option is not None)
        if not options:
            return self._nothing()
        choice = choose_option(options, chain)
        if choice.option is None or choice.option.node_count <= 0:
            return self._nothing(FILTERED_OUT, options=options, choice=choice)
        growths = self._growths(choice.option)
        if growths is None:
            return self._nothing(ALL_OR_NOTHING, options=options, choice=choice)
        return ScaleUpDecision(
            options=options,
            choice=choice,
            growths=growths,
            triggered=choice.option.estimate.placed,
            awaiting=self._awaiting(choice.option.group.name),
            remaining=self._remaining(None),
            skipped=tuple(self.skipped.items()),
        )

    def _option(self, candidate: CandidateGroup) -> ExpansionOption | None:
        group = candidate.group
        helped = self.helped[group.name]
        if not helped or isinstance(candidate.template, Rejection):
            return None
        similar = self._similar(candidate, candidate.template)
        result = self.scene.estimator(candidate, helped, similar)
        pods = sum(len(batch.pods) for batch in self.scene.waiting)
        if not result.node_count or (self.all_or_nothing and len(result.placed) < pods):
            return None
        if self.all_or_nothing and group.is_zero_or_max and result.node_count > group.max_size:
            return None
        return ExpansionOption(
            group=group,
            template=candidate.template,
            estimate=result,
            size=candidate.size,
            similar=tuple(each.group.name for each in similar),
        )

    def _similar(self, candidate: CandidateGroup, template: NodeTemplate) -> list[CandidateGroup]:
        """Return the similar groups that fit at least the same pods."""
        similarity = self.scene.manner.similarity
        if similarity is None or candidate.group.is_zero_or_max:
            return []
        helped = {id(batch) for batch in self.helped[candidate.group.name]}
        return [
            other
            for name, other in self.asked.items()
            if other is not candidate
            and not other.group.is_zero_or_max
            and isinstance(other.template, NodeTemplate)
            and helped <= {id(batch) for batch in self.helped[name]}
            and similarity.holds(template, other.template)
        ]

    # Limits

    def _growths(self, option: ExpansionOption) -> tuple[GroupScaleUp, ...] | None:
        """Return the option's scale-ups, or None if limits defeat an all-or-nothing request."""
        wanted = option.node_count
        count = min(wanted, self._cap_to_cluster_limit(wanted))
        count = self.scene.tracker.allowed(option.template, count).count
        if self.all_or_nothing and count < wanted:
            return None
        growths = self._shared(option, count)
        if self.all_or_nothing and sum(scale_up.count for scale_up in growths) < count:
            return None
        return growths

    def _cap_to_cluster_limit(self, wanted: int) -> int:
        total_max = self.scene.bounds.nodes_total_max
        return max(0, total_max - self.scene.node_count) if total_max else wanted

    def _shared(self, option: ExpansionOption, count: int) -> tuple[GroupScaleUp, ...]:
        sizes = [
            GroupSize(
                name=name, size=self.asked[name].size, max_size=self.asked[name].group.max_size
            )
            for name in (option.group.name, *option.similar)
        ]
        tracker = self.scene.tracker.fork()
        growths = []
        for name, delta in balance(sizes, count):
            candidate = self.asked[name]
            assert isinstance(candidate.template, NodeTemplate), name
            granted = tracker.allowed(candidate.template, delta).count
            if granted > 0:
                tracker.consume(candidate.template, granted)
                before = candidate.size
                growths.append(
                    GroupScaleUp(name=name, size_before=before, size_after=before + granted)
                )
        return tuple(growths)

    # Remaining pods

    def _nothing(
        self,
        reason: Rejection | None = None,
        *,
        options: tuple[ExpansionOption, ...] = (),
        choice: ExpanderChoice | None = None,
    ) -> ScaleUpDecision:
        return ScaleUpDecision(
            options=options,
            choice=choice,
            remaining=self._remaining(reason),
            skipped=tuple(self.skipped.items()),
        )

    def _awaiting(self, best: str) -> tuple[Pod, ...]:
        return tuple(
            pod
            for batch in self.scene.waiting
            if self._is_helped(batch) and _rejection(self.asked[best], batch) is not None
            for pod in batch.pods
        )

    def _is_helped(self, batch: PodBatch) -> bool:
        return any(_rejection(candidate, batch) is None for candidate in self.asked.values())

    def _remaining(self, reason: Rejection | None) -> tuple[UnhelpedBatch, ...]:
        """Return the batches that fit no group or, given a reason, all batches."""
        return tuple(
            self._explained(batch, reason)
            for batch in self.scene.waiting
            if reason is not None or not self._is_helped(batch)
        )

    def _explained(self, batch: PodBatch, reason: Rejection | None) -> UnhelpedBatch:
        rejected = {}
        for name, candidate in self.asked.items():
            rejection = _rejection(candidate, batch) or reason
            if rejection is not None:
                rejected[name] = rejection
        skipped = dict(self.skipped)
        if self.scene.manner.asks_skipped:
            for candidate in self.scene.candidates:
                name = candidate.group.name
                rejection = _rejection(candidate, batch) if name in skipped else None
                if rejection is not None:
                    rejected[name] = rejection
                    del skipped[name]
        return UnhelpedBatch(
            batch=batch, rejected=tuple(rejected.items()), skipped=tuple(skipped.items())
        )


def _rejection(candidate: CandidateGroup, batch: PodBatch) -> Rejection | None:
    return candidate.verdicts.get(batch.pod_class)
