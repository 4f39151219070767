"""Computes the plan report for decoded input."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.apps.plan.compose import compose
from springtide.apps.plan.moves_report import moves_report
from springtide.apps.plan.prices import with_prices
from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.solver import PlanSolver
from springtide.apps.plan.stuck_jobs import stuck_jobs
from springtide.base.clock import Clock, Rng
from springtide.base.formatting import join_truncated
from springtide.base.resource_names import CPU, MEMORY
from springtide.base.suggestions import closest_match
from springtide.base.verbosity import LogLevel, VerboseLogger
from springtide.edge.machine import SeededRng
from springtide.engine.placement.account import Account
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.plan_types import PlanInput, PlanStep, ScaleUpPlan
from springtide.engine.scaleup.quotas import (
    NODES,
    CapacityQuota,
    ResourceCounts,
    node_counts,
    row_counts,
)
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.policies.expanders import PriceExpander, PriceModel, build_expanders
from springtide.state.checks.completeness import backlog_problems
from springtide.state.checks.devices import webhook_remedies
from springtide.state.checks.remedies import remedies
from springtide.state.cluster_state import ClusterState, extender_connections
from springtide.state.devices.namespace_quotas import exceeded_quota_notes
from springtide.state.evaluation import Evaluation, evaluate
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.state.gang_policies.claimed_room import plan_around_claims
from springtide.state.gang_policies.gang_fit import find_policy_jobs
from springtide.state.inputs import InvalidInputError
from springtide.state.pod_owners import workload_name
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.prices import PriceList
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.scope import Scope
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.apps.plan.moves import Moves
    from springtide.state.gang_policies.policy_jobs import PolicyJobs
    from springtide.state.node_managers import Overrides

BUILTIN_LIMITS = frozenset({CPU, MEMORY, NODES})


__all__ = ["InvalidInputError", "PlanRequest", "run"]


class PlanRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Options of a plan. `namespace` restricts the pending pods.

    Without `calls`, extenders are assumed to accept every node. With it, the input must be decoded
    with `keeps_raws`.
    """

    expanders: tuple[str, ...] = ("least-waste",)
    policies: PlacementPolicies = PlacementPolicies()
    bounds: ScaleUpLimits = ScaleUpLimits()
    manner: ScaleUpOptions = ScaleUpOptions()
    calls: ExtenderCallOptions | None = None
    namespace: str = ""
    optimize_s: float | None = None
    """Search for the cheapest plan for at most this long."""
    now_s: float = 0.0
    """The Unix time, at which a pod's protection against moves may have expired."""


class SolvedPlan(msgspec.Struct, frozen=True, kw_only=True):
    """A plan, the solver that made it, and the jobs that gang policies placed."""

    plan: ScaleUpPlan
    solver: PlanSolver
    jobs: PolicyJobs | None

    def problems_of(self, pods: Sequence[Pod]) -> Iterator[InputProblem]:
        """Yield what may keep these pods from starting although the plan places them."""
        uids, scheduling = {pod.uid for pod in pods}, self.solver.scheduling
        if self.jobs:
            nodes = (node for step in self.plan.steps for node in step.nodes)
            on_new_nodes = {pod.uid for node in nodes for pod in node.pods}
            yield from self.jobs.unchecked_min_resources(uids & on_new_nodes)
        is_stuck = any(pod.uid in uids for item in self.plan.obstacles for pod in item.pods)
        unsure = [pod.key for pod in pods if pod.uid in self.solver.unsure]
        if scheduling is msgspec.UNSET or is_stuck or not unsure:
            return
        message = scheduling.message
        # That names the pods of the worst order, which may be another job's.
        if scheduling.at_risk and scheduling.at_risk[0] not in {pod.key for pod in pods}:
            message = (
                f"kube-scheduler can fill the nodes with other pending pods, so that {unsure[0]} may "
                "stay pending. This depends on the order of arrival."
            )
        yield InputProblem(source="", object="", message=message, is_blocking=True)

    def caveat_of(self, pods: Sequence[Pod]) -> str:
        """Return how often a reliable plan held, if one of these pods was seen to stay pending."""
        return next((text for pod in pods if (text := self.solver.left_out.get(pod.uid))), "")


