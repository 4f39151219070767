"""Evaluates node groups during planning: feasibility, node counts and limits.

Results are cached as long as no placement can change them.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.quota import QuotaShortage
from springtide.engine.placement.quota_shortage import quota_shortages
from springtide.engine.scaleup.batch_rules import BatchRules
from springtide.engine.scaleup.batches import PodBatch, batch_pods
from springtide.engine.scaleup.causes import constraint_cause, holder_cause
from springtide.engine.scaleup.decision import skip_reason
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.engine.scaleup.estimation_context import (
    EstimationContext,
    has_constrained_pods,
    prepare_estimates,
    with_rejections,
)
from springtide.engine.scaleup.estimator import NodeEstimate, estimate
from springtide.engine.scaleup.failed_scheduling import ExistingRows, failed_scheduling
from springtide.engine.scaleup.inputs import CandidateGroup, ScaleUpInput, build_limiter
from springtide.engine.scaleup.limits import EstimationLimiter, EstimationThreshold
from springtide.engine.scaleup.min_size import CLUSTER_FULL
from springtide.engine.scaleup.plan_state import PlanState
from springtide.engine.scaleup.plan_types import PlanInput, SizedGroup
from springtide.engine.scaleup.quotas import CapacityTracker
from springtide.engine.scaleup.unschedulable import (
    LIMIT,
    GroupEvaluation,
    GroupRejections,
    UnschedulablePods,
    explain_unschedulable,
)
from springtide.engine.scaleup.volume_causes import volume_cause
from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.engine.scheduler.framework.node_affinity import NodeAffinity
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

ROUNDS_MAX: Final = 1024


class GroupEvaluator:
    """Evaluates pods against node groups, on top of the placements planned so far."""

    def __init__(self, inputs: PlanInput, overlay: Overlay, state: PlanState) -> None:
        self._inputs = inputs
        self._tables = inputs.tables
        self._overlay = overlay
        self._state = state
        self._existing = overlay.ledger.count
        self.contexts: dict[str, EstimationContext] = {}
        self._estimates: dict[tuple[object, ...], NodeEstimate] = {}
        batches = batch_pods(inputs.pending, inputs.classifier)
        classes = {batch.pod_class: len(batch.pods) for batch in batches}
        self._templates = [
            s.template for s in inputs.groups if isinstance(s.template, NodeTemplate)
        ]
        self._has_constraints = has_constrained_pods(self._templates) or any(
            pod_class.info.has_pod_constraints for pod_class in classes
        )
        self.has_cross_node_effects = self._has_constraints or self._share_devices(classes)
        """Whether one round's placements can change filter results for the remaining pods."""
        self._limited = {
            pod_class: count for pod_class, count in classes.items() if pod_class.quota_namespace
        }
        self.is_quota_limited = bool(self._limited)
        """Whether one round's placements can exhaust a quota that the remaining pods need."""

    def _share_devices(self, classes: Iterable[PodClass]) -> bool:
        """Return whether a device allocation can affect pods on other nodes."""
        return any(
            self._tables.reads_other_nodes(pod_class)
            for pod_class in classes
            if pod_class.info.spec.device_claims or self._tables.has_shared_devices
        )

    def evaluate(self, pods: Iterable[Pod]) -> None:
        """Evaluate the pods on each group's template node, unless the results are cached."""
        classes = dict.fromkeys(map(self._inputs.classifier.classify, pods))
        if self.contexts:
            contexts = list(self.contexts.values())
            stale = [c for c in classes if c not in contexts[0].rejections or self._is_volatile(c)]
            contexts = with_rejections(contexts, stale)
        else:
            contexts = prepare_estimates(
                self._templates,
                self._tables,
                self._overlay,
                classes,
                needs_pod_index=self._has_constraints,
            )
            # The device sizes of new nodes are known only at this point.
            self.is_quota_limited = self._tables.may_exceed_quota(self._limited.items())
        self.contexts.update((context.template.group.name, context) for context in contexts)

    def _is_volatile(self, pod_class: PodClass) -> bool:
        """Return whether placements on other nodes can change what a new node does for the class."""
        info = pod_class.info
        if self.is_quota_limited and pod_class.quota_namespace:
            return True
        return self.has_cross_node_effects and bool(
            info.has_pod_constraints
            or pod_class.claims
            or self._tables.reads_other_nodes(pod_class)
            or self._overlay.ledger.anti_affinity_against(info.namespace, info.labels)
        )

    def _rejection(self, sized: SizedGroup, pod_class: PodClass) -> Rejection | None:
        if isinstance(sized.template, Rejection):
            return sized.template
        return self.contexts[sized.group.name].rejections[pod_class]

    def clear_estimates(self) -> None:
        """Clear cached estimates, whose keys are unique only within one placement pass."""
        self._estimates.clear()

    def scale_up_input(self, remaining: Sequence[PodBatch]) -> ScaleUpInput:
        return ScaleUpInput(
            candidates=self._candidates(),
            pending=remaining,
            tracker=self._state.tracker,
            node_count=self._node_count(),
            estimator=partial(self._estimate, BatchRules(remaining, self._tables)),
            bounds=self._inputs.bounds,
            options=self._inputs.options,
        )

    def upcoming_input(self, remaining: Sequence[PodBatch]) -> ScaleUpInput:
        """Return a choice among the unused upcoming nodes, to which no limit applies any more.

        They are packed by the estimator that requested them, so the same pods need no further node.
        """
        candidates = [
            replace(
                self._candidate(sized),
                group=replace(sized.group, min_size=0, max_size=sized.size, is_zero_or_max=False),
                blocked_by=None,
            )
            for sized in self._inputs.groups
            if self._state.sizes[sized.group.name] < sized.size
        ]
        return ScaleUpInput(
            candidates=candidates,
            pending=remaining,
            tracker=CapacityTracker(()),
            node_count=0,
            estimator=partial(self._estimate_upcoming, BatchRules(remaining, self._tables)),
        )

    def _estimate_upcoming(
        self,
        rules: BatchRules,
        candidate: CandidateGroup,
        batches: Sequence[PodBatch],
        _: Sequence[CandidateGroup],
    ) -> NodeEstimate:
        unused = EstimationThreshold(candidate.group.max_size - candidate.size)
        limiter = EstimationLimiter([unused], self._inputs.clock)
        with self._overlay.trial():
            return estimate(batches, self.contexts[candidate.group.name], limiter, rules=rules)

    def _node_count(self) -> int:
        """Return the size of the cluster, including requested nodes that are not in the ledger."""
        ledger, sizes = self._overlay.ledger, self._state.sizes
        requested = sum(
            sized.absent - sized.upcoming + max(0, sized.size - sizes[sized.group.name])
            for sized in self._inputs.groups
            if sized.absent
        )
        return ledger.count - len(ledger.vacant) + requested

    def _candidates(self) -> list[CandidateGroup]:
        return [self._candidate(sized) for sized in self._inputs.groups]

    def _candidate(self, sized: SizedGroup) -> CandidateGroup:
        context = self.contexts.get(sized.group.name)
        return CandidateGroup(
            group=sized.group,
            size=self._state.sizes[sized.group.name],
            template=sized.template,
            rejections={} if context is None else context.rejections,
            blocked_by=sized.blocked_by,
        )

    def _estimate(
        self,
        rules: BatchRules,
        candidate: CandidateGroup,
        batches: Sequence[PodBatch],
        similar: Sequence[CandidateGroup],
    ) -> NodeEstimate:
        bounds = self._inputs.bounds
        # The same batches and group sizes give the same estimate in every round.
        key = (
            *((member.group.name, member.size) for member in (candidate, *similar)),
            *((batch.first.uid, len(batch.pods)) for batch in batches),
        )
        cached = self._estimates.get(key)
        if cached is not None and not (
            bounds.nodes_total_max or any(self._is_volatile(batch.pod_class) for batch in batches)
        ):
            return cached
        count = self._node_count()
        limiter = build_limiter(
            candidate, similar, bounds=bounds, node_count=count, clock=self._inputs.clock
        )
        with self._overlay.trial():
            result = estimate(batches, self.contexts[candidate.group.name], limiter, rules=rules)
        self._estimates[key] = result
        return result

    def count_rejections(self, batches: Sequence[PodBatch]) -> GroupRejections:
        """Return each group's rejections with the number of pods affected, the most frequent first."""
        if not batches:
            return ()
        by_group = []
        for sized in self._inputs.groups:
            counts: dict[Rejection, int] = {}
            for batch in batches:
                if (rejection := self._rejection(sized, batch.pod_class)) is not None:
                    counts[rejection] = counts.get(rejection, 0) + len(batch.pods)
            ranked = sorted(counts.items(), key=lambda entry: -entry[1])
            by_group.append((sized.group.name, tuple(ranked)))
        return tuple(by_group)

    def _group_results(
        self, pod_class: PodClass, limits: Mapping[str, Rejection]
    ) -> list[GroupEvaluation]:
        """Return each group's filter result for the class, with its scale-up limit."""
        return [
            GroupEvaluation(
                name=sized.group.name,
                template=sized.template,
                rejection=self._rejection(sized, pod_class),
                limit=limits[sized.group.name],
            )
            for sized in self._inputs.groups
        ]

    def explain(self, batch: PodBatch, limits: Mapping[str, Rejection]) -> UnschedulablePods:
        """Explain why a batch fits neither existing nor new nodes."""
        pod_class, evictable = batch.pod_class, self._inputs.evictable
        results = self._group_results(pod_class, limits)
        if not self._inputs.explains:
            return explain_unschedulable(batch, results, (), message="")
        existing = ExistingRows(overlay=self._overlay, below=self._existing, evictable=evictable)
        explained = explain_unschedulable(
            batch,
            results,
            self._tables.histogram(pod_class, below=self._existing),
            message=failed_scheduling(
                batch.first, pod_class, tables=self._tables, existing=existing
            ).message,
            shortages=self._shortages(pod_class),
        )
        return replace(explained, causes=tuple(sorted(self._causes(pod_class))))

    @cached_property
    def _device_causes(self) -> DeviceCauses:
        running_pods = self._inputs.evictable.residents
        return DeviceCauses(
            self._overlay.ledger,
            running_pods,
            self._tables.framework.devices,
            self._inputs.daemon_sets,
        )

    def _causes(self, pod_class: PodClass) -> Iterator[str]:
        ledger, running_pods = self._overlay.ledger, self._inputs.evictable.residents
        for rejection, rows in self._relevant_rejections(pod_class):
            causes = (
                constraint_cause(pod_class.info.spec, rejection, ledger, rows),
                volume_cause(
                    pod_class.info, rejection, self._tables.framework.storage, ledger, rows
                ),
                self._device_causes.describe(rejection, rows, dict(pod_class.amounts)),
                holder_cause(rejection, Account(self._tables, pod_class), rows, running_pods),
            )
            if cause := "; ".join(filter(None, causes)):
                where = f"node {ledger.names[rows[0]]}" if len(rows) == 1 else f"{len(rows)} nodes"
                yield f"On {where}: {cause}."

    def _relevant_rejections(
        self, pod_class: PodClass
    ) -> Iterator[tuple[Rejection, Sequence[int]]]:
        """Yield the rejections by the nodes that a pod selects, or else that it selects none."""
        every = np.arange(self._existing)
        selection = RowSelection(every, every)
        matches = NodeAffinity().matching_rows(pod_class.info.spec, self._overlay.ledger, selection)
        for rejection, rows in self._tables.rejections(pod_class, below=self._existing).items():
            if matches is None or (rejection.rule == "NodeAffinity" and not matches.any()):
                yield rejection, rows
            elif selected := [row for row in rows if matches[row]]:
                yield rejection, selected

    def _shortages(self, pod_class: PodClass) -> tuple[QuotaShortage, ...]:
        """Return the quota shortages of pods that would otherwise fit an existing or new node."""
        if not pod_class.quota_namespace:
            return ()
        below_max = [
            candidate
            for candidate in self._candidates()
            if candidate.size < candidate.group.max_size
        ]
        with self._overlay.trial():
            for candidate in below_max:
                if candidate.group.name in self.contexts:
                    context = self.contexts[candidate.group.name]
                    context.add(context.template.node.name)
            return quota_shortages(pod_class, self._tables)

    def limits(self, remaining: Sequence[PodBatch]) -> dict[str, Rejection]:
        """Return why each group cannot scale up now."""
        scale_up_input = self.scale_up_input(remaining)
        return {
            candidate.group.name: self._limit(scale_up_input, candidate)
            for candidate in scale_up_input.candidates
        }

    def _limit(self, scale_up_input: ScaleUpInput, candidate: CandidateGroup) -> Rejection:
        """Return why the group cannot scale up any further."""
        skipped = skip_reason(scale_up_input, candidate)
        if skipped is not None:
            return skipped
        total_max = self._inputs.bounds.nodes_total_max
        if 0 < total_max <= self._node_count():
            return CLUSTER_FULL
        reason = "estimation time limit reached"
        if self._state.is_cut_off:
            reason = f"plan limit of {ROUNDS_MAX} iterations reached"
        elif candidate.group.name in self._state.rejected:
            reason = self._state.rejected[candidate.group.name]
        return Rejection(rule=LIMIT, reasons=(reason,))
