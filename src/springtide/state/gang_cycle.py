"""Runs the cycle that the gang scheduler would run next, for `gang plan` and the other reports."""

from collections.abc import Container, Mapping, Sequence
from functools import partial
from itertools import chain
from math import inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.engine.gang_scheduler.blockers import find_blockers
from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.engine.gang_scheduler.fair_share import FairShare
from springtide.engine.gang_scheduler.lost_ranks import Loss
from springtide.engine.gang_scheduler.move_plan import plan_moves
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.updates import Updates
from springtide.model.gang_job import Assignment, CycleResult, EvictionReason, GangInput
from springtide.model.move import NewMove
from springtide.policies.gang.registry import policy_for
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.gang_settings import SchedulerSettings
from springtide.state.gang_policies.stored_records import restore_entries
from springtide.state.preemption import OWN_PREEMPTION
from springtide.state.queues.admission import Queues
from springtide.wire.documents import DecodedInput
from springtide.wire.gang_records import CacheEntry

EARLIER_QUEUES: Final = Queues.KUEUE | Queues.VOLCANO_SCHEDULER
"""These decide before a cycle, which applies Volcano's queues itself, with their evictions."""


class Cycle(NamedTuple):
    """A cycle's decisions, and the places that are `reserved` until their victims have left.

    `losses` are those of the running gangs, by job. The `moves` would each start their own gang.
    `updates` has the pods of rolling updates that evict nothing.
    """

    result: CycleResult
    reserved: tuple[Assignment, ...]
    losses: Mapping[str, Loss]
    moves: Sequence[NewMove]
    updates: Updates


def split_nominations(decoded: DecodedInput) -> tuple[DecodedInput, dict[str, str]]:
    """Make the scheduler's nominated pods pending again, and return their nodes by UID."""
    nodes = {
        pod.uid: pod.nominated_node
        for pod in decoded.pods
        if pod.nominated_node and pod.spec.scheduler_name in OWN_PREEMPTION
    }
    pods = (replace(pod, nominated_node="") if pod.uid in nodes else pod for pod in decoded.pods)
    return replace(decoded, pods=tuple(pods)), nodes


def next_cycle(
    gang_input: GangInput,
    state: ClusterState,
    settings: SchedulerSettings,
    *,
    now_s: float,
    earlier: GangInput | None = None,
    records: Sequence[CacheEntry] = (),
    taken: Sequence[Assignment] = (),
    without_victims: Container[str] = (),
) -> Cycle:
    """Return the decisions once `eviction-delay` has passed. The ledger is unchanged.

    An `earlier` input and the published `records` show where ranks ran. Other schedulers have
    `taken` some places. The jobs `without_victims` are known to evict nothing.
    """

    def occupy_taken(session: Session) -> None:
        for assignment in taken:
            session.occupy(assignment.holding, assignment.grant)

    def find_moves(session: Session) -> None:
        moves.extend(chain(*plan_moves(session, action, session.input.deployments or {})))

    moves: list[NewMove] = []
    action = FairShare(
        preempts=settings.allows(EvictionReason.PREEMPT),
        reclaims=settings.allows(EvictionReason.RECLAIM),
        waits_for_pods=False,
    )
    allowed = action.evicts_for
    action.evicts_for = lambda job: () if job.key in without_victims else allowed(job)
    explain = partial(find_blockers, starvation=action.starvation)
    scheduler = GangScheduler(policy_for, (occupy_taken, action, explain, find_moves))
    restore_entries(scheduler.history, records)
    if earlier:
        scheduler.history.observe(earlier, now_s)
    config = replace(gang_input.config, eviction_delay_s=0)
    if settings.config is None and gang_input.nominations:
        # The defaults would end every hold that the pods show.
        config = replace(config, starvation_s=inf, return_hold_s=inf)
    elif settings.config is None and any(item.eviction and item.eviction.held for item in records):
        config = replace(config, return_hold_s=inf)
    gang_input = replace(gang_input, config=config)
    result = scheduler.run_cycle(gang_input, state.tables, state.classifier, now_s=now_s)
    reserved = tuple(chain(*action.reservations.plans.values()))
    return Cycle(result, reserved, scheduler.history.lost_ranks.losses, moves, action.updates)