def solve(
    decoded: DecodedInput,
    state: ClusterState,
    request: PlanRequest,
    *,
    clock: Clock,
    rng: Rng,
    reporter: Reporter = NULL_REPORTER,
    verifies: bool = True,
    counts_nodes: bool = True,
    explains: bool = True,
    reserved: Sequence[Holding] = (),
) -> SolvedPlan:
    """Plan for the pending pods of a state without the `reserved` room. The ledger is unchanged.

    Unless it `explains`, only the plan's nodes and placements are of use.
    """
    prices = PriceModel(cluster_size=state.snapshot.ledger.count)
    inputs = replace(
        plan_input(state, request, clock),
        progress=reporter.progress,
        daemon_sets=decoded.daemon_sets,
        explains=explains,
    )
    chain = build_expanders(request.expanders, prices=prices, rng=rng)
    solver = PlanSolver(
        decoded, state, chain, request.optimize_s, verifies=verifies, counts_nodes=counts_nodes
    )
    overlay = Overlay(state.snapshot.ledger)
    with overlay.trial():
        overlay.hold_all(reserved)
        plan_once: Callable[[PlanInput], ScaleUpPlan] = solver.solve
        if jobs := find_policy_jobs(decoded, state):
            # Imported late to keep start-up fast.
            from springtide.state.gang_policies.policy_planning import plan_with_policies  # noqa: PLC0415

            plan_once = partial(plan_with_policies, solve=solver.solve, policies=jobs)
        plan = plan_around_claims(inputs, plan_once, state.snapshot, decoded)
    return SolvedPlan(plan=plan, solver=solver, jobs=jobs)


def recommend(
    evaluation: Evaluation,
    request: PlanRequest,
    *,
    clock: Clock,
    asked: Sequence[Pod] | None = None,
    overrides: Overrides | None = None,
    packed: ScaleUpPlan | None = None,
) -> Moves | None:
    """Return the moves that come before purchases, or None if none can help the `asked` pods.

    `packed` is the packing of all pending pods, if the caller has it.
    """
    state = evaluation.plannable
    if not _may_make_room(state, state.snapshot.pending if asked is None else asked):
        return None
    from springtide.apps.plan.move_candidates import find_moves  # noqa: PLC0415 - slow to load

    decoded, request = evaluation.decoded, replace(request, optimize_s=None)

    def pack(variant: ClusterState) -> ScaleUpPlan:
        return solve(
            decoded, variant, request, clock=clock, rng=SeededRng(0), verifies=False, explains=False
        ).plan

    inputs = plan_input(state, request, clock)
    return find_moves(
        evaluation, inputs, pack, overrides or {}, request.now_s, asked=asked, packed=packed
    )


def _may_make_room(state: ClusterState, pods: Sequence[Pod]) -> bool:
    """Return false if all nodes together lack room for each pod, which no move changes."""
    rows = np.arange(state.snapshot.ledger.count)
    for pod_class in set(map(state.classifier.classify, pods)):
        account = Account(state.tables, pod_class)
        # Shared devices, partitions and selections of DRA devices have no count.
        if pod_class.device_requests or (
            state.tables.claims_devices(pod_class) and not account.plain_cards()
        ):
            return True
        amounts = account.requested.items()
        if all(account.free(name, rows).sum(dtype=float) >= amount for name, amount in amounts):
            return True
    return False


def run(
    found: DecodedInput,
    request: PlanRequest,
    *,
    clock: Clock,
    rng: Rng,
    onlooker: Reporter = NULL_REPORTER,
) -> PlanReport:
    """Return the plan.

    Raises an error for an unknown expander, and the errors of `evaluate`.
    """
    report, _, _ = report_and_plan(found, request, clock=clock, rng=rng, reporter=onlooker)
    return report


