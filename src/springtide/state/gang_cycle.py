"""Runs the cycle that the gang scheduler would run next, for `gang plan` and the other reports."""

from collections.abc import Container, Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.model.gang_job import Assignment, GangInput
from springtide.policies.gang.registry import build_scheduler
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.stored_records import restore_entries
from springtide.state.preemption import OWN_PREEMPTION
from springtide.state.queues.admission import Queues
from springtide.wire.documents import DecodedInput
from springtide.wire.gang_records import CacheEntry

EARLIER_QUEUES: Final = Queues.KUEUE | Queues.VOLCANO_SCHEDULER
"""The queues that decide before a cycle. The cycle applies Volcano's Queues itself."""


def split_nominations(decoded: DecodedInput) -> tuple[DecodedInput, dict[str, str]]:
    """Return the input without the scheduler's nominations, and the nominated nodes by pod UID."""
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
    *,
    now_s: float,
    knows_settings: bool = True,
    earlier: GangInput | None = None,
    records: Sequence[CacheEntry] = (),
    taken: Sequence[Assignment] = (),
    without_victims: Container[str] = (),
) -> CycleResult:
    """Return what the next cycle decides once `eviction-delay` has passed. Changes no ledger.

    An `earlier` input and the published `records` show where ranks ran. Other schedulers have
    `taken` some places. The jobs `without_victims` are known to evict nothing.
    """
    scheduler = build_scheduler(Purpose.REPORT)
    restore_entries(scheduler.history, records)
    if earlier:
        scheduler.history.observe(earlier, now_s)
    config = replace(gang_input.config, eviction_delay_s=0)
    if not knows_settings and gang_input.nominations:
        # The defaults would end every claim that the pods show.
        config = replace(config, starvation_s=inf, return_hold_s=inf)
    elif not knows_settings and any(item.eviction and item.eviction.held for item in records):
        config = replace(config, return_hold_s=inf)
    may_evict = gang_input.may_evict
    gang_input = replace(
        gang_input,
        config=config,
        assumed=taken,
        may_evict=lambda job: () if job.key in without_victims else may_evict(job),
    )
    return scheduler.run_cycle(gang_input, state.tables, state.classifier, now_s=now_s)
