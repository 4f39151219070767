"""What the scheduler remembers between cycles. Losing it never makes a placement invalid."""

from collections.abc import Iterable, Mapping

import msgspec

from springtide.engine.gang_scheduler.affinity_cache import AffinityCache
from springtide.engine.gang_scheduler.evicted import ABSENT_S_MAX, EvictedWorkloads
from springtide.engine.gang_scheduler.lost_ranks import LostRanks
from springtide.engine.gang_scheduler.policy import NO_PREFERENCE, Preference
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import GangInput, GonePod, Job


class FaultRecord(msgspec.Struct, kw_only=True):
    """The state of one job's recovery from a fault.

    `nodes` has every rank's node at the time of the fault, and is empty once the job has recovered.
    `deadlines` has the pods to remove, by uid, with the time from which they are deleted by force.
    `retries_completed` catches up with `retries_used` once the pods of a restart are gone.
    """

    owner: str
    seen_s: float
    retries_used: int = 0
    retries_completed: int = 0
    nodes: dict[int, str] = {}
    faulty: set[int] = set()
    deadlines: dict[str, float] = {}
    grace_s: float = 0
    pending_cycles: int = 0
    counted_s: float = 0
    message: str = ""


class History:
    """The state that outlives a cycle: the records of workloads, faults and waits for a node.

    `seen_nodes` tells a deleted node from one that was never delivered or decoded.
    `ended_s` has the time at which each of the input's `gone_pods` ended.
    `stored_retries` are those that remained under the previous leader, by pod group and its owner.
    """

    def __init__(self) -> None:
        self.cache = AffinityCache()
        self.faults: dict[str, FaultRecord] = {}
        self.stored_retries: Mapping[tuple[str, str], int] = {}
        self.return_waits: dict[str, float] = {}
        self.evicted = EvictedWorkloads(self.cache)
        self.lost_ranks = LostRanks(self.cache)
        self.seen_nodes: set[str] = set()
        self.ended_s: dict[str, float] = {}

    def observe(self, gang_input: GangInput, now_s: float, nodes: Iterable[str] = ()) -> None:
        """Update the cache from a cycle's input, and forget what no longer applies."""
        jobs = {job.key: job for job in gang_input.jobs}
        self._note_gone_pods(gang_input.gone_pods, now_s)
        self.seen_nodes &= {
            task.pod.node_name for job in jobs.values() for task in (*job.running, *job.failed)
        }
        self.seen_nodes.update(nodes)
        for key, record in list(self.faults.items()):
            if key in jobs and jobs[key].owner == record.owner:
                record.seen_s = now_s
            elif key in jobs or now_s - record.seen_s > ABSENT_S_MAX:
                del self.faults[key]
        for key in list(self.return_waits):
            if key not in jobs or not jobs[key].pending:
                del self.return_waits[key]
        self.evicted.observe(gang_input, now_s)
        self.lost_ranks.observe(gang_input.jobs, now_s)

    def _note_gone_pods(self, pods: Iterable[GonePod], now_s: float) -> None:
        """Note when each gone pod ended: when first seen or, in a first cycle, as stated."""
        # The stated time is a ResourceClaim's deletion, which can come long before the pod ends.
        before, self.ended_s = self.ended_s, {}
        for pod in pods:
            stated_s = now_s if self.seen_nodes else min(pod.ended_s or now_s, now_s)
            self.ended_s[pod.uid] = before.get(pod.uid, stated_s)

    def preference(self, job: Job, rows: Mapping[str, int], config: GangConfig) -> Preference:
        """Return a job's previous nodes. A recovering job has them even without the cache."""
        previous = self.cache.preferred(job.owner) if config.prefer_previous_node else {}
        faulty: frozenset[int] = frozenset()
        if (record := self.faults.get(job.key)) is not None:
            previous |= record.nodes
            faulty = frozenset(record.faulty)
        if not previous:
            return NO_PREFERENCE
        by_rank = {rank: rows[name] for rank, name in previous.items() if name in rows}
        # A kubelet that has rejected a rank would likely reject it again, until its job fails.
        avoid: set[int] = set()
        for rank, nodes in self.cache.rejections(job).items():
            avoid.update(rows[node] for node in nodes if node in rows)
            if previous.get(rank) in nodes:
                faulty |= {rank}
        avoid.update(by_rank.pop(rank) for rank in faulty if rank in by_rank)
        return Preference(rows=by_rank, previous=previous, avoid=frozenset(avoid), faulty=faulty)