def report_and_plan(
    decoded: DecodedInput,
    request: PlanRequest,
    *,
    clock: Clock,
    rng: Rng,
    reporter: Reporter = NULL_REPORTER,
) -> tuple[PlanReport, SolvedPlan, Evaluation]:
    """Return the report, the plan that it describes, and its input."""
    prices = PriceList.of(decoded)
    # List prices steer a plan only on request, so that by default it is the autoscaler's.
    if request.optimize_s is not None or PriceExpander.name in request.expanders:
        decoded = replace(decoded, groups=prices.priced_groups())
    scope = Scope(namespace=request.namespace, is_alone=True)
    with extender_connections(request.calls, clock, reporter) as connect:
        evaluation = evaluate(
            decoded, request.policies, scope=scope, connect=connect, reporter=reporter
        )
        decoded, state = evaluation.decoded, evaluation.plannable
        reporter.progress.begin("Planning: existing nodes")
        reserved = evaluation.preemptions.reserved()
        solved = solve(
            decoded, state, request, clock=clock, rng=rng, reporter=reporter, reserved=reserved
        )
    plan, solver, snapshot = solved.plan, solved.solver, state.snapshot
    log_plan(plan, snapshot, reporter.tell)
    failures, findings, caveat = stuck_jobs(evaluation, plan)
    outcome = evaluation.conclude(
        problems=(
            *_check(evaluation, plan),
            *failures,
            *backlog_problems(decoded, state, request.namespace),
            *(solved.jobs.problems if solved.jobs else ()),
            *solved.problems_of(snapshot.pending),
        ),
        notes=(
            *unused_limit_notes(request.bounds.quotas, snapshot),
            *exceeded_quota_notes(snapshot.ledger.quotas),
            *solver.notes,
            *findings,
            *_preemption_notes(evaluation),
        ),
        scheduled=snapshot.pending,
        started=[pod for pod, _ in plan.on_existing],
        scaled_up={step.group.name for step in plan.steps},
        is_met=not plan.unschedulable and all(gang.is_met for gang in plan.gangs),
    )
    without_hami = webhook_remedies(plan.obstacles, state.device_models)
    report = compose(
        plan,
        evaluation,
        outcome,
        remedies=remedies(plan.obstacles, state.frameworks, state.families, snapshot)
        | without_hami,
        without_hami=without_hami,
        scheduling=solver.scheduling,
        scored=solver.scored,
    )
    report = with_prices(replace(report, optimization=solver.optimization), prices)
    if caveat:
        report = replace(report, summary=f"{report.summary} {caveat}")
    # The extenders' connections are closed, and they have not been asked about running pods.
    if request.calls is None and (plan.steps or plan.obstacles):
        reporter.progress.begin("Looking for nodes to empty")
        # The search reserves no room for preemptors, and gang policies complete the packing.
        packed = None if reserved or solved.jobs else solver.packed
        moves = recommend(evaluation, request, clock=clock, packed=packed)
        if moves and moves.emptied:
            after = partial(solve, decoded, request=request, clock=clock, rng=rng, explains=False)
            added = moves.still_added(plan, state, lambda variant: after(variant).plan)
            buys = any(size_after > size for _, size, size_after in plan.sizes)
            report = replace(report, moves=moves_report(moves.nodes, added, prices, buys=buys))
    return report, solved, evaluation


def _preemption_notes(evaluation: Evaluation) -> Iterator[str]:
    victims, pending = evaluation.victims, evaluation.plannable.snapshot.pending
    if jobs := {workload_name(pod): None for pod in pending if victims.get(pod.uid)}:
        yield f"Unless nodes are added first, running pods are preempted for {join_truncated([*jobs])}."
        yield from evaluation.gang_forecast.notes(pending)


