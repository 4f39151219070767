"""Remembers the node on which each rank of a workload last ran, even after the pods are gone.

An entry is tentative until its pod is bound, so neither a gang that does not fit nor a failed bind
can erase the node that has the image.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from springtide.engine.gang_scheduler.services import is_replica
from springtide.model.gang_job import NO_RANK, Job
from springtide.model.workload_record import WorkloadRecord


class AffinityCache:
    """Stores a `WorkloadRecord` for each workload, by `Job.owner`."""

    def __init__(self) -> None:
        self.records: dict[str, WorkloadRecord] = {}
        self._tentative: dict[str, dict[int, str]] = {}
        self._rejected_uids: set[str] = set()

    def __len__(self) -> int:
        """Return the number of committed entries."""
        return sum(len(record.home) for record in self.records.values())

    def of(self, owner: str, now_s: float) -> WorkloadRecord:
        """Return the record of an owner, which is created on first use."""
        if (record := self.records.get(owner)) is None:
            record = self.records[owner] = WorkloadRecord(seen_s=now_s)
        return record

    def observe(self, jobs: Iterable[Job], *, now_s: float, ttl_s: float) -> None:
        """Begin a cycle: drop tentative entries and expired owners, and commit bound pods."""
        self._tentative.clear()
        seen = [(job, self.of(job.owner, now_s)) for job in jobs if job.owner and job.resource]
        # An owner with pods never expires, however long ago the last cycle was.
        for _, record in seen:
            record.seen_s = now_s
        for owner in [key for key, item in self.records.items() if now_s - item.seen_s > ttl_s]:
            del self.records[owner]
        self._inherit(seen)
        self._note_rejections(seen)
        for job, record in seen:
            nodes = record.home
            for task in (*job.terminating, *job.failed):
                if task.pod.node_name:
                    nodes.setdefault(task.rank, task.pod.node_name)
            for task in job.running:
                nodes[task.rank] = task.pod.node_name
                if is_replica(task.pod):  # It may have taken another rank than it had when pending.
                    record.pending_s.setdefault(task.rank, now_s)
            nodes.pop(NO_RANK, None)
            for task in job.pending:
                record.pending_s[task.rank] = now_s

    def _note_rejections(self, seen: Sequence[tuple[Job, WorkloadRecord]]) -> None:
        """Remember the nodes whose kubelets have rejected a rank, until a pod of that rank runs.

        Most operators delete a rejected pod at once. A Job keeps it, so each pod counts only once.
        """
        known, self._rejected_uids = self._rejected_uids, set()
        for job, record in seen:
            for task in (*job.terminating, *job.failed):
                if task.pod.is_rejected_by_kubelet:
                    self._rejected_uids.add(task.pod.uid)
                    if task.pod.uid not in known:
                        record.rejected_on.setdefault(task.rank, set()).add(task.pod.node_name)
            if record.rejected_on:
                for task in job.running:
                    if task.pod.phase == "Running":
                        record.rejected_on.pop(task.rank, None)

    def _inherit(self, seen: Sequence[tuple[Job, WorkloadRecord]]) -> None:
        """Copy the previous nodes to a workload that was created again under the same name."""
        new = [(job, record) for job, record in seen if record.name is None]
        if not new:
            return
        live = {job.owner for job, _ in seen if job.tasks}
        gone = [item for owner, item in self.records.items() if item.name and owner not in live]
        earlier = {item.name: item for item in sorted(gone, key=lambda item: item.seen_s)}
        for job, record in new:
            record.name = name_of(job)
            if not record.home and record.name in earlier:
                record.home = dict(earlier[record.name].home)

    def absent(self, jobs: Iterable[Job]) -> Iterator[tuple[str, float]]:
        """Yield the node of each rank that has no pod, and when the rank was last pending."""
        present = {(job.owner, task.rank) for job in jobs for task in job.tasks}
        for owner, record in self.records.items():
            for rank, node in record.home.items():
                if rank in record.pending_s and (owner, rank) not in present:
                    yield node, record.pending_s[rank]

    def restore(
        self, owner: str, nodes: Mapping[int, str], *, last_seen_s: float, name: str = ""
    ) -> None:
        """Add entries from an earlier process. Entries that are already known take precedence."""
        record = self.of(owner, last_seen_s)
        record.home = {**nodes, **record.home}
        record.name = record.name or name or None

    def record(self, owner: str, rank: int, node: str) -> None:
        """Note a rank's node tentatively, for the current cycle only."""
        self._tentative.setdefault(owner, {})[rank] = node

    def rollback(self, owner: str, rank: int) -> None:
        """Undo `record`, which uncovers the committed entry."""
        self._tentative.get(owner, {}).pop(rank, None)

    def rejections(self, job: Job) -> dict[int, set[str]]:
        """Return the nodes whose kubelets have rejected a job's pending ranks, by rank."""
        record = self.records.get(job.owner)
        if record is None or not record.rejected_on:
            return {}
        pending = {task.rank for task in job.pending}
        return {rank: nodes for rank, nodes in record.rejected_on.items() if rank in pending}

    def preferred(self, owner: str) -> dict[int, str]:
        """Return the node of each rank of a workload. Tentative entries take precedence."""
        record = self.records.get(owner)
        return (record.home if record else {}) | self._tentative.get(owner, {})


def name_of(job: Job) -> str:
    """Return `Job.owner` with a name in place of the uid, or '' if it has no uid."""
    pods = [task.pod for task in (*job.tasks[:1], *job.terminating[:1], *job.failed[:1])]
    for owner in (job.group.owner if job.group else None, *(pod.owner for pod in pods)):
        if owner and job.owner.startswith(owner.uid):
            return f"{job.key.partition('/')[0]}/{owner.kind}/{owner.name}{job.owner.removeprefix(owner.uid)}"
    return ""
