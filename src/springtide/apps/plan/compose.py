"""Builds the plan report, including its explanatory text, from the engine's plan."""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from itertools import islice, repeat
from types import MappingProxyType
from typing import Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from springtide.apps.plan.gang_report import gang_report, limited_by, summarize_blocked_gangs
from springtide.apps.plan.report import (
    AdmissionReport,
    FittingPod,
    GangReport,
    GroupReport,
    NodeReport,
    PlanReport,
    QuotaReport,
    ReasonReport,
    SchedulingReport,
    StuckReport,
)
from springtide.base.formatting import pluralize
from springtide.engine.placement.quota import QuotaShortage
from springtide.engine.scaleup.events import not_triggered_message
from springtide.engine.scaleup.plan_types import PlanStep, ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.engine.scheduler.framework.node_affinity import MISMATCH
from springtide.model.admission import Admission
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.scale_up_status import ScaleUpStatus
from springtide.model.timeline import quote
from springtide.state.checks.pods import has_hidden_request
from springtide.state.checks.scale_ups import failed_groups
from springtide.state.evaluation import Evaluation, Outcome
from springtide.state.gang_forecast import promised_pods
from springtide.state.pod_owners import workload_name
from springtide.state.queues.admission import GateExplainer
from springtide.state.reporting.sections import (
    ApartPod,
    GroupVerdict,
    NotEvaluated,
    not_evaluated,
)
from springtide.state.reporting.text import conjugate_fit, join_words, pluralize_is, with_detail
from springtide.state.reporting.upcoming import describe_awaited, upcoming_names
from springtide.state.timeline.events import PodEvents

REASONS_MAX: Final = 3
GROUPS_NAMED_MAX: Final = 3


def compose(
    plan: ScaleUpPlan,
    evaluation: Evaluation,
    outcome: Outcome,
    *,
    remedies: Mapping[int, str] = MappingProxyType({}),
    without_hami: Container[int] = (),
    scheduling: SchedulingReport | UnsetType = UNSET,
    scored: Container[str] = (),
) -> PlanReport:
    """Build the report.

    `remedies` are keyed by index in `plan.obstacles`, as are those `without_hami`, which HAMi's
    webhook did not mutate. `scored` has the UIDs of the pods whose preferences were evaluated.
    """
    snapshot = evaluation.plannable.snapshot
    is_reliable = scheduling is UNSET or scheduling.is_reliable
    entries = [
        _stuck(item, remedies.get(index, "")) for index, item in enumerate(plan.unschedulable)
    ]
    stuck = _merge_equal(
        map(_with_events, entries, plan.unschedulable, repeat(PodEvents(evaluation.decoded)))
    )
    plan, awaited = _split_upcoming(plan, snapshot.groups)
    unevaluated = [
        (
            pod,
            "needs devices that could not be evaluated"
            if has_hidden_request(pod)
            else "belongs to a gang whose minimum is unknown",
        )
        for pod in evaluation.unevaluated
    ]
    queued = tuple(_queued_pods(evaluation))
    pending, denied = len(snapshot.pending), len(snapshot.denied)
    opening = summary(plan, pending, is_reliable=is_reliable, queued=len(queued), denied=denied)
    if not (pending or denied or queued or plan.steps):
        if not outcome.is_complete:
            opening = "No pending pod was evaluated."
        elif promised_pods(pod for pod, _ in snapshot.blocked):
            opening = "No pending pod needs a new node."
    return PlanReport(
        summary=" ".join(
            [
                opening,
                *_awaited(awaited),
                *_failures(plan, evaluation.decoded.scale_ups),
                *summarize_blocked_gangs(plan.gangs),
                *_other_blockers(entries, without_hami, len(snapshot.pending)),
            ]
        ),
        is_satisfied=outcome.is_success,
        pending=len(snapshot.pending),
        fitting=tuple(FittingPod(pod=pod.key, node=node) for pod, node in plan.on_existing),
        groups=tuple(
            _group(sized_group, plan, awaited.get(sized_group.group.name, ()))
            for sized_group in snapshot.groups
        ),
        gangs=tuple(_gangs(plan, remedies)),
        stuck=stuck,
        apart=(
            *(ApartPod(pod=pod.key, reason=reason) for pod, reason in snapshot.blocked),
            *(
                ApartPod(pod=pod.key, reason=reason, is_denied=True)
                for pod, reason in snapshot.denied
            ),
            *queued,
            *(ApartPod(pod=pod.key, reason=reason) for pod, reason in unevaluated),
        ),
        not_evaluated=_not_evaluated((*snapshot.pending, *evaluation.unevaluated), scored),
        extenders=outcome.extenders,
        problems=outcome.problems,
        input=outcome.input,
        scheduling=scheduling,
        admissions=tuple(_admissions(evaluation)),
        workloads=_workloads(evaluation) or UNSET,
    )


