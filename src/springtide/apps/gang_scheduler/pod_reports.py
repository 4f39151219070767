"""Writes on pods why they wait, the node that they are nominated to, and which gang they are in.

Each cycle compares the pods with its decisions, so a new leader also clears what is out of date.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from springtide.apps.gang_scheduler import conditions
from springtide.apps.gang_scheduler.context import ref_of
from springtide.apps.gang_scheduler.controller import GangController
from springtide.apps.gang_scheduler.planner import gang_mark
from springtide.edge.cluster import ConflictError, MetadataPatch, NotFoundError
from springtide.model.gang_job import Job, Waiting, WaitReason
from springtide.model.pod import Pod
from springtide.wire.k8s.gang_links import GANG_MARK

MESSAGE_REFRESH_S: Final = 30.0
"""How often the message of a waiting job is updated while the reason stays the same."""


class PodReports:
    """Keeps the pods up to date. `reported` has each waiting job's shown reason, and since when."""

    def __init__(self, controller: GangController, requests: asyncio.Semaphore) -> None:
        self.reported: dict[str, tuple[Waiting, float]] = {}
        self._controller = controller
        self._context = controller.context
        self._requests = requests
        self._settled: Mapping[str, Job] = {}

    def update(self) -> None:
        """Start the writes that the latest cycle calls for."""
        self._update_reasons()
        settled = {}
        for key, job in self._controller.decisions.jobs.items():
            if len(job.running) < len(job.tasks) or self._settled.get(key) is not job:
                unmarked, outdated = self._unmarked(job), self._outdated(job)
                if unmarked or outdated:
                    write = partial(self._write, job, unmarked, outdated)
                    self._controller.start("pod_status", key, write)
                    continue
            settled[key] = job
        self._settled = settled

    def _update_reasons(self) -> None:
        decisions, now_s = self._controller.decisions, self._context.clock.monotonic_s()
        before, self.reported = self.reported, {}
        for key, waiting in decisions.result.waiting.items():
            reported, since_s = before.get(key, (None, 0))
            is_outdated = reported != waiting and now_s >= since_s + MESSAGE_REFRESH_S
            if reported is None or reported.reason is not waiting.reason or is_outdated:
                reported, since_s = waiting, now_s
                message = f"{waiting.reason}: {waiting.message}"
                self._controller.record(decisions.jobs[key], "FailedScheduling", message)
            elif reported != waiting:
                self._controller.wake_at(since_s + MESSAGE_REFRESH_S)
            self.reported[key] = reported, since_s

    def _is_brief(self, job: Job) -> bool:
        """Return whether a gang is probably still being created, so that few pods need a patch."""
        waiting, _ = self.reported.get(job.key, (None, 0))
        brief = WaitReason.NOT_ENOUGH_PODS, WaitReason.POD_GROUP
        return waiting is not None and waiting.reason in brief

    def _unmarked(self, job: Job) -> list[Pod]:
        if job.error:  # Its workload may be unknown.
            return []
        mark = gang_mark(job)
        # Only the minimum on pending pods is read, so that of running ones need not follow it.
        pods = [t.pod for t in job.running if (GANG_MARK in t.pod.annotations) != bool(mark)]
        if job.key in self.reported and not self._is_brief(job):
            pods += [t.pod for t in job.pending if t.pod.annotations.get(GANG_MARK) != mark]
        return pods

    def _outdated(self, job: Job) -> list[Pod]:
        pods = {}
        if condition := self._condition(job):
            is_brief, shown = self._is_brief(job), (condition["reason"], condition["message"])
            pods = {
                pod.uid: pod
                for index, pod in enumerate(task.pod for task in job.pending)
                if (pod.scheduled_reason, pod.scheduled_message) != shown
                and (not is_brief or not index or pod.scheduled_reason)
            }
        current = self._context.informers.cache.nominations
        desired = self._controller.decisions.result.nominations
        for task in job.tasks if current or desired else ():
            if current.get(task.pod.uid) != desired.get(task.pod.uid):
                pods[task.pod.uid] = task.pod
        return list(pods.values())

    def _condition(self, job: Job) -> dict[str, str] | None:
        entry = self.reported.get(job.key)
        return conditions.pod_condition(entry[0]) if entry else None

    async def _write(self, job: Job, unmarked: Sequence[Pod], outdated: Sequence[Pod]) -> None:
        controller, context = self._controller, self._context
        async with self._requests:
            # The marks come first: an autoscaler acts on the first pod that is Unschedulable.
            patch = MetadataPatch({GANG_MARK: gang_mark(job)})
            for pod in unmarked:
                if context.is_leader() and pod.uid not in controller.unconfirmed:
                    with suppress(ConflictError, NotFoundError):
                        await context.cluster.patch(ref_of(pod), patch)
            for pod in outdated:
                if pod.uid not in controller.unconfirmed:
                    node = controller.decisions.result.nominations.get(pod.uid)
                    with suppress(ConflictError):  # The next cycle tries again.
                        await conditions.write_pod_status(context, pod, self._condition(job), node)
