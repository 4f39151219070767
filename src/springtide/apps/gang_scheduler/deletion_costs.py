"""Writes the deletion costs that a cycle chose, and removes them when they no longer apply."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Container, Iterator, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.planner import Decisions
from springtide.edge.cluster import (
    PODS,
    ClusterError,
    ConflictError,
    ForbiddenError,
    InvalidObjectError,
    MetadataPatch,
    NotFoundError,
    TypedResource,
    UnauthorizedError,
)
from springtide.model.deletion_costs import COST_ANNOTATION, MANAGED_COST_ANNOTATION, cost_patch
from springtide.model.pod import Pod

INTERVAL_S: Final = 10.0
PATCHES_MAX: Final = 100
"""On average, at most so many pods are patched in each interval."""
DENIAL_S: Final = 300.0
"""The time until a denied request is tried again."""
_NO_PERMISSION: Final = re.compile(r"cannot (get|patch) resource")
"""The API server's words for any authorizer's denial. Admission can answer with 403 as well."""
_FORBIDDEN: Final = (
    "steer-scale-in is off where the scheduler lacks get and patch on pods. Grant both to its "
    'ServiceAccount, or set steer-scale-in: "false".'
)
_REFUSED: Final = (
    "steer-scale-in skips the pods whose change is refused. Let admission webhooks and policies "
    f"accept the annotations {COST_ANNOTATION} and {MANAGED_COST_ANNOTATION}, "
    'or set steer-scale-in: "false".'
)


class _Metadata(msgspec.Struct, rename="camel"):
    resource_version: str
    annotations: dict[str, str] = {}


class _StoredPod(msgspec.Struct):
    metadata: _Metadata


_STORED_POD: Final = TypedResource(PODS, msgspec.json.Decoder(_StoredPod).decode)


def outdated_costs(decisions: Decisions) -> list[tuple[Pod, int | None]]:
    """Return the pods whose cost is not the desired one, with that cost."""
    costs = decisions.result.deletion_costs
    # A move sets the cost of one of its two pods, which must last until the ReplicaSet has read it.
    moving = {
        pod.uid for move in decisions.result.moves for pod in (move.replica, move.successor) if pod
    }
    return [
        (pod, costs.get(pod.uid))
        for job in decisions.jobs.values()
        for task in job.running
        if ((pod := task.pod).uid in costs or MANAGED_COST_ANNOTATION in pod.annotations)
        and cost_patch(pod.annotations, costs.get(pod.uid))
        and pod.uid not in moving
    ]


class CostWriter:
    """Patches pod deletion costs, and skips namespaces and pods for which that is denied.

    Each of the two denials keeps its first message while it lasts, so that it is logged only once.
    """

    def __init__(self, context: GangContext, wake_at: Callable[[float], None]) -> None:
        self._context = context
        self._wake_at = wake_at
        self._forbidden: dict[str, Pod] = {}  # One pod to probe in each namespace.
        self._forbidden_message = ""
        self._probe_s = 0.0
        self._refused_until_s: dict[str, float] = {}
        self._refused_message = ""

    @property
    def problems(self) -> list[str]:
        problems = []
        if self._forbidden:
            problems.append(self._forbidden_message)
        if self._refused_until_s:
            problems.append(self._refused_message)
        return problems

    def writes(self, decisions: Decisions) -> Iterator[tuple[str, Callable[[], Awaitable[None]]]]:
        """Yield the requests that a cycle calls for, each with a name."""
        costs, now_s = outdated_costs(decisions), self._context.clock.monotonic_s()
        for uid in self._refused_until_s.keys() - {pod.uid for pod, _ in costs}:
            del self._refused_until_s[uid]
        if self._forbidden and now_s >= self._probe_s:
            self._probe_s = now_s + DENIAL_S
            namespaces = {key.partition("/")[0] for key in decisions.jobs}
            yield "probe", partial(self._probe, namespaces)
        if self._forbidden:
            self._wake_at(self._probe_s)
        self._wake_at(min((s for s in self._refused_until_s.values() if s > now_s), default=inf))
        if allowed := [(pod, cost) for pod, cost in costs if not self._is_denied(pod)]:
            yield "write", partial(self._write, allowed)

    def _is_denied(self, pod: Pod) -> bool:
        until_s = self._refused_until_s.get(pod.uid, -inf)
        return pod.namespace in self._forbidden or self._context.clock.monotonic_s() < until_s

    async def _write(self, costs: Sequence[tuple[Pod, int | None]]) -> None:
        for pod, cost in costs[:PATCHES_MAX]:
            if not self._context.is_leader():
                return
            if self._is_denied(pod):
                continue
            try:
                await self._patch(pod, cost)
            except UnauthorizedError:
                raise
            except (ForbiddenError, InvalidObjectError) as error:
                self._note_denial(pod, error)
        # A new replica is the last to go until it has its cost, so a few patches must not delay that.
        await asyncio.sleep(INTERVAL_S * min(len(costs) / PATCHES_MAX, 1))
        # The next cycle writes the remaining costs.
        self._wake_at(-inf)

    async def _patch(self, pod: Pod, cost: int | None) -> None:
        """Set a pod's deletion cost. Read the pod first, so that a user's new cost survives."""
        cluster = self._context.cluster
        with suppress(NotFoundError, ConflictError):  # A later cycle sees what has changed.
            stored = await cluster.read(_STORED_POD, pod.name, namespace=pod.namespace)
            if patch := cost_patch(stored.metadata.annotations, cost):
                target = replace(ref_of(pod), version=stored.metadata.resource_version)
                await cluster.patch(target, MetadataPatch(patch))

    def _note_denial(self, pod: Pod, error: ClusterError) -> None:
        retry_s = self._context.clock.monotonic_s() + DENIAL_S
        if _NO_PERMISSION.search(str(error)):
            if not self._forbidden:
                self._forbidden_message = f"{_FORBIDDEN} {error}"
                self._probe_s = retry_s
            self._forbidden[pod.namespace] = pod
        else:
            if not self._refused_until_s:
                self._refused_message = f"{_REFUSED} {error}"
            self._refused_until_s[pod.uid] = retry_s

    async def _probe(self, used_namespaces: Container[str]) -> None:
        for namespace, pod in list(self._forbidden.items()):
            if namespace not in used_namespaces or await self._has_permission(pod):
                del self._forbidden[namespace]
                self._wake_at(-inf)

    async def _has_permission(self, pod: Pod) -> bool:
        """Return whether get and patch are allowed, by a request that changes nothing."""
        # The pod may be gone, because authorization comes first.
        cluster = self._context.cluster
        try:
            with suppress(NotFoundError):
                await cluster.read(_STORED_POD, pod.name, namespace=pod.namespace)
            with suppress(NotFoundError, ConflictError, InvalidObjectError):
                await cluster.patch(ref_of(pod), MetadataPatch())
        except UnauthorizedError:
            raise
        except ForbiddenError as error:
            return not _NO_PERMISSION.search(str(error))
        return True
