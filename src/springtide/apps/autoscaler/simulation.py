"""The CPU-bound part of a loop: the scale-up plan, then the search for unneeded nodes.

Both run on the cache's ledger and leave it unchanged. The only I/O is calls of HTTP extenders.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import islice
from math import inf
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.apps.autoscaler.buffer_planner import BufferPlanner
from springtide.apps.autoscaler.companion.card_planner import CardPlanner
from springtide.apps.autoscaler.companion.removals import CompanionRemovals
from springtide.apps.autoscaler.companion.served_nodes import ServedNodes
from springtide.apps.autoscaler.companion.stand_ins import is_stand_in, only_on_new_nodes, real_pods
from springtide.apps.autoscaler.companion.successors import Successors, after_plan, next_step
from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.explanations import (
    Reasons,
    explain_awaiting,
    explain_held,
    explain_unhelped,
    group_warnings,
)
from springtide.apps.autoscaler.marks import MarkChange, MarkPlanner, follow_pods
from springtide.apps.autoscaler.nodes import SAMPLES_MAX, is_used
from springtide.apps.autoscaler.pending_pods import admit, due_pods, unseen_pods
from springtide.apps.autoscaler.request_planner import (
    RequestMemory,
    RequestPlanner,
)
from springtide.apps.autoscaler.simulation_types import GroupIncrease, Simulation, SimulationInput
from springtide.apps.autoscaler.solver import Solver
from springtide.base.timestamps import format_timestamp
from springtide.engine.autoscaler.hints import HintTracker
from springtide.engine.autoscaler.late_instances import Correction, plan_corrections
from springtide.engine.autoscaler.nominations import hold_nominated, largest_first, plan_nominations
from springtide.engine.autoscaler.request_limits import never_fits
from springtide.engine.autoscaler.scale_up_check import CheckInput, ScaleUpChecker, StartedNode
from springtide.engine.autoscaler.trial_node import await_trial_nodes
from springtide.engine.autoscaler.unknown_devices import plan_device_trials
from springtide.engine.placement.account import by_falling_size
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.planner import ScaleDownPlanner
from springtide.engine.scaledown.rescheduler import as_pending, classify_replacements
from springtide.engine.scaleup.apply import ApplyContext
from springtide.engine.scaleup.estimation_context import prepare_estimates
from springtide.engine.scaleup.nominated_room import occupy_room
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan, SizedGroup
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.capacity_request import virtual_owner
from springtide.model.gang import GANG_SCHEDULER, Gang
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.rejection import Rejection
from springtide.state.cluster_state import ClusterState
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.state.gang_evictions import held_homes
from springtide.state.gang_policies.claimed_room import plan_around_claims
from springtide.state.gang_policies.gang_fit import find_policy_jobs
from springtide.state.gang_policies.policy_planning import plan_with_policies
from springtide.state.prediction import scoring_input
from springtide.state.scale_down import catalog_gpu, unrequested_use
from springtide.state.unknown_fields import UnknownFields, describe_unknown
from springtide.vendors.nvidia.avoided_cards import without_avoided_cards

REUSE_S_MAX: Final = 60.0
"""A result is reused for at most this long while its input does not change."""

_TRIAL_PLANS_MAX: Final = 8
_NO_GROUPS: Final = "The provider has no node groups. Check --nodes and the discovery flag."
_NO_POOLS: Final = (
    "No node group with devices is known. Pass the export of an empty one with --filename."
)
_NO_PLAN: Final = ScaleUpPlan(
    on_existing=(), steps=(), unschedulable=(), group_rejections=(), sizes=()
)


class _Loop(msgspec.Struct, kw_only=True):
    """What the phases of one simulation share and update. `pending` are the pods to plan for."""

    inputs: SimulationInput
    now_s: float
    state: ClusterState
    overlay: Overlay
    requests: RequestPlanner
    buffers: BufferPlanner
    marks: MarkPlanner
    expires_s: float
    pending: list[Pod] = []
    held: Reasons = ()
    successors: Successors = Successors()
    arrivals: Sequence[tuple[Pod, str]] = ()
    """The pods that are about to start on running nodes, with those nodes."""

    def hold_back(self, held: Reasons) -> None:
        """Leave these pods out of the plan, with the rest of their gangs."""
        if not held:
            return
        uids = {pod.uid for pods, _ in held for pod in pods}
        for gang in self.state.snapshot.gangs:
            if any(pod.uid in uids for pod in gang.pods):
                uids.update(pod.uid for pod in gang.pods)
        self.pending = [pod for pod in self.pending if pod.uid not in uids]
        self.held = [*self.held, *held]


def gang_id(gang: Gang) -> str:
    return "/".join(gang.identity)


class Simulator:
    """Runs the planners. `scale_down` keeps the timers of unneeded nodes between loops.

    `nominations` has the nodes that pending pods are steered to, by pod key. `checker`
    compares new nodes with the plans that asked for them.
    """

    def __init__(self, context: AutoscalerContext, *, is_companion: bool) -> None:
        self.scale_down: ScaleDownPlanner | CompanionRemovals
        if is_companion:
            self.scale_down = CompanionRemovals(context.settings)
        else:
            self.scale_down = ScaleDownPlanner(context.settings.scale_down)
        self.checker = ScaleUpChecker(context.settings.registry.startup_s)
        self.nominations: dict[str, str] = {}
        self._context = context
        self._cache = context.informers.cache
        self._is_companion = is_companion
        self._hints = HintTracker()
        # With `--optimize`, the hints steer the pods.
        has_hints = context.settings.optimize_s is not None
        self._steers = is_companion and context.settings.nominates_pods and not has_hints
        self._cards = CardPlanner(self._cache)
        self._solver = Solver(context, is_companion=is_companion)
        self._request_memory = RequestMemory()
        self._warnings: set[str] = set()
        self._policy_problems: Sequence[InputProblem] = ()

    def run(self, inputs: SimulationInput, now_s: float) -> Simulation:
        """Plan on the cache, which must not change meanwhile."""
        context, settings = self._context, self._context.settings
        with self._open(inputs, now_s) as loop:
            # 1. Choose the pods that may get nodes. Those of requests and buffers come last, so
            #    that they get what the real pods leave.
            queued = self._choose_pods(loop)
            loop.successors = self._successors(loop)
            stand_ins = loop.successors.pods
            loop.pending += stand_ins
            passed_over = _hold_back_unknown(loop)

            # 2. Check the nodes that have started before planning, so that one that did not help
            #    is not bought again. This corrects templates, and holds back the pods in doubt.
            check_input = self._check_input(loop)
            check = self.checker.before_plan(check_input, loop.pending)
            loop.hold_back(check.held)
            loop.inputs = replace(inputs, groups=check.groups)
            if check_input.started:
                # Until the scheduler has filled the new nodes, they must hold their plan.
                loop.pending = largest_first(loop.pending, loop.state.classifier)

            # 3. Hold what is promised, to bookings and by earlier plans, before others can take it.
            #    Pods that are being drained leave their nodes, but cause no scale-up.
            fit = partial(self._fit_existing, inputs, loop.overlay)
            loop.requests.hold_bookings(loop.state, loop.overlay, fit)
            self._reserve_hinted(loop)
            displaced = self._displace(inputs.draining, loop.overlay)

            # 4. Plan the scale-up, and remember it for the next loop's hints and checks.
            with context.metrics.duration.labels("scaleUp").time():
                result = self._plan_scale_up(loop, check_input)
            if stand_ins:
                result = only_on_new_nodes(result)
            self._hints.adopt(result, now_s, settings.registry.provision_s)
            # A hint would hide these pods from the next plan.
            self._hints.forget({*loop.requests.pod_uids, *(pod.uid for pod in stand_ins)})
            loop.requests.decide_atomic(result, loop.held, partial(_never_fits, loop))
            if not settings.is_dry_run:
                planned = {sized.group.name: sized for sized in loop.inputs.groups}
                self.checker.after_plan(check_input, result, planned)

            # 5. Describe the result while the pods that will arrive take no room yet.
            unseen, overlooked = unseen_pods(loop.state, settings, now_s)
            unhelped = [
                *explain_unhelped(result, check.groups, self._cache.objects),
                *explain_held([*queued, *loop.held, *overlooked]),
            ]
            simulation = self._describe(loop, result, unhelped, displaced)
            simulation = replace(simulation, groups=check.groups)
            if not simulation.increases:  # Or both would draw on the same limits.
                simulation = replace(simulation, corrections=self._plan_corrections(loop))

            # 6. Look for unneeded nodes last, in what is left by arriving pods, then by requests
            #    that only check for capacity, and then by buffers.
            with context.metrics.duration.labels("findUnneeded").time():
                moving = [*displaced, *loop.successors.leaving]
                self._reserve(loop, result, unseen=unseen, displaced=moving)
                doubted = passed_over.union(check.doubted)
                remaining = self._keep_doubted(self._scale_down_input(loop), doubted)
                loop.marks.follow(result, loop.state, loop.overlay)
                loop.requests.decide_checks(loop.state, loop.overlay, fit)
                loop.requests.release(loop.state, loop.overlay, loop.marks)
                remaining = loop.requests.keep_booked(remaining)
                remaining = loop.buffers.hold(loop.state, loop.overlay, remaining)
                # The scheduler sees that a node is ready before the next loop does.
                awaited = loop.requests.awaited_groups
                loop.marks.held.update(n for n in inputs.starting if inputs.group_of[n] in awaited)
                loop.marks.held |= loop.buffers.avoided - loop.requests.booked
                simulation = self._find_unneeded(loop, remaining, result, simulation)
        return replace(
            simulation,
            verdicts=loop.requests.verdicts,
            rooms=loop.buffers.rooms(unhelped),
            may_evict=not loop.buffers.awaits_nodes,
            marks=loop.marks.changes(),
            # A booking may also lie on nodes that only the other autoscaler manages.
            protected=loop.requests.booked.union(simulation.protected),
            expires_s=min(simulation.expires_s, loop.requests.retry_s),
        )

    def labels_only(self) -> list[MarkChange]:
        """Return the labels for pending pods. They need neither the provider nor a healthy cluster."""
        with self._cache.open(clock=self._context.clock, groups=(), calls=self._calls) as state:
            return follow_pods(self._cache, state)

    @property
    def _calls(self) -> ExtenderCallOptions | None:
        context = self._context
        return context.settings.extender_calls if context.informers.keeps_raws else None

    @contextmanager
    def _open(self, inputs: SimulationInput, now_s: float) -> Iterator[_Loop]:
        """Yield a new loop. Afterwards, revert what it holds and report its problems."""
        context, cache, calls = self._context, self._cache, self._calls
        self._request_memory.refresh(inputs.requests, inputs.groups, now_s)
        # What is free on a node with an unreadable pod is unknown.
        unusable = inputs.unusable.union(context.informers.unreadable_pods.values())
        # Karpenter takes a soft taint for a hard one, and would add nodes.
        may_taint = context.settings.soft_taints_max > 0 and not self._is_companion
        with cache.open(clock=context.clock, groups=inputs.groups, calls=calls) as state:
            loop = _Loop(
                inputs=inputs,
                now_s=now_s,
                state=state,
                overlay=Overlay(state.snapshot.ledger),
                requests=RequestPlanner(inputs.requests, self._request_memory, cache, unusable),
                buffers=BufferPlanner(
                    inputs.buffers, cache, inputs.unusable, self.scale_down.unneeded
                ),
                marks=MarkPlanner(cache, inputs.group_of, may_taint=may_taint),
                # An extender may change its mind although no object changes.
                expires_s=now_s if calls else now_s + REUSE_S_MAX,
            )
            with loop.overlay.trial():
                yield loop
            self._report(loop.state, inputs)

    def _choose_pods(self, loop: _Loop) -> Reasons:
        """Set the loop's pending pods, and return those that their queues hold back."""
        settings = self._context.settings
        state = loop.requests.withdraw(loop.buffers.withdraw(loop.state))
        state, queued = admit(state, self._cache, settings)
        loop.requests.keep_labels(loop.marks)
        state = loop.marks.unpin(state)
        real, due_s = due_pods(state, settings, loop.now_s, is_companion=self._is_companion)
        self._context.metrics.pending.labels("unschedulable").set(len(real))
        real = list(map(without_avoided_cards, real))
        loop.state, with_requests = loop.requests.add_atomic(state, real)
        loop.pending = [*with_requests, *loop.buffers.pods]
        loop.expires_s = min(loop.expires_s, due_s)
        return queued

    def _successors(self, loop: _Loop) -> Successors:
        """Return the nodes that Karpenter wants to replace, with a pending copy of each pod."""
        inputs = loop.inputs
        if not (inputs.pool_rules and (inputs.drifted or inputs.terminating_s)):
            return Successors()
        nodes = self._served_nodes(loop, self._scale_down_input(loop))
        return next_step(nodes, self._context.settings)

    def _plan_scale_up(self, loop: _Loop, check_input: CheckInput) -> ScaleUpPlan:
        """Plan, and do so again without the pods that have to wait for a trial node."""
        loop.pending = loop.buffers.without_fitting(loop.state, loop.overlay, loop.pending)
        result = self._plan_and_steer(loop)
        if self._is_companion:
            result = self._with_device_trials(loop, result)
        if waiting := list(await_trial_nodes(result, check_input, self._cache.nodes)):
            loop.hold_back(waiting)
            result = self._plan_and_steer(loop)
        return loop.buffers.take(result)

    def _with_device_trials(self, loop: _Loop, result: ScaleUpPlan) -> ScaleUpPlan:
        """Plan again if a first node may show that a group has the devices of a pod."""
        inputs, pending, held = loop.inputs, loop.pending, loop.held
        skipped: set[str] = set()
        for _ in range(_TRIAL_PLANS_MAX):
            trials = plan_device_trials(
                result,
                inputs.groups,
                loop.state.classifier,
                remembered=inputs.remembered,
                skipped=skipped,
            )
            if not trials.lent:
                break
            loop.inputs = replace(inputs, groups=trials.groups)
            loop.hold_back(trials.waiting)
            tried = self._plan_and_steer(loop)
            if not (unused := trials.unused(tried)):
                return tried
            # A pod that something else keeps pending must not hold up the trial for the others.
            skipped |= unused
            loop.inputs, loop.pending, loop.held = inputs, pending, held
        return result

    def _describe(
        self, loop: _Loop, result: ScaleUpPlan, unhelped: Reasons, displaced: Sequence[Pod]
    ) -> Simulation:
        snapshot, classifier = loop.state.snapshot, loop.state.classifier
        avoided = {}
        if self._steers:
            avoided = self._cards.avoided(result, loop.inputs.groups, classifier, loop.now_s)
        return Simulation(
            avoided=avoided,
            fitting=[
                (pod, node)
                for pod, node in result.on_existing
                if not virtual_owner(pod) and classifier.classify(pod).device_requests
            ],
            hints=self._hints.patches(snapshot.pending),
            increases=_increases(result),
            # A pod that is held back may be waiting for just such a node.
            unused={} if loop.held else _unused(result, loop.inputs.groups),
            unhelped=[
                (real, message)
                for pods, message in unhelped
                if (real := real_pods(pods)) and not virtual_owner(real[0])
            ],
            awaiting=explain_awaiting(result),
            stranded=_stranded(displaced, loop.state),
            expires_s=min(loop.expires_s, self.checker.deadline_s),
            waiting_gangs=set(map(gang_id, snapshot.gangs)),
            booked_gangs={gang_id(item.gang) for item in loop.inputs.requests if item.is_booked},
        )

    def _check_input(self, loop: _Loop) -> CheckInput:
        inputs, state, now_s, nodes = loop.inputs, loop.state, loop.now_s, self._cache.nodes
        starting_s: dict[str, float] = {}
        for name in inputs.starting:
            group, created_s = inputs.group_of[name], inputs.joined_s(nodes[name]) or now_s
            starting_s[group] = min(created_s, starting_s.get(group, inf))
        return CheckInput(
            groups={sized.group.name: sized for sized in inputs.groups},
            started=self._started_nodes(inputs, now_s),
            starting_s=starting_s,
            template_before=partial(self._template_before, inputs),
            profiles=self._cache.objects.profiles,
            tables=state.tables,
            classifier=state.classifier,
            overlay=loop.overlay,
            now_s=now_s,
        )

    def _started_nodes(self, inputs: SimulationInput, now_s: float) -> dict[str, list[StartedNode]]:
        """Return the new, usable nodes of the groups that the checker watches."""
        watched = self.checker.watched_groups
        if not watched:
            return {}
        oldest_s = now_s - self.checker.recent_s
        oldest, unusable = format_timestamp(oldest_s), inputs.unusable
        started = defaultdict(list)
        for name, group in inputs.group_of.items():
            node = self._cache.nodes[name]
            is_recent = node.created > oldest or inputs.rejoined_s.get(name, 0.0) > oldest_s
            if group in watched and is_recent and name not in unusable:
                created_s, pods = inputs.joined_s(node), self._cache.pods_on(name)
                started[group].append(StartedNode(node=node, created_s=created_s, pods=pods))
        return started

    def _template_before(
        self, inputs: SimulationInput, name: str, time_s: float
    ) -> NodeTemplate | Rejection:
        """Rebuild the template that a previous leader planned with, or else return today's."""
        current = next(sized for sized in inputs.groups if sized.group.name == name)
        members = (
            self._cache.nodes[node] for node, group in inputs.group_of.items() if group == name
        )
        cutoff = format_timestamp(time_s)
        older = list(islice((node for node in members if node.created < cutoff), SAMPLES_MAX))
        group = replace(current.group, node_names=frozenset(node.name for node in older))
        template = self._cache.sized_groups([group], older)[0].template
        return template if isinstance(template, NodeTemplate) else current.template

    def _reserve_hinted(self, loop: _Loop) -> None:
        """Hold the capacity that earlier optimized plans gave to pods, also of upcoming nodes."""
        if self._context.settings.optimize_s is None:
            return
        inputs, state, overlay = loop.inputs, loop.state, loop.overlay
        unusable = inputs.unusable
        ready = {name: group for name, group in inputs.group_of.items() if name not in unusable}
        templates = [
            sized.template for sized in inputs.groups if isinstance(sized.template, NodeTemplate)
        ]
        starts = prepare_estimates(templates, state.tables, overlay, ())
        context = ApplyContext(
            tables=state.tables,
            overlay=overlay,
            classifier=state.classifier,
            estimation_contexts={start.template.group.name: start for start in starts},
        )
        groups = self._hints.reserve(
            state.snapshot.pending, inputs.groups, ready, context, loop.now_s
        )
        loop.inputs = replace(inputs, groups=groups)

    def _displace(self, draining: Collection[str], overlay: Overlay) -> list[Pod]:
        """Release and return the pods that are still to be evicted. They cause no scale-up."""
        cutoff = self._context.settings.priority_cutoff
        pods = [
            pod
            for name in sorted(draining)
            for pod in self._cache.pods_on(name)
            if not (pod.is_daemon or pod.is_mirror or pod.is_terminating)
            and pod.spec.priority >= cutoff
        ]
        overlay.release_all([pod.uid for pod in pods])
        return pods

    def _plan_and_steer(self, loop: _Loop) -> ScaleUpPlan:
        """Plan around the nominations to nodes that have started, and renew the others."""
        inputs, state, overlay, pending = loop.inputs, loop.state, loop.overlay, loop.pending
        previous, unusable = self.nominations, inputs.unusable
        nominated = [
            (pod, node)
            for pod in (pending if previous else ())
            if (node := previous.get(pod.key, "")) in inputs.group_of
            and node not in unusable
            and pod.uid not in self._hints.hints
        ]
        with overlay.trial():
            held = hold_nominated(nominated, state.tables, overlay, state.classifier)
            self.nominations = {pod.key: node for pod, node in held}
            if held:
                pending = [pod for pod in pending if pod.key not in self.nominations]
            result = self._plan_with_successors(loop, pending)
        if self._context.settings.nominates_pods:
            starting = defaultdict(list)
            for name in inputs.starting:
                starting[inputs.group_of[name]].append(name)
            self.nominations |= plan_nominations(result, starting, previous, state.classifier)
        return replace(result, on_existing=(*held, *result.on_existing))

    def _plan_with_successors(self, loop: _Loop, pending: Sequence[Pod]) -> ScaleUpPlan:
        """Plan again without each drifted node for which only some pods would get a new node."""
        retry_s = loop.now_s + self._context.settings.scale_down.recheck_s
        while True:
            step = loop.successors
            if step.blocked:
                # An earlier plan of this loop may have given up some nodes.
                kept = {pod.uid for pod in step.pods}
                pending = [pod for pod in pending if pod.uid in kept or not is_stand_in(pod)]
            with loop.overlay.trial():
                step.cordon(loop.overlay)
                result = self._plan(loop.state, loop.inputs, pending, loop.overlay)
            loop.successors = after_plan(step, result, retry_s)
            if len(loop.successors.replaced) == len(step.replaced):
                return result

    def _plan(
        self, state: ClusterState, inputs: SimulationInput, pending: Sequence[Pod], overlay: Overlay
    ) -> ScaleUpPlan:
        settings = self._context.settings
        self._policy_problems = ()
        if not pending and not settings.scale_up.raises_to_minimum:
            return _NO_PLAN
        uids = {pod.uid for pod in pending} if state.snapshot.gangs else set()
        gangs = [gang for gang in state.snapshot.gangs if gang.pending[0].pod.uid in uids]
        with self._plan_input(state, inputs, overlay) as empty:
            plan_input = replace(empty, pending=pending, gangs=gangs)
            solve = partial(self._apply_policies, state, solve=self._solver.solve)
            return plan_around_claims(plan_input, solve, state.snapshot, self._cache.objects)

    def _plan_corrections(self, loop: _Loop) -> Sequence[Correction]:
        late = {name: group.late for name, group in loop.inputs.provided.items() if group.late}
        if not late:
            return ()
        with self._plan_input(loop.state, loop.inputs, loop.overlay) as empty:
            return plan_corrections(empty, late)

    @contextmanager
    def _plan_input(
        self, state: ClusterState, inputs: SimulationInput, overlay: Overlay
    ) -> Iterator[PlanInput]:
        """Yield the input of a plan without pods."""
        settings, ledger = self._context.settings, overlay.ledger
        with overlay.trial():
            # Upcoming copies of the template stand in for the nodes that are still starting.
            for name in inputs.starting | inputs.deleted:
                pods = self._cache.pods_on(name)
                overlay.release_all([pod.uid for pod in pods if pod.uid in ledger.holdings])
                overlay.vacate(ledger.rows[name])
            yield PlanInput(
                tables=state.tables,
                classifier=state.classifier,
                pending=(),
                groups=inputs.groups,
                clock=self._context.clock,
                bounds=settings.limits,
                options=settings.scale_up,
                reserved_uids=frozenset(self._hints.hints),
                is_steered=self._steers,
            )

    def _fit_existing(
        self, inputs: SimulationInput, overlay: Overlay, state: ClusterState, pods: Sequence[Pod]
    ) -> ScaleUpPlan:
        """Plan on the nodes that are usable now."""
        problems, ledger = self._policy_problems, overlay.ledger
        inputs = replace(inputs, groups=(), deleted=inputs.deleted | inputs.draining)
        rows = {ledger.rows[name] for name in inputs.starting | inputs.deleted}
        with overlay.trial():
            # Those rows may also hold pods that are not on the node yet.
            holdings = ledger.holdings.items() if rows else ()
            overlay.release_all([uid for uid, holding in holdings if holding.row in rows])
            result = self._plan(state, inputs, pods, overlay)
        self._policy_problems = problems
        return result

    def _apply_policies(
        self, state: ClusterState, inputs: PlanInput, solve: Callable[[PlanInput], ScaleUpPlan]
    ) -> ScaleUpPlan:
        """Plan with the gang policies of the pods that hold no capacity yet."""
        pending = tuple(inputs.pending)
        if inputs.reserved_uids:
            pending = tuple(pod for pod in pending if pod.uid not in inputs.reserved_uids)
        state = replace(state, snapshot=replace(state.snapshot, pending=pending))
        jobs = find_policy_jobs(self._cache.input(), state) if pending else None
        if jobs is None:
            return solve(inputs)
        self._policy_problems = jobs.problems
        return plan_with_policies(inputs, solve, jobs, counts_idle_nodes=True)

    def _reserve(
        self, loop: _Loop, result: ScaleUpPlan, *, unseen: Sequence[Pod], displaced: Sequence[Pod]
    ) -> None:
        """Hold the capacity that pods are about to take, so that scale-down does not count on it."""
        state, overlay = loop.state, loop.overlay
        arriving = {pod.uid: pod for pod, _ in result.on_existing}
        arriving |= {pod.uid: pod for pod in unseen}
        # A gang cannot use other nodes than its own, which must not be kept for it either.
        members = [
            (pod, node)
            for pod, node in result.on_existing
            if pod.gang_links and pod.uid not in self._hints.hints
        ]
        for pod, _ in hold_nominated(members, state.tables, overlay, state.classifier):
            del arriving[pod.uid]
        waiting = (pod for pod in state.snapshot.pending if pod.uid not in arriving)
        occupy_room(waiting, state.tables, overlay)
        unhinted = [pod for uid, pod in arriving.items() if uid not in self._hints.hints]
        unhinted += map(as_pending, by_falling_size(displaced, state.tables.framework.devices))
        placed = self._fill_needed_first(unhinted, state, overlay)
        # The plan chose any node for a pod that the scheduler has yet to try.
        free = {pod.uid for pod, _ in placed if not (pod.scheduled_reason or pod.gang_links)}
        planned = (pair for pair in result.on_existing if pair[0].uid not in free)
        nominated = ((pod, pod.nominated_node) for pod in state.snapshot.nominees())
        loop.arrivals = [*planned, *placed, *nominated]

    def _scale_down_input(self, loop: _Loop) -> ScaleDownInput:
        inputs, state = loop.inputs, loop.state
        cutoff, nominees = self._context.settings.priority_cutoff, state.snapshot.nominees()
        homes = held_homes(self._cache.objects, loop.now_s)
        return ScaleDownInput(
            tables=state.tables,
            classifier=state.classifier,
            evictable=state.snapshot.evictable,
            pod_groups=self._cache.pod_groups(),
            devices=self._cache.objects.device_objects,
            groups={
                sized.group.name: replace(inputs.provided[sized.group.name], group=sized.group)
                for sized in inputs.groups
            },
            group_of=inputs.group_of,
            deleting=inputs.draining | inputs.deleted,
            excluded=inputs.starting.union(self._hints.placeholders),
            failed=inputs.failed,
            kept=frozenset(homes),
            homes=homes,
            scoring=scoring_input(self._cache.objects, state),
            replacements=self._cache.job_policies,
            catalog_gpu=catalog_gpu,
            priority_cutoff=cutoff,
            expendable=[pod for pod in self._cache.pods_below(cutoff) if pod.node_name],
            virtual=[
                *(pod for request in inputs.requests for pod in request.gang.pods),
                *(pod for buffer in inputs.buffers for pod in buffer.pods),
                *(pod for pod in nominees if pod.spec.scheduler_name == GANG_SCHEDULER),
            ],
        )

    def _fill_needed_first(
        self, pods: Sequence[Pod], state: ClusterState, overlay: Overlay
    ) -> list[tuple[Pod, str]]:
        """Spare the nodes that could go: keeping one open would move pods there, and again."""
        if not pods:
            return []
        rows = sorted(
            row
            for name, row in overlay.ledger.rows.items()
            if name not in self.scale_down.unneeded and is_used(self._cache, name)
        )
        fill = partial(
            fill_nodes, tables=state.tables, overlay=overlay, classifier=state.classifier
        )
        first = fill(pods, among=np.array(rows, np.intp))
        return [*first.placed, *fill(first.unplaced).placed]

    def _keep_doubted(self, inputs: ScaleDownInput, doubted: Collection[str]) -> ScaleDownInput:
        """An empty node that may prove useless is no destination: removing it evicts no pod."""
        empty = (name for name in doubted if not is_used(self._cache, name))
        return replace(
            inputs,
            kept=frozenset((*inputs.kept, *doubted)),
            excluded=frozenset((*inputs.excluded, *empty)),
        )

    def _served_nodes(self, loop: _Loop, cluster: ScaleDownInput) -> ServedNodes:
        return ServedNodes(
            cluster,
            state=loop.state,
            cached=self._cache,
            inputs=loop.inputs,
            settings=self._context.settings,
            now_s=loop.now_s,
        )

    def _find_unneeded(
        self, loop: _Loop, inputs: ScaleDownInput, plan: ScaleUpPlan, simulation: Simulation
    ) -> Simulation:
        planner, now_s, held = self.scale_down, loop.now_s, inputs.kept
        inputs = replace(inputs, kept={*held, *(name for _, name in loop.arrivals)})
        previous_count = len(planner.unneeded)
        if isinstance(planner, CompanionRemovals):
            nodes = self._served_nodes(loop, inputs)
            awaited = {*held, *nodes.awaited(plan, loop.arrivals)}
            simulation = planner.update(nodes, awaited, loop.successors, simulation)
        elif self._context.settings.scales_down:
            planner.update(inputs, now_s, extra_check=partial(unrequested_use, inputs, now_s=now_s))
        return replace(
            simulation,
            unneeded={name: inputs.group_of[name] for name in planner.unneeded},
            unremovable=Counter(str(blocked.reason) for blocked in planner.unremovable.values()),
            kept_idle=planner.kept_idle_nodes(now_s),
            # One update finds a limited number of new candidates.
            expires_s=now_s if len(planner.unneeded) > previous_count else simulation.expires_s,
        )

    def _report(self, state: ClusterState, inputs: SimulationInput) -> None:
        """Count extender calls, and log each problem once while it lasts."""
        metrics = self._context.metrics
        problems = (*state.problems, *self._policy_problems)
        warnings = {f"{problem.object}: {problem.message}" for problem in problems}
        groups, entries = state.snapshot.groups, self._cache.objects.groups
        if self._is_companion:
            # Its groups are these entries, and its provider has said what it changes.
            entries = tuple(sized.group for sized in groups)
        if not groups:
            warnings.add(_NO_POOLS if self._is_companion else _NO_GROUPS)
        warnings.update(group_warnings(groups, entries))
        for report in state.extenders.summarize().reports if self._cache.objects.scheduler else ():
            if report.treatment == "Called":
                metrics.extender_calls.labels(report.extender).inc(report.calls)
                metrics.extender_failures.labels(report.extender).inc(report.failures)
            if report.error:
                warnings.add(f"The extender {report.extender} failed: {report.error}")
            if report.treatment == "Assumed":
                warnings.add(
                    f"The extender {report.extender} is assumed to accept every node. "
                    "To have it called, pass --scheduler-config-file."
                )
        for message in sorted(warnings - self._warnings):
            self._context.log("configuration", level="warning", message=message)
        self._warnings = warnings


