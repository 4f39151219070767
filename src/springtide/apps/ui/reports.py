"""Computes what the page shows, with the functions and defaults of the other commands.

Sections are *counted* after each change, from the nodes that changed; *simulated* on demand, from
the whole cluster; or *derived* from the latest of both.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps import headroom
from springtide.apps.consolidate.report import ConsolidationReport
from springtide.apps.consolidate.run import run as consolidate
from springtide.apps.groups import resolve_groups
from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, SolvedPlan, report_and_plan
from springtide.apps.ui import what_if
from springtide.apps.ui.advice import CountedUsage, advised, counted_usage, simulate_savings
from springtide.apps.ui.answers import LISTED_MAX, Answers, answers_of, name_for_why
from springtide.apps.ui.attention import attention
from springtide.apps.ui.autoscaler import autoscaler_state
from springtide.apps.ui.device_models import DeviceModel, device_models
from springtide.apps.ui.device_states import NodeAnnotator, states_by_model
from springtide.apps.ui.gangs import GangTracker
from springtide.apps.ui.tide import TideHistory
from springtide.apps.ui.under_way import under_way
from springtide.apps.ui.under_way_nodes import node_requests
from springtide.apps.ui.waiting import (
    QueueQuotas,
    Verdicts,
    WaitingJob,
    list_request,
    pending_jobs,
    verdicts_of,
    waiting_jobs,
)
from springtide.apps.usage.devices import DeviceLister
from springtide.apps.usage.run import UsageCounter
from springtide.apps.usage.samples.history import Measurement
from springtide.apps.usage.savings import working_nodes
from springtide.apps.why.report import WhyReport
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import evaluate_stages, explain_stages
from springtide.apps.why.run import run as why
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.apps.why.selection.pod_selection import runs_well
from springtide.apps.why.selection.waiting import unscheduled_jobs, with_scheduled
from springtide.base.clock import WallClock
from springtide.base.escaping import escape_json_controls
from springtide.base.timestamps import short_age
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng
from springtide.model.prices import PriceSettings
from springtide.state.cluster_state import ClusterState, build_cluster_state
from springtide.state.evaluation import Evaluation
from springtide.state.present import present_s
from springtide.state.queues.admission import Queues
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput

SIMULATED: Final = (
    "plan",
    "models",
    "verdicts",
    "quotas",
    "consolidation",
    "savings",
    "headroom",
    "gangs",
)
"""In the order in which they are computed."""
SECTIONS: Final[Mapping[str, tuple[str, ...]]] = {
    "usage": (),
    "hasAdvice": ("consolidation", "savings"),
    "modelStates": (),
    "workingNodes": (),
    "currency": (),
    "hasGangs": (),
    "nodes": (),
    "resources": (),
    "models": ("models",),
    "autoscaler": (),
    "underWay": (),
    "tide": (),
    "waitingCount": (),
    "waiting": ("plan", "verdicts", "quotas"),
    "ages": (),
    "attention": ("plan", "verdicts", "consolidation"),
    "plan": ("plan",),
    "why": ("plan", "verdicts"),
    "consolidation": ("consolidation",),
    "headroom": ("headroom",),
    "gangs": ("gangs",),
}
"""What a browser can request, with the simulations that each needs.

`usage` is the command's report once `hasAdvice` is true. Until then, it lacks what is simulated.
"""
_LIST_PRICES: Final = PriceSettings()

Reports = dict[str, Any]
Sections = dict[str, msgspec.Raw]
"""Encoded reports by name. An update contains only those that changed."""


class PageStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Where the data is from and when it was read. `stale` is why it may be out of date.

    The data shows the cluster at `present_s`, which is 0 if nothing in it has a time.
    The simulations in `updating` are missing, or describe an earlier state than the counts.
    """

    source: str
    read_s: float
    present_s: float = 0.0
    is_live: bool = False
    stale: str = ""
    updating: tuple[str, ...] = ()


class _Planned(msgspec.Struct, frozen=True):
    """What the verdicts on the same input can reuse of a plan."""

    decoded: DecodedInput
    report: PlanReport
    plan: SolvedPlan
    evaluation: Evaluation


def encode(report: object) -> bytes:
    """Return JSON in which no cluster text can reorder or hide the text around it."""
    return escape_json_controls(msgspec.json.encode(report))


def encode_sections(**reports: object) -> Sections:
    return {name: msgspec.Raw(encode(report)) for name, report in reports.items()}


