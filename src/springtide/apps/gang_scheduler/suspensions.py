"""Suspends a RayJob or a Kubeflow job for as long as its evicted pods take to end.

Their operators have no finalizer to remove, but count no pod of a suspended job. The job is resumed
as soon as its pods are gone, and its new pods then wait like those of any other victim.
"""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.owners import read_owner
from springtide.base.annotations import MARK_VERSION, SUSPENDED_LABEL
from springtide.base.timestamps import parse_timestamp
from springtide.edge.cluster import ConflictError, NotFoundError, ObjectRef
from springtide.model.gang_job import Job
from springtide.model.pod import Owner, Pod
from springtide.state.gang_policies.fatal_evictions import VictimOwners, role_ending
from springtide.wire.k8s.controllers.fields import nest
from springtide.wire.k8s.controllers.gangs import decode_workload
from springtide.wire.k8s.controllers.table import row_of
from springtide.wire.k8s.eviction_terms import (
    FIELD_MANAGER,
    SUSPENDED_RESOURCES,
    EvictionTerms,
    eviction_terms,
)
from springtide.wire.k8s.workloads import WorkloadKey

SUSPENSION_S_MAX: Final = 600
"""How long after its pods' grace period a job waits for an operator or a kubelet that is down."""
_TRIES_MAX: Final = 5


def owner_to_suspend(
    job: Job, victims: Sequence[Pod], owners: VictimOwners
) -> EvictionTerms | None:
    """Return the owner to suspend, unless it can go on without these pods."""
    is_whole = {task.pod.uid for task in job.running} <= {pod.uid for pod in victims}
    for pod in victims:
        terms = owners.of(pod)
        if terms and terms.can_suspend and (is_whole or role_ending(terms, pod)):
            return terms
    return None


async def suspend(context: GangContext, terms: EvictionTerms) -> bool:
    """Suspend a job. Return False if it is gone, no longer allows that, or is suspended already."""
    key = terms.key
    for _ in range(_TRIES_MAX):
        obj = await read_owner(context, key.namespace, _owner(terms))
        if obj is None:
            return False
        data = msgspec.Raw(msgspec.json.encode(obj))
        current = eviction_terms(decode_workload(data, key.group, key.kind))
        if current.is_suspended or not current.can_suspend or current.cluster != terms.cluster:
            return False
        # One write sets both, so that a job with the label is always ours to resume.
        fields = nest(row_of(key).suspend, value=True)
        fields["metadata"] = {"labels": {SUSPENDED_LABEL: MARK_VERSION}}
        with suppress(ConflictError):
            await context.cluster.apply(_ref(key, obj), fields, manager=FIELD_MANAGER)
            context.log("suspended", job=key.label)
            return True
    raise ConflictError(f"{key.label} keeps changing. It is suspended later.")


class Resumptions:
    """Finds the jobs that this or an earlier leader has suspended, and that may run again."""

    def __init__(self, context: GangContext) -> None:
        self._context = context
        self._since_s: dict[str, float] = {}

    def writes(self) -> Iterator[tuple[str, Callable[[], Awaitable[None]]]]:
        """Yield the uid of each job that is due, with its write. Not to be called during a cycle."""
        informers, now_s = self._context.informers, self._context.wall_clock.unix_s()
        marked = [terms for terms in informers.eviction_terms.values() if terms.is_marked]
        self._since_s = {terms.uid: self._since_s.get(terms.uid, now_s) for terms in marked}
        if not marked:
            return
        owners, with_pods = VictimOwners({terms.key: terms for terms in marked}.get), set()
        for pod in informers.cache.pods.values():
            if pod.node_name and (owner := owners.of(pod)):
                with_pods.add(owner.uid)
                self._since_s[owner.uid] = max(
                    self._since_s[owner.uid], parse_timestamp(pod.deleted)
                )
        for terms in marked:
            is_ready = terms.has_stopped and terms.uid not in with_pods
            is_overdue = now_s >= self._since_s[terms.uid] + SUSPENSION_S_MAX
            if is_ready or is_overdue or not terms.is_suspended:
                yield terms.uid, partial(self._resume, terms)

    async def _resume(self, terms: EvictionTerms) -> None:
        """Resume a job by giving up the field `suspend`, so that a user's own value stays."""
        context = self._context
        # A user may remove the label at any moment, to keep the job suspended. The write then
        # conflicts, as after any other change, and that change starts the next cycle.
        with suppress(ConflictError, NotFoundError):
            if target := await self._read_marked(terms):
                await context.cluster.apply(target, {}, manager=FIELD_MANAGER)
                context.log("resumed", job=terms.key.label)
            # A user who copies the manifest of a suspended job owns its label, and its `suspend`.
            if target := await self._read_marked(terms):
                unlabel = {"metadata": {"labels": {SUSPENDED_LABEL: None}}}
                await context.cluster.patch_object(target, unlabel)

    async def _read_marked(self, terms: EvictionTerms) -> ObjectRef | None:
        obj = await read_owner(self._context, terms.key.namespace, _owner(terms))
        if obj is None or SUSPENDED_LABEL not in obj["metadata"].get("labels", {}):
            return None
        return _ref(terms.key, obj)


def _owner(terms: EvictionTerms) -> Owner:
    return Owner(kind=terms.key.kind, name=terms.key.name, uid=terms.uid)


def _ref(key: WorkloadKey, obj: dict[str, Any]) -> ObjectRef:
    """Return a reference to a stored object, with its uid and version as preconditions."""
    resource = next(api for api in SUSPENDED_RESOURCES if (api.group, api.kind) == key[:2])
    resource = replace(resource, versions=(obj["apiVersion"].rpartition("/")[2],))
    uid, version = obj["metadata"]["uid"], obj["metadata"]["resourceVersion"]
    return ObjectRef(
        resource=resource, namespace=key.namespace, name=key.name, uid=uid, version=version
    )
