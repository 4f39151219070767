"""The law: a healthy pod is an endpoint, unless a scale-down has chosen it.

Only the desired count is taken from the members. What they say about victims is not trusted.
"""

from collections import deque
from typing import Final

LABEL_S_MAX: Final = 4
"""For a member to start, poll its checks and label its pod."""
DECISION_S_MAX: Final = 12
"""For a leader to notice a change besides. Only seconds with a leader count."""
SHORTAGE_S_MAX: Final = 30
"""For a failed pod to recover before a Deployment's victim takes its place."""
LEADERLESS_S_MAX: Final = 60


class EndpointLaw:
    def __init__(self, workload):
        self._workload = workload
        self._expect = None
        self._chosen = set()
        self._overdue_s = {}
        self._recent_counts = deque([0], maxlen=DECISION_S_MAX)

    def check(self):
        workload = self._workload
        self._note_scale_down()
        if self._expect is None:
            return
        healthy = [pod for pod in workload.pods if pod.is_healthy]
        has_leader = workload.leader is not None
        faults = {}
        for pod in healthy:
            if pod.is_endpoint or (pod.index or pod.name) in self._chosen:
                continue
            if pod.index is not None and pod.index > self._expect:
                faults[f"{pod.name} was added and does not serve"] = (DECISION_S_MAX, has_leader)
            else:
                faults[f"{pod.name} is out of service"] = (LABEL_S_MAX, True)
        wanted = max(self._expect, workload.minimum)
        able = [pod for pod in healthy if (pod.index or 0) <= wanted]
        if len(workload.endpoints) < min(wanted, len(able)):
            limit_s = DECISION_S_MAX + (SHORTAGE_S_MAX if workload.endpoints else LABEL_S_MAX)
            for pod in able:
                if not pod.is_endpoint:
                    faults[f"{pod.name} is needed again"] = (limit_s, has_leader)
        if healthy and not has_leader:
            faults["nobody leads"] = (LEADERLESS_S_MAX, True)
        self._enforce(faults)

    def _enforce(self, faults):
        before, self._overdue_s = self._overdue_s, {}
        for fault, (limit_s, does_time_count) in faults.items():
            self._overdue_s[fault] = before.get(fault, 0) + 1 if does_time_count else 0
            assert self._overdue_s[fault] <= limit_s, f"{fault}\n{self._workload.describe()}"

    def _note_scale_down(self):
        """A fall of the count may choose the last indexes, or any of a Deployment's present pods."""
        workload = self._workload
        statuses = [pod.controller.snapshot().status for pod in workload.running]
        newest = max(filter(None, statuses), key=lambda status: status.generation, default=None)
        if newest is None:
            return
        if self._expect is not None and newest.expect < self._expect:
            self._chosen |= {pod.name for pod in workload.active}
            self._chosen |= set(range(newest.expect + 1, self._expect + 1))
        self._expect = newest.expect
        if workload.kind == "StatefulSet":
            # A count that falls and rises before a leader has looked leaves the choice standing.
            if workload.leader is not None:
                self._recent_counts.append(workload.replicas)
            highest = max(*self._recent_counts, newest.current)
            self._chosen &= set(range(self._expect + 1, highest + 1))
        elif workload.replicas <= self._expect:
            self._chosen -= {pod.name for pod in workload.endpoints}
