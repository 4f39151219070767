"""The users of a simulated cluster. Each tenant has a demand, a pod controller and a tally."""

from collections.abc import Collection, Mapping, Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.gang.controllers import PodController
from springtide.apps.gang.tally import Tally
from springtide.apps.gang.training import Training
from springtide.apps.gang.workloads import HOUR_S, START_S, Service
from springtide.model.gang_job import CHECKPOINT_ANNOTATION
from springtide.model.pod import Pod
from springtide.policies.gang.registry import policy_name

BACKGROUND: Final = "background"


class Tenant:
    """A tenant whose pods stay until evicted. `running_s` is when each bound pod runs, by uid."""

    def __init__(self, controller: PodController, kind: str = "", policy: str = "") -> None:
        self.controller = controller
        self.tally = Tally(kind, policy)
        self.running_s: dict[str, int] = {}

    def sync(self, now_s: int) -> bool:
        """Follow the demand. Return whether pods appeared or vanished."""
        return self.controller.sync(list(self.controller.pods.values()), now_s)

    def next_event_s(self, now_s: int) -> float:
        """Return when `sync` has something to do."""
        return self.controller.next_event_s(now_s)

    def start(self, running_s: Mapping[str, int], now_s: int) -> None:
        """Note when the pods run that were just bound together."""
        self.running_s.update(running_s)

    def evict(self, keys: Collection[str], now_s: int) -> None:
        self.tally.counts["evictions"] += len(keys)
        for key in keys:
            self.controller.evict(key, now_s)

    def elapse(self, now_s: int, until_s: int) -> None:
        """Add a period in which nothing changes to the tally."""
        bound, running = len(self._bound()), len(self._running(now_s))
        pending = self.controller.missing + len(self.controller.pods) - bound
        self.tally.add_time(
            until_s - now_s, pending=pending, pulling=bound - running, running=running
        )

    def _bound(self) -> dict[str, int]:
        pods = self.controller.pods
        return {
            key: self.running_s[pod.uid] for key, pod in pods.items() if pod.uid in self.running_s
        }

    def _running(self, now_s: int) -> list[str]:
        pods = self.controller.pods
        return [key for key, pod in pods.items() if self.running_s.get(pod.uid, inf) <= now_s]


class BackgroundTenant(Tenant):
    """Short-lived pods, which are given by hour."""

    def __init__(self, controller: PodController, hourly: Sequence[Sequence[Pod]]) -> None:
        super().__init__(controller, BACKGROUND)
        self._hourly = hourly

    def sync(self, now_s: int) -> bool:
        wanted, pods = self._hourly[(now_s - START_S) // HOUR_S], self.controller.pods
        # These pods end by themselves, and so take no grace period.
        ended = pods.keys() - {pod.key for pod in wanted}
        for key in ended:
            del pods[key]
        return self.controller.sync(wanted, now_s) or bool(ended)


class ServiceTenant(Tenant):
    def __init__(self, controller: PodController, workload: Service) -> None:
        super().__init__(controller, workload.kind, policy_name(workload.job))
        self.workload = workload

    def sync(self, now_s: int) -> bool:
        wanted = self.workload.demand(now_s, self.controller.pods, self.running_s)
        return self.controller.sync(wanted, now_s)

    def next_event_s(self, now_s: int) -> float:
        return min(super().next_event_s(now_s), self.workload.next_event_s(now_s))


class TrainingTenant(Tenant):
    """A series of training jobs."""

    def __init__(self, controller: PodController, workload: Training) -> None:
        super().__init__(controller, workload.kind, policy_name(workload.job))
        self.workload = workload
        self._is_stopped = False

    def sync(self, now_s: int) -> bool:
        if is_done := self.workload.is_done:
            self.workload.finish(now_s)
            self.controller.complete()
        self._state_checkpoint(now_s)
        return self.controller.sync(self.workload.demand(now_s), now_s) or is_done

    def next_event_s(self, now_s: int) -> float:
        own_s = self.workload.next_event_s(now_s, len(self._running(now_s)))
        return min(super().next_event_s(now_s), own_s)

    def start(self, running_s: Mapping[str, int], now_s: int) -> None:
        super().start(running_s, now_s)
        if self._is_stopped and self.workload.can_run(self._bound()):
            self._is_stopped = False
            self.tally.counts["gang_restarts"] += 1
            self.tally.counts["warm_gang_restarts"] += max(running_s.values()) == now_s

    def evict(self, keys: Collection[str], now_s: int) -> None:
        job, tally, before = self.workload, self.tally, self._bound()
        super().evict(keys, now_s)
        if job.can_run(before) and not job.can_run(self._bound()):
            self._is_stopped = True
            tally.counts.update(gangs_evicted=1, lost_s=job.stop(before, now_s))
            tally.most_evictions = max(tally.most_evictions, job.evictions)

    def elapse(self, now_s: int, until_s: int) -> None:
        super().elapse(now_s, until_s)
        job, tally = self.workload, self.tally
        tally.counts["accelerator_s"] += job.run(self._running(now_s), now_s, until_s)
        tally.longest_wait_s = max(tally.longest_wait_s, job.waited_s(until_s))

    def _state_checkpoint(self, now_s: int) -> None:
        """Update the annotation wherever the input has it: on pods, or on the pod group."""
        if not (text := self.workload.stated_checkpoint(now_s)):
            return
        pods, group = self.controller.pods, self.workload.group
        current = {CHECKPOINT_ANNOTATION: text}
        for key, pod in pods.items():
            if pod.annotations.get(CHECKPOINT_ANNOTATION, text) != text:
                pods[key] = replace(pod, annotations={**pod.annotations, **current})
        if group and group.annotations.get(CHECKPOINT_ANNOTATION, text) != text:
            self.workload.group = replace(group, annotations={**group.annotations, **current})


WorkloadTenant = ServiceTenant | TrainingTenant
