"""The node on which each rank of a workload last ran.

Only a bound pod commits an entry. An allocation is tentative until then, so neither a gang that
does not fit nor a failed bind can erase the node that has the image. Entries outlive their pods.
"""

from collections.abc import Iterable, Iterator, Mapping

from springtide.model.gang_job import NO_RANK, Job


class AffinityCache:
    """Maps owner and rank to a node name."""

    def __init__(self) -> None:
        self.committed: dict[str, dict[int, str]] = {}
        self.last_seen_s: dict[str, float] = {}
        self._tentative: dict[str, dict[int, str]] = {}
        self._pending_s: dict[str, dict[int, float]] = {}

    def __len__(self) -> int:
        """Return the number of committed entries."""
        return sum(map(len, self.committed.values()))

    def observe(self, jobs: Iterable[Job], *, now_s: float, ttl_s: float) -> None:
        """Begin a cycle: drop tentative entries and expired owners, and commit bound pods."""
        self._tentative.clear()
        for owner in [key for key, seen_s in self.last_seen_s.items() if now_s - seen_s > ttl_s]:
            del self.committed[owner], self.last_seen_s[owner]
            self._pending_s.pop(owner, None)
        for job in jobs:
            if not job.owner or not job.resource:
                continue
            nodes = self.committed.setdefault(job.owner, {})
            self.last_seen_s[job.owner] = now_s
            for task in (*job.terminating, *job.failed):
                if task.pod.node_name:
                    nodes.setdefault(task.rank, task.pod.node_name)
            for task in job.running:
                nodes[task.rank] = task.pod.node_name
            nodes.pop(NO_RANK, None)
            for task in job.pending:
                self._pending_s.setdefault(job.owner, {})[task.rank] = now_s

    def absent(self, jobs: Iterable[Job]) -> Iterator[tuple[str, float]]:
        """Yield the node of each rank that has no pod, and when the rank was last pending."""
        present = {(job.owner, task.rank) for job in jobs for task in job.tasks}
        for owner, times in self._pending_s.items():
            for rank, node in self.committed[owner].items():
                if rank in times and (owner, rank) not in present:
                    yield node, times[rank]

    def restore(self, owner: str, nodes: Mapping[int, str], *, last_seen_s: float) -> None:
        """Add entries from an earlier process. Entries that are already known take precedence."""
        self.committed[owner] = {**nodes, **self.committed.get(owner, {})}
        self.last_seen_s.setdefault(owner, last_seen_s)

    def record(self, owner: str, rank: int, node: str) -> None:
        """Note an allocation of the current cycle."""
        self._tentative.setdefault(owner, {})[rank] = node

    def rollback(self, owner: str, rank: int) -> None:
        """Undo `record`, which uncovers the committed entry."""
        self._tentative.get(owner, {}).pop(rank, None)

    def preferred(self, owner: str) -> dict[int, str]:
        """Return the nodes of all ranks of an owner."""
        return self.committed.get(owner, {}) | self._tentative.get(owner, {})
