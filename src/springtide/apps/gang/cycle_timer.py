"""When a simulation runs the scheduler. A real one runs every second, mostly to no effect."""

from collections.abc import Mapping
from math import ceil, inf

from springtide.apps.gang.workloads import HOUR_S, START_S
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import Job, WaitReason


class CycleTimer:
    """`due_s` is the time of the next cycle, unless pods come or go before it."""

    def __init__(self, config: GangConfig) -> None:
        self.due_s = START_S
        self._config = config
        self._pending_s: dict[str, int] = {}
        self._returning_s: dict[str, int] = {}
        self._expiries_s: set[float] = set()

    def observe(self, result: CycleResult, jobs: Mapping[str, Job], now_s: int) -> None:
        """Note a cycle, and find the first time at which another could decide something else."""
        # The full hour covers the timeouts in annotations, and keeps the scheduler's memory fresh.
        times = [now_s - now_s % HOUR_S + HOUR_S, max(result.due_s, now_s + 1)]
        if result.assignments or result.evictions:
            times.append(now_s + 1)  # The scheduler learns from its effects, and looks ahead.
        times += self._timeouts_s(result, jobs, now_s)
        self._note_expiries(result, now_s)
        if result.waiting:
            times.append(min(self._expiries_s, default=inf))
        self.due_s = ceil(min(at_s for at_s in times if at_s > now_s))

    def _timeouts_s(self, result: CycleResult, jobs: Mapping[str, Job], now_s: int) -> list[float]:
        config, pending_s, returning_s = self._config, {}, {}
        for key, job in jobs.items():
            if (waiting := result.waiting.get(key)) is None:
                continue
            for task in job.pending:
                pending_s[task.pod.uid] = self._pending_s.get(task.pod.uid, now_s)
            if waiting.reason is WaitReason.RETURN_WAIT:
                returning_s[key] = self._returning_s.get(key, now_s)
        self._pending_s, self._returning_s = pending_s, returning_s
        times = [since_s + (config.return_wait_s or 0) for since_s in returning_s.values()]
        for since_s in set(pending_s.values()):
            times += [since_s + config.starvation_s, since_s + config.eviction_delay_s]
        return times

    def _note_expiries(self, result: CycleResult, now_s: int) -> None:
        if result.assignments:
            self._expiries_s.add(now_s + self._config.min_run_s)
        if result.evictions:
            self._expiries_s.add(now_s + self._config.return_hold_s)
        self._expiries_s = {at_s for at_s in self._expiries_s if at_s > now_s}