def _hold_back_unknown(loop: _Loop) -> set[str]:
    """Leave out the pods that depend on an unknown field, and return the nodes with such devices.

    A pod's own field may rule out a new node too. The devices that a pod waits for may be free, so
    their node stays.
    """
    fields, nodes = UnknownFields(loop.state), set[str]()
    held: dict[str, list[Pod]] = {}
    for pod in loop.pending:
        if pod.spec.unknown_fields:
            reason = f"Springtide does not know its field spec.{pod.spec.unknown_fields[0]}"
            held.setdefault(reason, []).append(pod)
        elif fields.exist and (field := fields.of(pod)):
            held.setdefault(describe_unknown(field), []).append(pod)
            nodes.update(fields.by_node(pod))
    loop.hold_back([(pods, reason) for reason, pods in held.items()])
    return nodes.intersection(loop.state.snapshot.ledger.rows)


def _never_fits(loop: _Loop, pods: Sequence[Pod]) -> bool:
    inputs, state = loop.inputs, loop.state
    return never_fits(pods, inputs.groups, inputs.group_of, state.snapshot.ledger, state.classifier)


def _stranded(displaced: Sequence[Pod], state: ClusterState) -> dict[str, Pod]:
    tables = state.tables
    return {
        pod.node_name: pod
        for pod_class, pods in classify_replacements(displaced, state.classifier)
        if tables.first_fit(pod_class, tables.candidates(pod_class)) is None
        for pod in pods
    }


def _increases(result: ScaleUpPlan) -> list[GroupIncrease]:
    sizes = {name: (before, after) for name, before, after in result.sizes}
    pods: dict[str, list[Pod]] = defaultdict(list)
    for step in result.steps:
        if step.size_after > sizes[step.group.name][0]:
            pods[step.group.name] += [pod for node in step.nodes for pod in node.pods]
    gang_of = {pod.uid: gang_id(item.gang) for item in result.gangs for pod in item.gang.pods}
    return [
        GroupIncrease(
            group=name,
            count=sizes[name][1] - sizes[name][0],
            pods=served,
            gangs=sorted({gang_of[p.uid] for p in served if p.uid in gang_of}) if gang_of else [],
        )
        for name, served in pods.items()
    ]


def _unused(result: ScaleUpPlan, groups: Sequence[SizedGroup]) -> dict[str, int]:
    unused = Counter({sized.group.name: sized.upcoming for sized in groups})
    for step in result.steps:
        unused[step.group.name] -= step.size_after - step.size_before
    return +unused
