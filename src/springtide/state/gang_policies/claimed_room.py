"""Plans a scale-up around the gang scheduler's claims, which bar only some pods from nodes."""

from collections.abc import Callable, Iterable, Sequence

from springtide.engine.scaleup.nominated_room import occupy_room, release_room
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
from springtide.model.gang import RETURN_REASON
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.gangs.definition import define_gangs
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput


def plan_around_claims(
    inputs: PlanInput,
    solve: Callable[[PlanInput], ScaleUpPlan],
    snapshot: ClusterSnapshot,
    decoded: DecodedInput,
) -> ScaleUpPlan:
    """Plan as if no room were claimed, and again if that gives claimed room to the wrong pods."""
    holdings = snapshot.ledger.holdings
    holders = [pod for pod in inputs.pending if pod.nominated_node]
    returning = [
        pod
        for pod, _ in snapshot.blocked
        if pod.scheduled_reason == RETURN_REASON and pod.uid in holdings
    ]
    if not (holders or returning):
        return solve(inputs)
    overlay = Overlay(snapshot.ledger)
    with overlay.trial():
        release_room(returning, overlay)
        result = solve(inputs)
        placed = {pod.uid for pod, _ in result.placements}
        holders = [pod for pod in (*holders, *returning) if pod.uid not in placed]
        taken, refused = _claims(result.on_existing, holders, decoded)
        if not refused:
            return result
        kept = (pod for pod in holders if pod.nominated_node not in taken)
        occupy_room(kept, inputs.tables, overlay)
        return solve(inputs)


def _claims(
    placed: Iterable[tuple[Pod, str]], holders: Sequence[Pod], decoded: DecodedInput
) -> tuple[set[str], set[str]]:
    """Return the claimed nodes whose planned pods may take them, and those whose pods may not."""
    from springtide.state.gang_policies.gang_jobs import queue_of  # noqa: PLC0415 - slow to load

    by_node = {pod.nominated_node: pod for pod in holders}
    claims = [(pod, by_node[node]) for pod, node in placed if node in by_node]
    pods = (pod for pair in claims for pod in pair)
    gangs = define_gangs(pods, decoded.pod_groups, allows_missing_groups=True)
    groups = {pod.uid: gang.group for gang in gangs for pod in gang.pods if gang.group}
    classes = dict(decoded.priority_classes)

    def priority(pod: Pod) -> int:
        group = groups.get(pod.uid)
        return classes.get(group.priority_class if group else "", pod.spec.priority)

    taken: set[str] = set()
    refused: set[str] = set()
    for pod, holder in claims:
        if pod.spec.scheduler_name != holder.spec.scheduler_name:
            may_take = False
        elif queue_of(pod, groups.get(pod.uid)) == queue_of(holder, groups.get(holder.uid)):
            may_take = priority(pod) > priority(holder)
        else:
            # Whether a starved job binds other queues depends on fair shares, which no plan knows.
            may_take = holder.scheduled_reason == RETURN_REASON
        (taken if may_take else refused).add(holder.nominated_node)
    return taken, refused
