"""The laws of a served workload: on endpoints, on sessions, on surplus pods and on endings.

Only the desired count and its round are taken from the members. What they say about victims
and state is not trusted.
"""

import math
from collections import deque
from typing import Final

from tests.support.harness.members import LoopWallClock

LABEL_S_MAX: Final = 4
"""For a member to start, poll its checks and label its pod."""
DECISION_S_MAX: Final = 12
"""For a leader to notice a change besides. Only seconds with a leader count."""
LOOK_S_MAX: Final = 7
"""For a leader to look at the pods, and for the others to export its answer."""
SHORTAGE_S_MAX: Final = 30
"""For a failed pod to recover before a Deployment's victim takes its place."""
LEADERLESS_S_MAX: Final = 60


class EndpointLaw:
    """A healthy pod is an endpoint, unless a scale-down has chosen it."""

    def __init__(self, workload):
        self._workload = workload
        self._expect = None
        self._chosen = set()
        self._scaling_down_s = -math.inf
        self._awaiting_round = set()
        self._overdue_s = {}
        self._recent_counts = deque([0], maxlen=DECISION_S_MAX)

    def check(self):
        workload = self._workload
        self._note_scale_down()
        if self._expect is None:
            return
        healthy = [pod for pod in workload.pods if pod.is_healthy]
        healthy = [
            pod for pod in healthy if pod.is_endpoint or pod.index not in self._awaiting_round
        ]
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
            for pod in able:
                if not pod.is_endpoint:
                    faults[f"{pod.name} is needed again"] = (
                        DECISION_S_MAX + SHORTAGE_S_MAX,
                        has_leader,
                    )
                if not workload.endpoints:
                    faults[f"only {pod.name} could serve"] = (
                        DECISION_S_MAX + LABEL_S_MAX,
                        has_leader,
                    )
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
            self._scaling_down_s = workload.now_s
            self._chosen |= {pod.name for pod in workload.active}
            self._chosen |= set(range(newest.expect + 1, self._expect + 1))
        # Without `earlyReady`, the pods that a StatefulSet's round adds serve from its end.
        if LoopWallClock().unix_s() * 1000 >= newest.end_ms:
            self._awaiting_round = set()
        elif self._expect is not None and not workload.settings.labels.is_ready_early:
            self._awaiting_round |= set(range(self._expect + 1, newest.expect + 1))
        self._expect = newest.expect
        if workload.kind == "StatefulSet":
            # A count that falls and rises before a leader has looked leaves the choice standing.
            if workload.leader is not None:
                self._recent_counts.append(workload.replicas)
                if workload.was_scaled_by_hpa and workload.replicas <= workload.snapshot().floor:
                    # After a reset, the HPA brings chosen pods back only to restore the floor.
                    self._chosen |= set(range(self._expect + 1, workload.replicas + 1))
            highest = max(*self._recent_counts, newest.current)
            self._chosen &= set(range(self._expect + 1, highest + 1))
        elif workload.replicas <= self._expect:
            self._chosen -= {pod.name for pod in workload.endpoints}
        elif workload.now_s - self._scaling_down_s <= _lag_s(workload) + LOOK_S_MAX:
            # The surplus includes a pod that replaces another, or that the HPA brings back on an
            # old sample.
            self._scaling_down_s = workload.now_s
            self._chosen |= {pod.name for pod in workload.active}


class SessionLaw:
    """The autoscaler's scale-down deletes no pod that has a session.

    An HPA acts on the last scrape. If a Deployment's order of deletion has changed since then,
    because an update began or the pod's sidecar died, only the preStop hook is left. A leader that
    sets the count has no such excuse.
    """

    def __init__(self, workload):
        self._workload = workload
        self._fault = ""

    def check(self):
        assert not self._fault, self._fault

    def note_deletion(self, pod):
        """This may run within a member's call, which would log an exception and go on."""
        workload = self._workload
        changed_s = max(workload.updated_s, pod.sidecar_killed_s)
        is_sample_old = workload.has_hpa and workload.now_s - changed_s <= _lag_s(workload)
        if workload.kind == "Deployment" and is_sample_old:
            return
        if pod.sessions:
            self._fault = f"{pod.name} is deleted with a session\n{workload.describe()}"


