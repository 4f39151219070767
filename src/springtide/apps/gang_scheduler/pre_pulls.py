"""Runs the pods that pull images in advance. The pods are the only state that must survive."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Final, Protocol

import msgspec

from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.planner import Decisions
from springtide.edge.cluster import PODS, ClusterError, ConflictError, NotFoundError, TypedResource
from springtide.engine.gang_scheduler.likely_nodes import Pull
from springtide.engine.gang_scheduler.lookahead import PullLimiter
from springtide.engine.profiles.node_status import unix_s
from springtide.model.gang_job import PULL_S_MAX, Job
from springtide.model.pod import Pod
from springtide.wire.k8s.pull_pods import is_pull_pod, pull_error, pull_pod

UNSEEN_S_MAX: Final = 60.0
"""A pod that may have been created counts as running until it is seen, or for this long."""
_UNLISTED_S_MAX: Final = 60.0
"""A kubelet takes up to 40 s to list a new image. Until then, the room on its disk is unknown."""
_TELL_AGAIN_S: Final = 3600.0
_RAW_POD: Final = TypedResource(PODS, msgspec.json.Decoder(dict[str, Any]).decode)


class JobRecorder(Protocol):
    def __call__(self, job: Job, reason: str, message: str, *, is_warning: bool = True) -> None: ...


class PrePuller:
    def __init__(self, context: GangContext, limiter: PullLimiter, record: JobRecorder) -> None:
        self._context = context
        self._limiter = limiter
        self._record = record
        self._pods: list[Pod] = []  # The pods that pull, as of this version of the cache.
        self._version = -1
        self._unseen_s: dict[str, float] = {}
        self._unlisted_until_s: dict[str, float] = {}
        self._ended: set[str] = set()
        self._told_s: dict[str, float] = {}

    def writes(self, decisions: Decisions) -> Iterator[tuple[str, Callable[[], Awaitable[None]]]]:
        """Yield the deletions and creations that are due, each with a key."""
        context, now_s = self._context, self._context.wall_clock.unix_s()
        name, limit = context.scheduler_name, context.config.pre_pulls_max
        if (cache := context.informers.cache).version != self._version:
            self._version = cache.version
            self._pods = [pod for pod in cache.pods.values() if is_pull_pod(pod, name)]
        pods = self._pods
        nodes = {pod.node_name for pod in pods}
        self._ended &= {pod.uid for pod in pods}
        self._unseen_s = {
            node: at_s
            for node, at_s in self._unseen_s.items()
            if node not in nodes and now_s < at_s + UNSEEN_S_MAX
        }
        # 1. Check the result of each pod, also of those that an earlier process created.
        for pod in pods:
            error = pull_error(pod)
            # A kubelet goes on pulling if the pod is deleted, as it is together with its job.
            wait_s = _UNLISTED_S_MAX if error or pod.is_finished else PULL_S_MAX
            self._unlisted_until_s[pod.node_name] = now_s + wait_s
            if not pod.is_finished and now_s > (unix_s(pod.created) or now_s) + PULL_S_MAX:
                error = error or f"no result after {PULL_S_MAX} s"
            if (error or pod.is_finished or not limit) and not pod.is_terminating:
                if pod.uid not in self._ended and (error or pod.is_finished):
                    self._ended.add(pod.uid)
                    self._report(pod, error, decisions, now_s)
                yield pod.uid, partial(self._delete, pod)
        # 2. A node stays busy until its pod is gone, so no result is overtaken by a new attempt.
        self._unlisted_until_s = {
            node: until_s for node, until_s in self._unlisted_until_s.items() if now_s < until_s
        }
        wanted = (
            item for item in decisions.result.pulls if item.node not in self._unlisted_until_s
        )
        for item in self._limiter.start(wanted, {*nodes, *self._unseen_s}, limit, now_s):
            self._unseen_s[item.node] = now_s
            yield item.node, partial(self._create, decisions.jobs[item.job], item)
        # 3. Tell a job that a disk forbids a pull, but not in every cycle in which it does.
        self._told_s = {
            key: at_s for key, at_s in self._told_s.items() if now_s < at_s + _TELL_AGAIN_S
        }
        for key, message in decisions.result.refused_pulls.items():
            if key not in self._told_s:
                self._told_s[key] = now_s
                self._record(decisions.jobs[key], "PrePullSkipped", message, is_warning=False)

    def _report(self, pod: Pod, error: str, decisions: Decisions, now_s: float) -> None:
        images = pod.preferences.images
        self._limiter.adopt(pod.node_name, images, now_s)
        self._context.metrics.pre_pulls.labels("failed" if error else "pulled").inc()
        for item in decisions.result.pulls if error else ():
            if item.node == pod.node_name and set(item.task.pod.preferences.images) == set(images):
                self._record(decisions.jobs[item.job], "FailedPrePull", f"{item.node}: {error}")
                break

    async def _delete(self, pod: Pod) -> None:
        if self._context.is_leader():
            with suppress(NotFoundError, ConflictError):
                await self._context.cluster.delete(ref_of(pod))

    async def _create(self, job: Job, item: Pull) -> None:
        context, pod = self._context, item.task.pod
        try:
            source = await context.cluster.read(_RAW_POD, pod.name, namespace=pod.namespace)
            if source["metadata"]["uid"] == pod.uid and context.is_leader():
                body = pull_pod(source, item.node, context.scheduler_name)
                await context.cluster.create_pod(pod.namespace, body)
        except ClusterError as error:
            context.metrics.pre_pulls.labels("failed").inc()
            self._record(job, "FailedPrePull", f"{item.node}: {error}")
            raise
