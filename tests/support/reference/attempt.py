"""A naive reference for a scheduling attempt that reruns all filters at every step."""

from collections import Counter
from collections.abc import Iterable, Sequence

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import compile_selector
from springtide.engine.scheduler.framework.framework import FrameworkConfig
from springtide.model.disruption import DisruptionBudget
from springtide.model.node import Node
from springtide.model.pod import Pod
from tests.support.reference import framework

Status = framework.Status
NO_VICTIMS = "No preemption victims found for incoming pod"
NO_HELP = "Preemption is not helpful for scheduling"
LATE = "9999"


class AttemptInput(msgspec.Struct, frozen=True, kw_only=True):
    """Nodes, the pods on them, pods that are nominated to one, and budgets."""

    nodes: Sequence[Node]
    running: Sequence[Pod]
    nominated: Sequence[Pod] = ()
    budgets: Sequence[DisruptionBudget] = ()
    config: FrameworkConfig = FrameworkConfig()


class Candidate(msgspec.Struct, frozen=True, kw_only=True):
    """A node's victims and the number of disruption budget violations."""

    node: str
    victims: list[Pod]
    violations: int


def statuses(pod: Pod, cluster: AttemptInput) -> dict[str, Status | None]:
    """Return each node's status, taking nominated pods into account."""
    return {node.name: _status(pod, node, cluster, cluster.running) for node in cluster.nodes}


def preemption(pod: Pod, cluster: AttemptInput) -> tuple[str, Candidate | None]:
    """Return the preemption result for an unschedulable pod, trying all nodes."""
    if not pod.spec.may_preempt:
        return "not eligible due to preemptionPolicy=Never.", None
    if _has_terminating_victim(pod, cluster):
        return "not eligible due to a terminating pod on the nominated node.", None
    by_node = statuses(pod, cluster)
    resolvable = [
        node for node in cluster.nodes if (status := by_node[node.name]) and not status[1]
    ]
    dry_runs = {node.name: _dry_run(pod, node, cluster) for node in resolvable}
    candidates = [result for result in dry_runs.values() if isinstance(result, Candidate)]
    if candidates:
        chosen = _best(candidates)
        node_name, count = chosen.node, len(chosen.victims)
        message = (
            f"found a potential placement for pod on node {node_name}, preempting {count} victims"
        )
        return message, chosen
    counts: Counter[str] = Counter()
    for node in cluster.nodes:
        result = dry_runs.get(node.name, (NO_HELP,))
        assert not isinstance(result, Candidate)
        counts.update(result)
    parts = sorted(f"{count} {reason}" for reason, count in counts.items())
    total = len(cluster.nodes)
    return f"0/{total} nodes are available: {', '.join(parts)}.", None


def _status(pod: Pod, node: Node, cluster: AttemptInput, running: Sequence[Pod]) -> Status | None:
    nominees = [
        replace(other, node_name=node.name)
        for other in cluster.nominated
        if other.nominated_node == node.name
        and other.spec.priority >= pod.spec.priority
        and other.uid != pod.uid
    ]
    with_nominees = _filtered(pod, node, cluster, [*running, *nominees])
    return with_nominees or _filtered(pod, node, cluster, running)


def _filtered(pod: Pod, node: Node, cluster: AttemptInput, running: Sequence[Pod]) -> Status | None:
    return framework.verdicts(pod, cluster.nodes, running, cluster.config)[node.name]


def _has_terminating_victim(pod: Pod, cluster: AttemptInput) -> bool:
    by_node = statuses(pod, cluster)
    if pod.nominated_node not in by_node:
        return False
    status = by_node[pod.nominated_node]
    if status is not None and status[1]:
        return False
    return any(
        other.is_preempted and other.spec.priority < pod.spec.priority
        for other in cluster.running
        if other.node_name == pod.nominated_node
    )


def _dry_run(pod: Pod, node: Node, cluster: AttemptInput) -> Candidate | tuple[str, ...]:
    """Return the node as a candidate, or the rejection reasons."""
    lower = [
        other
        for other in cluster.running
        if other.node_name == node.name and other.spec.priority < pod.spec.priority
    ]
    if not lower:
        return (NO_VICTIMS,)
    remaining = [other for other in cluster.running if other not in lower]
    status = _status(pod, node, cluster, remaining)
    if status is not None:
        return status[2]
    lower.sort(key=_importance)
    protected = _protected(lower, cluster.budgets)
    order = [other for other in lower if other in protected]
    order += [other for other in lower if other not in protected]
    victims = []
    for other in order:
        if _status(pod, node, cluster, [*remaining, other]) is None:
            remaining.append(other)
        else:
            victims.append(other)
    violations = sum(other in protected for other in victims)
    return Candidate(
        node=node.name, victims=sorted(victims, key=_importance), violations=violations
    )


def _importance(pod: Pod) -> tuple[int, str]:
    return -pod.spec.priority, pod.started or LATE


def _protected(pods: Iterable[Pod], budgets: Sequence[DisruptionBudget]) -> list[Pod]:
    allowed = {budget.key: budget.allowed for budget in budgets}
    protected = []
    for pod in pods:
        matching = [budget for budget in budgets if _budget_matches(budget, pod)]
        for budget in matching:
            allowed[budget.key] -= 1
        if any(allowed[budget.key] < 0 for budget in matching):
            protected.append(pod)
    return protected


def _budget_matches(budget: DisruptionBudget, pod: Pod) -> bool:
    selector = compile_selector(budget.selector)
    return (
        bool(pod.labels)
        and not selector.is_empty
        and selector.matches(pod.labels)
        and pod.namespace == budget.namespace
        and pod.name not in budget.disrupted_pods
    )


def _best(candidates: Sequence[Candidate]) -> Candidate:
    def cost(candidate: Candidate) -> tuple[int, int, int, int]:
        priorities = [pod.spec.priority for pod in candidate.victims]
        return (
            candidate.violations,
            max(priorities),
            sum(p + 2**31 for p in priorities),
            len(priorities),
        )

    least = min(map(cost, candidates))
    cheapest = [candidate for candidate in candidates if cost(candidate) == least]
    latest = max(map(_earliest_start, cheapest))
    return next(candidate for candidate in cheapest if _earliest_start(candidate) == latest)


def _earliest_start(candidate: Candidate) -> str:
    highest = max(pod.spec.priority for pod in candidate.victims)
    return min(pod.started or LATE for pod in candidate.victims if pod.spec.priority == highest)