class SurplusLaw:
    """Once the load has fallen and the work has ended, the count falls to that of a plain HPA.

    The time starts anew with doubtful metrics, and with whatever else happens to the workload.
    It stands still while a pod finishes its sessions or loads its model.
    """

    def __init__(self, workload):
        self._workload = workload
        self._situation = None
        self._left_s = 0

    def restart(self):
        self._situation = None

    def check(self):
        workload = self._workload
        is_doubtful = not workload.has_samples or _sick(workload.pods) or workload.is_partitioned
        if workload.replicas <= workload.plain_count or is_doubtful:
            self.restart()
            return
        if self._situation != workload.plain_count:
            self._situation, self._left_s = workload.plain_count, self.limit_s()
        if not any(map(_is_busy, workload.pods)):
            self._left_s -= 1
        assert self._left_s >= 0 or self.is_excused, (
            f"a plain HPA keeps {workload.plain_count}\n{workload.describe()}"
        )

    @property
    def is_excused(self):
        """Whether more pods stay for a good reason, and the members export it for an alert."""
        workload = self._workload
        if workload.leader is None:
            return False
        snapshot = workload.snapshot()
        is_protected = workload.kind == "StatefulSet" and snapshot.floor > snapshot.expected
        if workload.has_lost_state and (snapshot.is_frozen or is_protected):
            return True
        # The law on endpoints comes first, where a plain HPA would delete a pod that is needed.
        healthy = {pod for pod in workload.pods if pod.is_healthy}
        left = healthy - workload.owner.pods_at_risk()
        return snapshot.is_held and len(left) < min(len(healthy), workload.plain_count)

    def limit_s(self):
        """The time that the manual states."""
        workload = self._workload
        settings, behavior = workload.settings, workload.timers.scale_down
        schedule, surplus = settings.schedule, workload.replicas - workload.plain_count
        decision_s = (settings.windows.down_ms + 2 * settings.pull.interval_ms) / 1000
        round_s = (schedule.start_delay_ms + schedule.period_ms + schedule.scaling_delay_ms) / 1000
        hpa_s = _lag_s(workload) - LOOK_S_MAX + behavior.window_s
        step_s = round_s + DECISION_S_MAX + hpa_s + workload.timers.hpa_period_s
        limit_s = LEADERLESS_S_MAX + decision_s + step_s + surplus * behavior.period_s
        if len({workload.revision, *(pod.revision for pod in workload.pods)}) > 1:
            limit_s += surplus * (SHORTAGE_S_MAX + step_s)
        if not all(pod.is_healthy for pod in workload.pods) or workload.broken_revisions:
            limit_s += settings.unavailable_timeout_ms / 1000 + decision_s + step_s
        return limit_s


class EndingLaw:
    """Every scale-down ends, unless a live session holds it. A sick pod is no excuse.

    A ready pod with a bad gauge may have a live session, so it may stay. So may a StatefulSet's pod
    whose application may have state on its volume.
    """

    def __init__(self, workload):
        self._workload = workload
        self._replicas = self._waited_s = 0

    def restart(self):
        self._waited_s = 0

    @property
    def has_ended(self):
        workload = self._workload
        if workload.replicas <= self._justified() or workload.surplus_law.is_excused:
            return True
        # Prometheus's total must cover half of the members to be used at all.
        unknown = sum(pod.load is None for pod in workload.active)
        return workload.has_hpa and 2 * unknown > len(workload.running)

    def check(self):
        workload = self._workload
        before, self._replicas = self._replicas, workload.replicas
        if self._replicas != before or workload.is_partitioned or self.has_ended:
            self.restart()
        if not any(pod.sessions and not pod.is_endpoint for pod in workload.active):
            self._waited_s += 1
        timeout_s = workload.settings.unavailable_timeout_ms / 1000
        limit_s = workload.load_s + timeout_s + workload.surplus_law.limit_s()
        assert self._waited_s <= limit_s, f"the scale-down does not end\n{workload.describe()}"

    def _justified(self):
        workload, settings = self._workload, self._workload.settings
        kept = [pod for pod in workload.active if pod.load is None and pod.is_loaded]
        count = workload.plain_count + len(kept)
        if workload.has_hpa:
            # Prometheus's total also lacks a deleted pod's load.
            count += sum(pod.is_terminating and pod.load is None for pod in workload.pods)
        if workload.kind == "Deployment":
            return count
        if not (settings.leader_scales and settings.has_only_requests):
            kept += _sick(workload.pods)
        for pod in sorted(_sick(workload.pods), key=lambda pod: pod.index):
            # A StatefulSet keeps a lower pod, even if it serves nobody.
            count += pod.index <= count and not pod.is_healthy
        return max([count, *(pod.index for pod in kept)])


def _sick(pods):
    return [pod for pod in pods if pod.gauge is not None]


def _lag_s(workload):
    scrape_s = workload.settings.pull.scrape_interval_ms / 1000 if workload.has_hpa else 0
    return scrape_s + LOOK_S_MAX


def _is_busy(pod):
    is_loading = not pod.is_loaded and math.isfinite(pod.loaded_s)
    return is_loading or pod.is_terminating or (pod.sessions and not pod.is_endpoint)