def _check(evaluation: Evaluation, plan: ScaleUpPlan) -> Iterator[InputProblem]:
    snapshot, unevaluated = evaluation.plannable.snapshot, evaluation.unevaluated
    on_new_nodes = {pod.uid for step in plan.steps for node in step.nodes for pod in node.pods}
    # The members of a gang that needs new nodes are rejected until those exist.
    waiting: set[str] = set()
    for gang in snapshot.gangs:
        if any(pod.uid in on_new_nodes for pod in gang.pods):
            waiting.update(pod.uid for pod in gang.pods)
    return evaluation.check(
        (*snapshot.pending, *unevaluated, *evaluation.state.held_pods()),
        fitting=(*(pod for pod, _ in plan.on_existing if pod.uid not in waiting), *unevaluated),
        unplaced=(*(pod for obstacle in plan.obstacles for pod in obstacle.pods), *unevaluated),
        scaled_up={step.group.name for step in plan.steps},
    )


def plan_input(state: ClusterState, request: PlanRequest, clock: Clock) -> PlanInput:
    return PlanInput(
        tables=state.tables,
        classifier=state.classifier,
        pending=state.snapshot.pending,
        gangs=state.snapshot.gangs,
        groups=state.snapshot.groups,
        clock=clock,
        bounds=request.bounds,
        options=request.manner,
        evictable=state.snapshot.evictable,
    )


def log_plan(plan: ScaleUpPlan, snapshot: ClusterSnapshot, log: VerboseLogger) -> None:
    """Log every decision of the plan, and its reasons at debug level."""
    if not log.hears(LogLevel.DECISION):
        return
    log(
        LogLevel.DECISION, "nodes_filled", pods=len(plan.on_existing), pending=len(snapshot.pending)
    )
    for pod, node in plan.on_existing:
        log(LogLevel.DEBUG, "pod_fits", pod=pod.key, node=node)
    for number, step in enumerate(plan.steps, start=1):
        _log_step(number, step, log)
    for item in plan.unschedulable:
        log(
            LogLevel.DECISION,
            "pods_stuck",
            pods=len(item.pods),
            first=item.pods[0].key,
            why=item.message,
        )


def _log_step(number: int, step: PlanStep, log: VerboseLogger) -> None:
    log(
        LogLevel.DECISION,
        "group_raised" if step.is_min_size else "group_grown",
        step=number,
        group=step.group.name,
        nodes=f"{step.size_before}->{step.size_after}",
        pods=sum(len(node.pods) for node in step.nodes),
        why=step.reason,
    )
    for group, why in step.rejected:
        log(LogLevel.DEBUG, "group_rejected", step=number, group=group, why=why)
    for node in step.nodes:
        for pod in node.pods:
            log(LogLevel.DEBUG, "pod_placed", step=number, pod=pod.key, node=node.name)


def unused_limit_notes(
    quotas: Sequence[CapacityQuota], snapshot: ClusterSnapshot
) -> tuple[str, ...]:
    """Warn about limits on resources that no node or template has: probably a typo."""
    names = {name for quota in quotas for name, _ in quota.limits} - BUILTIN_LIMITS
    if not names:
        return ()
    resources = {name for node in _node_resources(snapshot) for name in node}
    return tuple(_unused_limit_note(name, sorted(resources)) for name in sorted(names - resources))


def _node_resources(snapshot: ClusterSnapshot) -> Iterator[ResourceCounts]:
    for row in range(snapshot.ledger.count):
        yield row_counts(snapshot.ledger, row)
    for item in snapshot.groups:
        if isinstance(item.template, NodeTemplate):
            yield node_counts(item.template.node, item.template.inventories)


def _unused_limit_note(name: str, resources: Sequence[str]) -> str:
    suggestion = closest_match(name, resources)
    hint = "" if suggestion is None else f" Did you mean {suggestion}?"
    return f"The limit on {name} has no effect: no existing or new node has this resource.{hint}"
