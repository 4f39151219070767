"""What a member knows of its Deployment: the pods now, and a short memory of them.

Followers keep that memory too, so a new leader does not wait anew. Times are monotonic.
"""

from typing import Final

import msgspec

from springtide.replicas.engine.deployment.pods import DeploymentPod
from springtide.replicas.model.pod import PodStage
from springtide.replicas.model.status import ScalingStatus

STALL_MS: Final = 30_000
"""An update is stuck after this time without progress, unless a pod may still be starting."""


class DeploymentView(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The pods that are not terminating, and `spec.replicas` as read after them.

    - `loads`: the last known load of each pod.
    - `failing`: the pods that should take work, and have taken none since the previous look.
    - `shortage_ms`: for how long in all this scale-down has had fewer working pods than desired.
    - `recent_counts`: the exported counts that an HPA may still read.
    - `is_stalled`: no pod has come closer to being ready for as long as that may take.
    - `is_stale`: the store is unavailable, so the pods may have changed.
    - `is_frozen`: a lower count has cut off a pod's work.
    """

    pods: tuple[DeploymentPod, ...]
    replicas: int
    leader: str = ""
    loads: dict[str, float] = {}
    failing: frozenset[str] = frozenset()
    shortage_ms: int = 0
    recent_counts: frozenset[int] = frozenset()
    is_stalled: bool = False
    is_stale: bool = False
    is_frozen: bool = False

    @property
    def is_updating(self) -> bool:
        return len({pod.revision for pod in self.pods}) > 1

    @property
    def waits_for_update(self) -> bool:
        """Whether the ReplicaSets may change before an HPA acts, so no deletion can be foreseen."""
        return self.is_updating and not self.is_stalled


class DeploymentMemory:
    def __init__(self) -> None:
        self.failing: frozenset[str] = frozenset()
        self.shortage_ms = 0
        self._now_ms = 0
        self._status: ScalingStatus | None = None
        self._not_working: frozenset[str] = frozenset()
        self._was_short = False
        self._highest_stages: dict[str, PodStage] = {}
        self._progress_ms = 0
        self._starting_since_ms: dict[str, int] = {}
        self._exported_ms: dict[int, int] = {}

    def add(self, pods: tuple[DeploymentPod, ...], status: ScalingStatus, *, now_ms: int) -> None:
        self._note_failures(pods, status, elapsed_ms=now_ms - self._now_ms)
        self._note_progress(pods, now_ms)
        # The previous status may have lasted until now.
        for recent in (self._status or status, status):
            self._exported_ms[recent.current] = now_ms
            self._exported_ms[max(recent.current, recent.expect)] = now_ms
        self._status, self._now_ms = status, now_ms

    def recent_counts(self, *, within_ms: int) -> frozenset[int]:
        since_ms = self._now_ms - within_ms
        return frozenset(count for count, at_ms in self._exported_ms.items() if at_ms > since_ms)

    def is_stalled(self, *, start_ms_max: int) -> bool:
        if any(self._now_ms - ms < start_ms_max for ms in self._starting_since_ms.values()):
            return False
        return self._now_ms - self._progress_ms >= STALL_MS

    def _note_failures(
        self, pods: tuple[DeploymentPod, ...], status: ScalingStatus, *, elapsed_ms: int
    ) -> None:
        victims = set(status.victims)
        staying = [pod for pod in pods if pod.name not in victims]
        not_working = frozenset(pod.name for pod in staying if not pod.takes_work)
        is_short = len(staying) - len(not_working) < status.expect
        # Shortages add up, or a pod that flaps would restart the HPA's window for ever.
        if status.current <= status.expect and not victims:
            self.shortage_ms = 0
        elif is_short and self._was_short:
            self.shortage_ms += elapsed_ms
        # A victim that has just returned needs a moment to become Target.
        self.failing = not_working & self._not_working
        self._not_working, self._was_short = not_working, is_short

    def _note_progress(self, pods: tuple[DeploymentPod, ...], now_ms: int) -> None:
        stages = {}
        for pod in pods:
            # A pod that becomes ready again after each crash makes no progress.
            before = self._highest_stages.get(pod.name)
            stages[pod.name] = pod.stage if before is None else max(before, pod.stage)
            if stages[pod.name] != before:
                self._progress_ms = now_ms
                if pod.is_pod_ready:
                    self._starting_since_ms.pop(pod.revision, None)
        # The time to start is the template's, or each pod of a broken release would take it anew.
        since_ms = {}
        for pod in pods:
            stage = stages[pod.name]
            has_begun = stage > PodStage.UNSCHEDULED or pod.revision in self._starting_since_ms
            if has_begun and stage < PodStage.READY:
                since_ms[pod.revision] = self._starting_since_ms.get(pod.revision, now_ms)
        self._highest_stages, self._starting_since_ms = stages, since_ms