def derive(reports: Reports) -> Reports:
    """Return the sections that combine the counts with the simulations that there are."""
    verdicts, quotas = reports.get("verdicts"), reports.get("quotas", QueueQuotas())
    jobs = waiting_jobs(reports["jobs"], reports["unwell"], verdicts, quotas, reports["dra"])
    counted: CountedUsage = reports["counted"]
    usage, has_advice = advised(counted, reports.get("savings"))
    items = attention(
        usage,
        jobs,
        reports["autoscaler"],
        reports.get("plan"),
        reports.get("consolidation"),
        accounts=counted.accounts,
        requests=reports["nodeRequests"],
    )
    return {
        "usage": usage,
        "hasAdvice": has_advice,
        "waiting": jobs,
        "waitingCount": len(jobs),
        "attention": items,
    } | ({"why": verdicts.report} if verdicts else {})


class ReportBuilder:
    """Builds the reports for successive states of one cluster. Only one thread may `count`."""

    def __init__(
        self,
        policies: PlacementPolicies,
        *,
        group_by_label: str,
        previous: DecodedInput,
        prices: PriceSettings = _LIST_PRICES,
        check_prices: Callable[[DecodedInput], None] = lambda _: None,
    ) -> None:
        self.policies = policies
        self.measurement: Measurement | None = None
        self.wall_clock: WallClock = MachineWallClock()
        """For a live cluster, its API server's."""
        self._label = group_by_label
        self._prices = prices
        self._check_prices = check_prices
        self._gangs = GangTracker(previous, policies)
        self._devices, self._usage = DeviceLister(), UsageCounter()
        self._annotator = NodeAnnotator()
        self._tide = TideHistory()
        self._clock = MachineClock()
        self._planned: _Planned | None = None
        self._room: tuple[DecodedInput, headroom.HeadroomReport] | None = None
        self._removals: tuple[DecodedInput, ConsolidationReport] | None = None

    def with_groups(self, decoded: DecodedInput) -> DecodedInput:
        """Return the input as `count` and the simulations take it."""
        decoded = resolve_groups(replace(decoded, prices=self._prices), label=self._label)
        self._check_prices(decoded)
        return decoded

    def build(self, decoded: DecodedInput, autoscaler_namespace: str | None = None) -> Sections:
        """Return all sections."""
        decoded = self.with_groups(decoded)
        reports = self.count(decoded, autoscaler_namespace=autoscaler_namespace)
        for name in SIMULATED:
            reports[name] = self.simulate(name, decoded, reports["counted"])
        reports |= derive(reports)
        reports["ages"] = self.ages(reports["waiting"], reports["presentS"])
        return encode_sections(**{name: reports[name] for name in SECTIONS})

    def count(
        self,
        decoded: DecodedInput,
        state: ClusterState | None = None,
        *,
        autoscaler_namespace: str | None = None,
    ) -> Reports:
        """Return the counted reports. A live cluster has a `state` that is already up to date."""
        is_watched = state is not None
        state = state or build_cluster_state(decoded, policies=self.policies)
        # As in `usage`, but on a state that may be maintained incrementally.
        evaluation = Evaluation(decoded, state, self.policies, scope=None, queues=Queues.NONE)
        devices = self._devices.devices(decoded, state)
        self._gangs.observe(decoded, state)
        now_s = self.wall_clock.unix_s()
        usage = self._usage.report(evaluation, devices, self.measurement)
        accounts, jobs = self._usage.accounts, pending_jobs(decoded)
        autoscaler = autoscaler_state(decoded, autoscaler_namespace, now_s)
        requests = node_requests(decoded, autoscaler)
        return {
            "counted": counted_usage(usage, accounts, jobs),
            "modelStates": states_by_model(accounts),
            "workingNodes": list(working_nodes(accounts).values()),
            "currency": usage.currency,
            "hasGangs": self._gangs.has_gangs,
            "nodes": self._annotator.nodes(devices.nodes, accounts),
            "resources": what_if.device_resources(state),
            "autoscaler": autoscaler,
            "underWay": under_way(evaluation, autoscaler, requests),
            "nodeRequests": requests,
            "tide": self._tide.observe(evaluation, accounts) if is_watched else None,
            "jobs": jobs,
            "dra": decoded.device_objects,
            "unwell": cache(lambda: {p.key: p for p in decoded.pods if not runs_well(p)}),
            "presentS": present_s(decoded),
        }

    def ages(self, jobs: Sequence[WaitingJob], now_s: float) -> dict[str, str]:
        """Return the age of each job. It is a section of its own, as it changes while the jobs do not."""
        return {job.job: short_age(job.created, now_s) for job in jobs}

    def simulate(
        self, name: str, decoded: DecodedInput, counted: CountedUsage | None = None
    ) -> object:
        """Return one of `SIMULATED`. The verdicts reuse the plan of the same input.

        The savings reuse its consolidation, and need what was `counted` of it.
        """
        match name:
            case "plan":
                self._planned = self._plan(decoded)
                return self._planned.report
            case "verdicts":
                planned, self._planned = self._planned, None
                return self._verdicts(decoded, planned)
            case "models":
                return self._models(decoded)
            case "quotas":
                return self._quotas(decoded)
            case "consolidation":
                return self._consolidation(decoded)
            case "savings":
                assert counted is not None
                consolidation = self._consolidation(decoded)
                return simulate_savings(counted, decoded, consolidation, self.policies)
            case "headroom":
                return self._headroom(decoded)
            case _:
                assert name == "gangs", name
                return self._gangs.report(decoded, self.wall_clock.unix_s())

    def explain_job(self, decoded: DecodedInput, label: str) -> Answers:
        """Return the answer of `why` for one job or pod. Raises `UnknownNameError`."""
        names = PodSelection(pods=(name_for_why(label),))
        # A bare pod gets a verdict only as one of the request's jobs.
        jobs = [job for job in pending_jobs(decoded) if job.label == label]
        request = WhyRequest(names=names, jobs=with_scheduled(jobs, decoded.pods))
        return answers_of(self._ask(decoded, request))

    def explain_manifests(self, decoded: DecodedInput) -> Answers:
        """Return the answer of `why -f` for an input with manifests."""
        request = WhyRequest(waiting_max=LISTED_MAX, is_brief=True)
        return answers_of(self._ask(decoded, request))

    def explain_pods(self, decoded: DecodedInput, pods: what_if.NewPods) -> Answers:
        """Return the answer for the form's job. Raises `InvalidAskError`."""
        decoded = what_if.with_pods(decoded, pods, self.policies)
        (job,) = unscheduled_jobs(decoded.manifests[-pods.count :])
        request = WhyRequest(names=PodSelection(pods=(job.label,)), is_brief=True)
        return answers_of(self._ask(decoded, request))

    def plan(self, decoded: DecodedInput, pods: what_if.NewPods | None = None) -> PlanReport:
        """Return the plan for all pending pods, with the form's. Raises `InvalidAskError`."""
        if pods is not None:
            decoded = what_if.with_pods(decoded, pods, self.policies)
        return self._plan(decoded).report

    def _ask(self, decoded: DecodedInput, request: WhyRequest) -> WhyReport:
        request = replace(request, policies=self.policies, now_s=self.wall_clock.unix_s())
        return why(decoded, request, clock=self._clock)

    def _models(self, decoded: DecodedInput) -> Sequence[DeviceModel]:
        if self._planned and self._planned.decoded is decoded:
            state = self._planned.evaluation.submitted
        else:
            state = build_cluster_state(decoded, policies=self.policies)
        with device_models(decoded, state) as found:
            return found.models

    def _plan(self, decoded: DecodedInput) -> _Planned:
        request = PlanRequest(policies=self.policies, now_s=self.wall_clock.unix_s())
        result = report_and_plan(decoded, request, clock=self._clock, rng=SeededRng(0))
        return _Planned(decoded, *result)

    def _verdicts(self, decoded: DecodedInput, planned: _Planned | None) -> Verdicts:
        now_s = self.wall_clock.unix_s()
        request = replace(list_request(decoded), policies=self.policies, now_s=now_s)
        if planned and planned.decoded is decoded:
            moves = planned.report.moves
            request = replace(request, reused=moves.nodes if moves else ())
        evaluations = []
        # A job need not wait for a buffer, and a plan is only for the hardest stage.
        is_alike = not (decoded.capacity_buffers or decoded.has_stages)
        if planned and planned.decoded is decoded and is_alike:
            # The report does not say which component is unreliable.
            if planned.report.scheduling is msgspec.UNSET or planned.report.scheduling.is_reliable:
                request = replace(request, plan=planned.plan)
            if not decoded.provisioning_requests:
                evaluations = [planned.evaluation]
        evaluations = evaluations or list(evaluate_stages(decoded, request))
        report = explain_stages(evaluations, request, self._clock)
        due_s = min(item.steps.actors.next_due_s for item in evaluations)
        return verdicts_of(report, decoded, due_s)

    def _consolidation(self, decoded: DecodedInput) -> ConsolidationReport:
        if self._removals is None or self._removals[0] is not decoded:
            now_s = self.wall_clock.unix_s()
            report = consolidate(decoded, {}, self.policies, now_s=now_s, clock=self._clock)
            self._removals = decoded, report
        return self._removals[1]

    def _headroom(self, decoded: DecodedInput) -> headroom.HeadroomReport:
        if self._room is None or self._room[0] is not decoded:
            request = headroom.HeadroomRequest(policies=self.policies)
            self._room = decoded, headroom.run(decoded, request, clock=self._clock)
        return self._room[1]

    def _quotas(self, decoded: DecodedInput) -> QueueQuotas:
        if not (decoded.queues or decoded.kueue):
            return QueueQuotas()
        local_queues = decoded.kueue.local_queues if decoded.kueue else {}
        return QueueQuotas(
            self._headroom(decoded).queues,
            {"/".join(key): queue.cluster_queue for key, queue in local_queues.items()},
        )