def _split_upcoming(
    plan: ScaleUpPlan, groups: Sequence[SizedGroup]
) -> tuple[ScaleUpPlan, dict[str, list[NodeReport]]]:
    """Return the plan with only the nodes to add, and by group the upcoming nodes that it uses."""
    upcoming, sizes = upcoming_names(groups), {name: size for name, size, _ in plan.sizes}
    if not upcoming:
        return plan, {}
    steps, awaited = [], defaultdict(list)
    for step in plan.steps:
        name = step.group.name
        for node in step.nodes:
            if node.name in upcoming:
                awaited[name].append(_node(upcoming[node.name], node.pods))
        if step.size_after > sizes[name]:
            nodes = tuple(node for node in step.nodes if node.name not in upcoming)
            steps.append(replace(step, size_before=max(step.size_before, sizes[name]), nodes=nodes))
    return replace(plan, steps=tuple(steps)), awaited


def _awaited(awaited: Mapping[str, Sequence[NodeReport]]) -> list[str]:
    count = sum(len(node.pods) for nodes in awaited.values() for node in nodes)
    names = {group: [node.name for node in nodes] for group, nodes in awaited.items()}
    verb = "waits" if count == 1 else "wait"
    return [f"{pluralize(count, 'pod')} {verb} for {describe_awaited(names)}."] if count else []


def _failures(plan: ScaleUpPlan, statuses: Mapping[str, ScaleUpStatus]) -> list[str]:
    """Name one of the failed scale-ups that leave pods pending."""
    for obstacle in plan.obstacles:
        if failed := failed_groups(statuses, obstacle):
            return [f"The scale-up of {failed[0]} failed: {statuses[failed[0]].failure}."]
    return []


def _with_events(entry: StuckReport, item: UnschedulablePods, events: PodEvents) -> StuckReport:
    warnings = (item for pod in item.pods for item in events.of(pod) if item[1].is_warning)
    latest = list(islice(warnings, 1))
    reported = (f"The cluster reports {quote(e.reason, e.message)}." for _, e in latest)
    return replace(entry, causes=(*entry.causes, *reported))


def _workloads(evaluation: Evaluation) -> dict[str, list[str]]:
    snapshot, workloads = evaluation.plannable.snapshot, defaultdict(list)
    apart = (pod for pod, _ in (*snapshot.blocked, *snapshot.denied, *evaluation.queued))
    for pod in (*snapshot.pending, *apart, *evaluation.unevaluated):
        if (name := workload_name(pod)) != f"Pod/{pod.key}":
            workloads[name].append(pod.key)
    for job in evaluation.decoded.held_jobs:
        if not job.is_expanded:
            workloads[f"{job.workload.job_kind}/{job.workload.label}"] += job.pods
    return dict(workloads)


def _queued_pods(evaluation: Evaluation) -> Iterator[ApartPod]:
    for pod, reason in evaluation.queued:
        yield ApartPod(pod=pod.key, reason=reason, is_queued=True)
    explain = GateExplainer().explain
    for admission in evaluation.state.held_jobs:
        reason = explain(admission)
        for key in admission.pods:
            yield ApartPod(pod=key, reason=reason, is_queued=True)


def _admissions(evaluation: Evaluation) -> Iterator[AdmissionReport]:
    state, snapshot = evaluation.state, evaluation.plannable.snapshot
    by_identity: dict[int, tuple[Admission, list[str]]] = {}
    for pod in (*snapshot.pending, *(pod for pod, _ in (*snapshot.blocked, *evaluation.queued))):
        if admission := state.admissions.get(pod.uid):
            by_identity.setdefault(id(admission), (admission, []))[1].append(pod.key)
    named = ((admission, admission.pods) for admission in state.held_jobs)
    for admission, pods in (*by_identity.values(), *named):
        yield AdmissionReport(
            system=admission.system,
            queue=admission.queue,
            state=admission.state,
            pods=tuple(pods),
            flavors=admission.flavors,
        )


