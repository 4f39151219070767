"""What keeps a node that the scale-down rules would let go.

A node is kept if its pool forbids disruption, if it is still starting, if a pod waits for its devices
or may use them without a request, or if its removal depends on something that is missing or not
modelled. Only the last makes the result incomplete.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import chain, filterfalse
from typing import Final

import numpy as np

from springtide.base.formatting import format_age
from springtide.engine.placement.classes import held_amounts
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaledown.drainability import DrainRules, is_workload
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.inputs import Manager, ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.rescheduler import classify_replacements
from springtide.engine.scaledown.results import BlockingReason, Rule, Unremovable, UnremovableReason
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.engine.scaleup.nominated_room import occupy_room
from springtide.engine.scheduler.framework.interface import select_rows
from springtide.engine.scheduler.framework.node_affinity import NodeAffinity
from springtide.model.accelerators import accelerator_family
from springtide.model.capacity_request import is_spare
from springtide.model.columns import Bool
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.step import Step
from springtide.state.capacity.bookings import pack_spare
from springtide.state.checks.completeness import (
    UnevaluatedPods,
    missing_cluster,
    missing_pods,
    unevaluated_pods,
    unevaluated_test,
)
from springtide.state.checks.pods import PodChecks
from springtide.state.evaluation import Evaluation
from springtide.state.gangs.definition import with_excess_resources
from springtide.state.pool_budgets import PoolBudgets
from springtide.state.relevance import Subject
from springtide.state.scale_down import unrequested_use
from springtide.state.usage.devices import starting_nodes
from springtide.wire.k8s.disruption_rules import Disruption

_TOO_YOUNG: Final = f"it is less than {format_age(Step.JOIN.normal_s)} old"


class RemovalBlockers:
    """The blockers of one input. Creating it gives pending pods their places, through the `overlay`.

    `queued` are the UIDs of the pods that their queue is known to hold back. They get no place,
    and neither do the `unmet` pods, whose gang would not start even with new nodes.
    The `unplaced` pods fit nowhere. Unless the caller `removes` the nodes that it empties, no
    room is lost, and so none is kept for workloads whose pods are unknown.
    """

    def __init__(
        self,
        evaluation: Evaluation,
        cluster: ScaleDownInput,
        options: ScaleDownOptions,
        now_s: float,
        overlay: Overlay,
        *,
        removes: bool = True,
        unmet: Collection[str] = (),
    ) -> None:
        self._decoded = decoded = evaluation.decoded
        self._state = state = evaluation.state
        self._cluster = cluster
        self._ledger = cluster.tables.ledger
        self._now_s = now_s
        self._workload = cache(self._workload_on)
        self._rules = DrainRules.of(cluster, options, now_s)
        self._pools = PoolBudgets.of(decoded)
        # By the input's own present: a node of yesterday's dump has not failed to start since.
        self._starting = starting_nodes(decoded, state)
        self._relevance = evaluation.relevance
        self._is_unevaluated = unevaluated_test(decoded, state)
        checks = PodChecks(decoded, state)
        self.queued = {pod.uid for pod in state.held_pods() if not checks.queue_gaps(pod)}
        released = [pod for pod in state.snapshot.pending if pod.uid not in self.queued]
        pending = self._unevaluated_pending(released)
        self._pending = {cause.problem: self._feasible_rows(cause.pods) for cause in pending}
        self._general = [*missing_cluster(decoded), *missing_pods(decoded)]
        self._gaps: list[InputProblem] = []
        for problem in state.problems:
            if problem.is_blocking:
                self._add_problem(problem, released, removes=removes)
        # Pending pods have the first claim on free capacity. Unevaluated ones may need any of it.
        unevaluated = {pod.uid: pod for cause in pending for pod in cause.pods}
        evaluated = [pod for pod in released if pod.uid not in unevaluated]
        needed = list(filterfalse(is_spare, evaluated))
        left_out = [pod for pod in needed if pod.uid in unmet]
        with overlay.trial():
            short = fill_nodes(left_out, state.tables, overlay, state.classifier).unplaced
        occupy_room(left_out, state.tables, overlay)
        needed = [pod for pod in needed if pod.uid not in unmet]
        filled = fill_nodes(needed, state.tables, overlay, state.classifier)
        occupy_room(filled.unplaced, state.tables, overlay)
        self.unplaced = (*filled.unplaced, *short)
        self.placed = len(needed) - len(filled.unplaced)
        if spare := list(filter(is_spare, evaluated)):
            pack_spare(
                spare,
                self._least_removable(options),
                state.tables,
                overlay,
                state.classifier,
            )
        self._waiting_for_devices = dict(
            self._missing_devices((*self.unplaced, *unevaluated.values()))
        )

    def of(self, name: str, lifted: Rule | None = None) -> Unremovable | None:
        """Return what keeps a node apart from the `lifted` rule, or None."""
        for obstacle in self._pool_obstacles(name):
            if obstacle.rule is not lifted:
                return obstacle
        if pod := self._waiting_for_devices.get(name):
            return Unremovable(UnremovableReason.DEVICES_DOWN, pod)
        if name in self._starting:
            return Unremovable(UnremovableReason.NOT_INITIALIZED, detail=_TOO_YOUNG)
        return unrequested_use(self._cluster, name, self._now_s) or self._doubt(name)

    def _doubt(self, name: str) -> Unremovable | None:
        """Return what is missing or not modelled, if the node's removal depends on it."""
        job = self._unknown_job(name)
        if job and "Job" in self._decoded.listed_kinds:
            return job
        pods = filter(self._is_unevaluated, self._workload(name))
        if pod := next(pods, job.pod if job else None):
            return Unremovable(UnremovableReason.NOT_EVALUATED, pod)
        problems = chain(
            self._general, self._demands(name), self._node_gaps(name), self._unread_budgets(name)
        )
        problem = next(problems, None)
        return (
            Unremovable(UnremovableReason.NOT_EVALUATED, detail=problem.object) if problem else None
        )

    def may_karpenter_remove(self, name: str) -> bool:
        """Return whether Karpenter manages a node, and neither its pool nor do-not-disrupt keeps it."""
        if self._rules.options_of(name).manager is not Manager.KARPENTER:
            return False
        node = self._ledger.nodes[self._ledger.rows[name]]
        if node.annotations.get(DO_NOT_DISRUPT) == "true" or any(self._pool_obstacles(name)):
            return False
        return not any(map(self._rules.is_undisruptable, self._cluster.pods_on(name)))

    def problems(self, unremovable: Mapping[str, Unremovable]) -> list[InputProblem]:
        """Return the problems on which the fate of every node depends, or that of a kept one."""
        held = [
            name
            for name, entry in unremovable.items()
            if entry.reason is UnremovableReason.NOT_EVALUATED
        ]
        pods = [pod for name in held for pod in self._workload(name)]
        problems = [
            *self._general,
            *(cause.problem for cause in unevaluated_pods(self._decoded, self._state, pods)),
            *_job_problems(
                [job.pod for name in held if (job := self._unknown_job(name)) and job.pod]
            ),
            *(problem for name in held for problem in self._demands(name)),
            *(problem for name in held for problem in self._node_gaps(name)),
            *(problem for name in held for problem in self._unread_budgets(name)),
        ]
        return list(dict.fromkeys(problems))

    def _least_removable(self, options: ScaleDownOptions) -> list[str]:
        """Return the nodes, with those that stay anyway first, then the busiest and the cheapest."""
        cluster = self._cluster
        checker = EligibilityChecker(cluster, options, self._now_s)

        def key(name: str) -> tuple[object, ...]:
            pods = self._workload(name)
            stays = checker.check(name) or self._rules.check(pods).blocked
            return (False, name) if stays else (True, -len(pods), cluster.price_of(name), name)

        return sorted(self._ledger.rows, key=key)

    def _add_problem(self, problem: InputProblem, pending: Sequence[Pod], *, removes: bool) -> None:
        """Let a problem of the input keep all nodes, or those that its pods may need."""
        relevance, reach = self._relevance, problem.reach
        if relevance.is_about_workload(problem):
            if reach.only_narrows:
                self._pending[problem] = self._feasible_rows(relevance.predicted_pods(problem))
            elif removes and reach.node_selectors:
                self._pending[problem] = self._selected_rows(reach.node_selectors)
            elif removes:
                self._general.append(problem)
        elif not reach.nodes and relevance.counts(problem, Subject(counts_nodes=True)):
            self._general.append(problem)
        else:
            self._gaps.append(problem)
            shapes = {(pod.namespace, pod.spec): pod for pod in pending}.values()
            if pods := [pod for pod in shapes if relevance.counts(problem, Subject(pods=[pod]))]:
                self._pending[problem] = self._feasible_rows(pods)

    def _selected_rows(self, selectors: Sequence[Sequence[tuple[str, str]]]) -> Bool:
        rows: Bool = np.zeros(self._ledger.count, np.bool_)
        for row, node in enumerate(self._ledger.nodes):
            rows[row] = any(set(selector) <= node.labels.items() for selector in selectors)
        return rows

    def _node_gaps(self, name: str) -> Iterator[InputProblem]:
        """Yield the problems with a node, with its pods, or with the nodes that these may move to."""
        if not self._gaps:
            return
        subject = Subject(pods=self._workload(name))
        for problem in self._gaps:
            if name in problem.reach.nodes or self._relevance.counts(problem, subject):
                yield problem

    def _unread_budgets(self, name: str) -> Iterator[InputProblem]:
        """Yield a problem for each kind of disruption budget that may keep a node, and is unknown."""
        unread = self._decoded.forbidden_kinds - self._decoded.listed_kinds
        if "PodDisruptionBudget" in unread and self._workload(name):
            yield _forbidden("poddisruptionbudgets.policy", "which pods may be evicted")
        pool = self._ledger.nodes[self._ledger.rows[name]].labels.get(KARPENTER_POOL)
        if "NodePool" in unread and pool and pool not in self._pools.rules:
            yield _forbidden("nodepools.karpenter.sh", "which nodes Karpenter may remove")

    def _demands(self, name: str) -> Iterator[InputProblem]:
        """Yield the unevaluated demand that may need the node, or the room that its pods would take."""
        if self._pending:
            rows = self._feasible_rows(self._workload(name))
            rows[self._ledger.rows[name]] = True
            yield from (
                problem
                for problem, feasible in self._pending.items()
                if rows[: len(feasible)][feasible].any()
            )

    def _unevaluated_pending(self, pending: Sequence[Pod]) -> list[UnevaluatedPods]:
        gated = [
            pod
            for pod, _ in self._state.snapshot.blocked
            if pod.spec.scheduling_gates and not (pod.is_terminating or pod.is_daemon)
            if pod.uid not in self.queued
        ]
        causes = unevaluated_pods(self._decoded, self._state, (*pending, *gated))
        for gang in with_excess_resources(pending, self._decoded.pod_groups):
            message = "its PodGroup's spec.minResources may need more capacity than its pods do."
            problem = _blocking(f"Pod/{gang.pods[0].key}", message, gang.pods)
            causes.append(UnevaluatedPods(tuple(gang.pods), problem))
        explained = {pod.uid for cause in causes for pod in cause.pods}
        if gated := [pod for pod in gated if pod.uid not in explained]:
            message = "it may need capacity once its scheduling gates are removed."
            problem = _blocking(f"Pod/{gated[0].key}", message, gated)
            causes.append(UnevaluatedPods(tuple(gated), problem))
        return causes

    def _missing_devices(self, pods: Iterable[Pod]) -> Iterator[tuple[str, Pod]]:
        """Yield the nodes that do not advertise the devices for which one of these pods waits."""
        ledger, cluster = self._ledger, self._cluster
        causes = DeviceCauses(ledger, cluster.evictable.residents, cluster.devices)
        for spec, pod in {pod.spec: pod for pod in pods}.items():
            selected = NodeAffinity().matching_rows(
                spec, ledger, select_rows(np.arange(ledger.count))
            )
            for resource, amount in held_amounts(spec):
                faults = causes.faults(resource) if amount and accelerator_family(resource) else {}
                for row, fault in faults.items():
                    if (selected is None or selected[row]) and not 0 < fault.capacity < amount:
                        yield ledger.names[row], pod
            if cluster.tables.claims_devices(cluster.classifier.classify(pod)):
                down = (row for row in causes.unpublished if selected is None or selected[row])
                yield from ((ledger.names[row], pod) for row in down)

    def _feasible_rows(self, pods: Iterable[Pod]) -> Bool:
        rows: Bool = np.zeros(self._ledger.count, np.bool_)
        for pod_class in {
            pod_class for pod_class, _ in classify_replacements(pods, self._cluster.classifier)
        }:
            rows[self._cluster.tables.candidates(pod_class)] = True
        return rows

    def _pool_obstacles(self, name: str) -> Iterator[Unremovable]:
        reason = Disruption.consolidation(is_empty=not self._workload(name))
        return self._pools.obstacles(self._ledger.nodes[self._ledger.rows[name]], reason)

    def _unknown_job(self, name: str) -> Unremovable | None:
        jobs = (pod for pod in self._workload(name) if pod.owner and pod.owner.kind == "Job")
        blocked = self._rules.check(jobs).blocked
        return blocked if blocked and blocked.pod_reason is BlockingReason.JOB_UNKNOWN else None

    def _workload_on(self, name: str) -> Sequence[Pod]:
        return [pod for pod in self._cluster.pods_on(name) if is_workload(pod, self._now_s)]


def _job_problems(pods: Sequence[Pod]) -> Iterator[InputProblem]:
    if pods:
        message = (
            "its Job is not in the input, and may fail if the pod is evicted. "
            "Add the output of `kubectl get jobs -A -o json` to the input."
        )
        yield _blocking(f"Pod/{pods[0].key}", message, pods)


def _forbidden(resource: str, unknown: str) -> InputProblem:
    remedy = "Grant the list permission for the whole cluster."
    return _blocking(resource, f"listing is forbidden, so it is unknown {unknown}. {remedy}")


def _blocking(name: str, message: str, pods: Collection[Pod] = ()) -> InputProblem:
    count = f" This affects {len(pods)} pods." if len(pods) > 1 else ""
    return InputProblem(source="", object=name, message=message + count, is_blocking=True)
