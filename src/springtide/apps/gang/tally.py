"""What a simulation counts for each workload, and the sums in its report."""

from collections import Counter
from collections.abc import Sequence

from springtide.apps.gang.report import RunTotals
from springtide.apps.gang.workloads import HOUR_S, STEP_S


class Tally:
    """The figures of one workload. `reason` is why it last had to wait."""

    def __init__(self, kind: str, policy: str) -> None:
        self.kind = kind
        self.policy = policy
        self.counts = Counter[str]()
        self.longest_wait_s = 0
        self.most_evictions = 0
        self.reason = ""
        self.shortfalls_s = Counter[str]()
        self._spell_s = self._uncounted_s = 0

    def add_time(self, seconds: int, *, pending: int, pulling: int, running: int) -> None:
        """Count a time in which so many pods had no node, waited for images, and ran."""
        self.counts["pending_s"] += pending * seconds
        self.counts["image_wait_s"] += pulling * seconds
        self.counts["work_s"] += running * seconds
        if not pending:
            self._spell_s = self._uncounted_s = 0
            return
        self._spell_s += seconds
        self._uncounted_s += seconds
        # Every scale-out waits briefly for its victims to leave, which is no shortfall.
        if self._spell_s >= STEP_S and self.reason:
            self.shortfalls_s[self.reason] += self._uncounted_s
            self._uncounted_s = 0


def totals_of(tallies: Sequence[Tally]) -> RunTotals:
    counts = Counter[str]()
    for tally in tallies:
        counts.update(tally.counts)
    return RunTotals(
        time_to_run_seconds=counts["pending_s"] + counts["image_wait_s"],
        image_wait_seconds=counts["image_wait_s"],
        hit_rate=counts["returned"] / counts["rescheduled"] if counts["rescheduled"] else 1.0,
        rescheduled=counts["rescheduled"],
        returned=counts["returned"],
        occupied=counts["occupied"],
        evictions=counts["evictions"],
        pulls=counts["pulls"],
        pull_seconds=counts["pull_s"],
        pending_pod_hours=round(counts["pending_s"] / HOUR_S),
        starts=counts["starts"],
        warm_starts=counts["warm_starts"],
        pre_pulls=counts["pre_pulls"],
        cold_starts_without_wait=counts["cold_starts_without_wait"],
        node_free=counts["node_free"],
        work_seconds=counts["work_s"],
        lost_accelerator_seconds=counts["lost_s"],
        net_accelerator_seconds=counts["accelerator_s"] - counts["lost_s"],
        gangs_evicted=counts["gangs_evicted"],
        most_evictions=max((tally.most_evictions for tally in tallies), default=0),
        gang_restarts=counts["gang_restarts"],
        warm_gang_restarts=counts["warm_gang_restarts"],
        moves=counts["moves"],
        undone_moves=counts["undone_moves"],
        longest_wait_seconds=max((tally.longest_wait_s for tally in tallies), default=0),
    )