def _not_evaluated(pods: Sequence[Pod], scored: Container[str]) -> tuple[NotEvaluated, ...]:
    required = [entry for entry in not_evaluated(pods) if entry.is_required]
    unscored = not_evaluated([pod for pod in pods if pod.uid not in scored])
    preferred = [entry for entry in unscored if not entry.is_required]
    return tuple(sorted((*required, *preferred), key=lambda entry: entry.field))


def summary(
    plan: ScaleUpPlan, pending: int, *, is_reliable: bool = True, queued: int = 0, denied: int = 0
) -> str:
    """Say how many pods wait, and what the plan does for them."""
    effects = _effects(plan, pending, is_reliable=is_reliable, is_all=not (queued or denied))
    return " ".join([_opening(pending, queued=queued, denied=denied), *effects])


def _opening(pending: int, *, queued: int, denied: int) -> str:
    """Count all pods that wait. The pending ones come last, as the next sentences are about them."""
    parts = {
        f"{'is' if queued == 1 else 'are'} in a queue": queued,
        "would be denied at admission": denied,
        f"{'needs' if pending == 1 else 'need'} a node": pending,
    }
    total = sum(parts.values())
    if total == pending:
        return f"{pluralize_is(pending, 'pod')} pending." if pending else "No pod is pending."
    if total == queued:
        return f"{pluralize_is(queued, 'pod')} in a queue, so no node would help."
    if total == denied:
        return f"{pluralize(denied, 'pod')} would be denied at admission."
    counts = [f"{count} {text}" for text, count in parts.items() if count]
    return f"{total} pods wait: {join_words(counts)}."


def _effects(plan: ScaleUpPlan, pending: int, *, is_reliable: bool, is_all: bool) -> list[str]:
    if not pending:
        return _min_size_summary(plan.steps)
    parts = []
    if plan.on_existing:
        parts.append(
            f"{pluralize(len(plan.on_existing), 'pod')} already {conjugate_fit(len(plan.on_existing))} existing "
            "nodes."
        )
    added = _added_nodes(step for step in plan.steps if not step.is_min_size or step.nodes)
    helped = sum(len(node.pods) for step in plan.steps for node in step.nodes)
    unschedulable = sum(len(item.pods) for item in plan.unschedulable)
    if added:
        suffix = (
            f"; {unschedulable} {conjugate_fit(unschedulable)} nowhere." if unschedulable else "."
        )
        pods = _helped_phrase(helped, pending, fitting=len(plan.on_existing))
        if helped == pending and not is_all:
            pods = "that one" if helped == 1 else f"those {helped}"
        effect = f"lets {pods} run" if is_reliable else f"makes room for {pods}"
        if plan.spare_nodes and not helped:
            effect = "keeps room for them in any order"
        parts.append(f"Adding {describe_added(added)} {effect}{suffix}")
    elif unschedulable:
        parts.append(_no_help(unschedulable, pending, has_groups=bool(plan.sizes)))
    if spare := plan.spare_nodes:
        parts.append(
            f"{pluralize_is(spare, 'new node')} needed only because of kube-scheduler's choices."
        )
    if not is_reliable:
        parts.append("kube-scheduler may still leave pods pending.")
    return [*parts, *_min_size_summary(plan.steps)]


def _min_size_summary(steps: Iterable[PlanStep]) -> list[str]:
    """Describe the nodes that are added only to reach a group's minimum size."""
    added = _added_nodes(step for step in steps if step.is_min_size and not step.nodes)
    if not added:
        return []
    size = "its minimum size" if len(added) == 1 else "their minimum sizes"
    return [f"The plan adds {format_added(added)} only to reach {size}."]


def _added_nodes(steps: Iterable[PlanStep]) -> dict[str, int]:
    added: dict[str, int] = {}
    for step in steps:
        added[step.group.name] = added.get(step.group.name, 0) + step.size_after - step.size_before
    return added


def format_added(added: Mapping[str, int]) -> str:
    return join_words([f"{pluralize(count, 'node')} to {name}" for name, count in added.items()])


def describe_added(added: Mapping[str, int]) -> str:
    """Like `format_added`, but only count the groups if there are many."""
    if len(added) > GROUPS_NAMED_MAX:
        return f"{sum(added.values())} nodes to {len(added)} groups"
    return format_added(added)


def _other_blockers(
    stuck: Iterable[StuckReport], without_hami: Container[int], pending: int
) -> list[str]:
    """Describe the pods that are blocked by something other than capacity."""
    counts: Counter[str] = Counter()
    for index, item in enumerate(stuck):
        if item.remedy:
            counts["HAMi's scheduler" if index in without_hami else _blocker(item)] += len(
                item.pods
            )
    return [
        f"{_waiting_phrase(count, pending)} for {blocker}, not for a node."
        for blocker, count in counts.items()
    ]


def _blocker(item: StuckReport) -> str:
    namespaces = {quota.namespace for quota in item.quota}
    if not namespaces:
        return "a scheduler configuration change"
    return f"a larger quota in namespace {namespaces.pop()}"


def _waiting_phrase(count: int, pending: int) -> str:
    if count == pending:
        return {1: "It waits"}.get(count, "They wait")
    return f"{count} of them {'waits' if count == 1 else 'wait'}"


def _helped_phrase(helped: int, pending: int, *, fitting: int) -> str:
    """Name the pods that the new nodes help, beside the `fitting` ones that need none."""
    if helped and fitting:
        if helped + fitting < pending:
            return f"{helped} more"
        return "the other one" if helped == 1 else f"the other {helped}"
    if helped != pending:
        return f"{helped} of them"
    return {1: "it", 2: "both of them"}.get(helped, "all of them")


def _no_help(unschedulable: int, pending: int, *, has_groups: bool) -> str:
    prefix = "No node group helps" if has_groups else "There is no node group to scale up"
    if unschedulable == pending:
        return f"{prefix}: {'it fits' if unschedulable == 1 else 'they fit'} nowhere."
    return f"{prefix}: {unschedulable} of them {conjugate_fit(unschedulable)} nowhere."


def _gangs(plan: ScaleUpPlan, remedies: Mapping[int, str]) -> Iterator[GangReport]:
    index = len(plan.unschedulable)
    for result in plan.gangs:
        if result.obstacle is None:
            yield gang_report(result)
        else:
            yield gang_report(result, remedy=remedies.get(index, ""))
            index += 1


def _group(
    sized_group: SizedGroup, plan: ScaleUpPlan, awaited: Sequence[NodeReport]
) -> GroupReport:
    name = sized_group.group.name
    steps = [step for step in plan.steps if step.group.name == name]
    before, after = next((b, a) for group, b, a in plan.sizes if group == name)
    rejections = next((reasons for group, reasons in plan.group_rejections if group == name), ())
    if steps:
        why = _why_scaled_up(steps, dict(plan.below_min).get(name))
    else:
        why = _why_not_scaled_up(sized_group, plan, rejections)
    return GroupReport(
        name=name,
        size_before=before,
        size_after=after,
        min_size=sized_group.group.min_size,
        max_size=sized_group.group.max_size,
        why="the nodes that are starting suffice"
        if awaited and not (steps or plan.obstacles)
        else why,
        upcoming=tuple(awaited) or UNSET,
        nodes=tuple(_node(node.name, node.pods) for step in steps for node in step.nodes),
        objections=tuple(_reason(rejection, count) for rejection, count in rejections),
    )


def _why_scaled_up(steps: Sequence[PlanStep], shortfall: Rejection | None) -> str:
    why = steps[0].reason
    needed = [step for step in steps if not step.is_min_size]
    surplus = sum(step.size_after - step.size_before - len(step.nodes) for step in needed)
    if spare := sum(step.size_after - step.size_before for step in steps if step.is_spare):
        why = f"{why}; {spare} spare for kube-scheduler's choices"
    elif surplus:
        why = f"{why}; {surplus} more than the pods need, because {_surplus_reason(needed)}"
    return why if shortfall is None else f"{why}, but only partly: {with_detail(shortfall)}"


def _surplus_reason(steps: Sequence[PlanStep]) -> str:
    group = steps[0].group
    if group.is_zero_or_max:
        return f"it scales only to 0 or {group.max_size} nodes"
    if steps[-1].size_after == group.min_size:
        return f"its minimum size is {group.min_size}"
    if steps[0].is_balanced:
        return "kube-scheduler's choices depend on the order of arrival"
    return "pods fit on other new nodes"


def _why_not_scaled_up(
    sized_group: SizedGroup, plan: ScaleUpPlan, rejections: Sequence[tuple[Rejection, int]]
) -> str:
    name = sized_group.group.name
    shortfall = dict(plan.below_min).get(name)
    if shortfall is not None:
        return f"stays below its minimum size of {sized_group.group.min_size}: {with_detail(shortfall)}"
    expander_reason = _expander_reason(name, plan.steps)
    if expander_reason:
        return expander_reason
    limited = next(
        (
            rejection
            for stuck in plan.unschedulable
            for group, rejection in stuck.on_groups
            if group == name and rejection.rule == "limit"
        ),
        None,
    )
    if limited is not None:
        return f"would help, but {with_detail(limited)}"
    gang_limit = limited_by(plan.gangs, name)
    is_outranked = sum(count for _, count in rejections) < len(plan.assigned)
    if gang_limit or (rejections and not is_outranked):
        return gang_limit or _format_rejections(rejections)
    if sized_group.size >= sized_group.group.max_size:
        return f"max node group size reached: {sized_group.size} of at most {sized_group.group.max_size} nodes"
    return "not part of the cheapest mix" if is_outranked else "not needed"


def _expander_reason(name: str, steps: Iterable[PlanStep]) -> str:
    return next(
        (
            f"would help, but ranks below {step.group.name} ({why})"
            for step in steps
            for group, why in step.rejected
            if group == name
        ),
        "",
    )


def _format_rejections(rejections: Sequence[tuple[Rejection, int]]) -> str:
    """Format a group's rejection reasons, the most frequent first."""
    by_text: dict[str, list[tuple[Rejection, int]]] = {}
    for rejection, count in rejections:
        by_text.setdefault(rejection.text, []).append((rejection, count))
    counts = {text: sum(count for _, count in entries) for text, entries in by_text.items()}
    ordered = sorted(by_text, key=lambda text: -counts[text])
    has_several = len(ordered) > 1
    if has_several and MISMATCH in ordered:
        # These pods are not meant for the group, and the row of every other group would say so too.
        ordered.remove(MISMATCH)
    parts = [
        f"{pluralize(counts[text], 'pod')}: {_format_rejection(by_text[text])}"
        if has_several
        else _format_rejection(by_text[text])
        for text in ordered[:REASONS_MAX]
    ]
    omitted = len(ordered) - len(parts)
    return "; ".join([*parts, f"and {pluralize(omitted, 'other reason')}"] if omitted else parts)


def _format_rejection(rejections: Sequence[tuple[Rejection, int]]) -> str:
    """Format one reason, with the details that apply to the most pods."""
    rejection, _ = max(rejections, key=lambda item: item[1])
    if len(rejections) == 1 or not rejection.detail:
        return with_detail(rejection)
    return f"{rejection.text}: for example {rejection.detail}"


def _node(name: str, pods: Sequence[Pod]) -> NodeReport:
    return NodeReport(name=name, pods=tuple(pod.key for pod in pods))


def _reason(rejection: Rejection, count: int) -> ReasonReport:
    return ReasonReport(
        rule=rejection.rule, reason=rejection.text, count=count, detail=rejection.detail
    )


def _stuck(item: UnschedulablePods, remedy: str) -> StuckReport:
    rejections = [rejection for _, rejection in item.on_groups]
    verdicts = tuple(
        GroupVerdict(group=group, reason=rejection.text, detail=rejection.detail)
        for group, rejection in item.on_groups
    )
    return StuckReport(
        pods=tuple(pod.key for pod in item.pods),
        message=item.message,
        autoscaler_message=not_triggered_message(rejections) if rejections else "",
        closest=None
        if remedy
        else next((verdict for verdict in verdicts if verdict.group == item.closest), None),
        groups=verdicts,
        remedy=remedy,
        quota=tuple(map(_quota, item.shortages)),
        causes=item.causes,
    )


def _quota(shortage: QuotaShortage) -> QuotaReport:
    return QuotaReport(
        namespace=shortage.namespace,
        resource=shortage.resource,
        limit=shortage.current_quota,
        used=shortage.used,
        asked=shortage.requested,
        enough=shortage.required_quota,
    )


def _merge_equal(items: Iterable[StuckReport]) -> tuple[StuckReport, ...]:
    """Merge entries that differ only in their pods."""
    merged: dict[StuckReport, list[str]] = {}
    for item in items:
        merged.setdefault(replace(item, pods=()), []).extend(item.pods)
    return tuple(replace(item, pods=tuple(pods)) for item, pods in merged.items())
