"""Frees the ResourceClaims and PersistentVolumeClaims of pods whose bind failed or was abandoned.

If a gang no longer fits, its devices are freed at once, and its selected nodes after
`bind-timeout`. An implicit ResourceClaim is always deleted, as by kube-scheduler: its requests
depend on the node.
"""

from collections.abc import Container, Iterable, Iterator
from math import inf
from typing import Final

from springtide.apps.gang_scheduler.claim_writer import (
    ClaimWriter,
    PreBindError,
    implicit_claim_key,
)
from springtide.apps.gang_scheduler.context import GangContext
from springtide.base.selectors import any_term_matches
from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.engine.scheduler.framework.volume_claims import held_claims
from springtide.model.gang_job import Job
from springtide.model.pod import Pod
from springtide.model.storage import VolumeClaim

DELETION_S_MAX: Final = 5.0
"""The longest that cycles wait for the deletion of an implicit ResourceClaim."""


class AbandonedClaims:
    """Frees what failed binds left, except for pods that are in `binding` or `writing`, by uid."""

    def __init__(self, context: GangContext, binding: Container[str], writing: set[str]) -> None:
        self._writing = writing
        self._context = context
        self._binding = binding
        self._writer = ClaimWriter(context)
        self._selected_s: dict[str, float] = {}
        self._found_s: dict[str, float] = {}

    @property
    def delays_cycle(self) -> bool:
        """Return whether a deletion is under way. A pod would evict for its own ResourceClaim."""
        now_s = self._context.clock.monotonic_s()
        return any(now_s < found_s + DELETION_S_MAX for found_s in self._found_s.values())

    @property
    def overdue_s(self) -> float:
        """Return when the provisioning of a waiting pod's volume first outlasts `bind-timeout`."""
        return min(self._selected_s.values(), default=inf) + (
            self._context.config.bind_timeout_s or inf
        )

    def find_implicit(self) -> list[Pod]:
        """Return the pending pods that have an implicit ResourceClaim, but are not being bound."""
        cache, now_s = self._context.informers.cache, self._context.clock.monotonic_s()
        claims, before, self._found_s = cache.objects.device_objects.claims, self._found_s, {}
        if not claims:
            return []
        pods = []
        for pod in cache.unbound.values():
            is_ours = pod.spec.scheduler_name == self._context.scheduler_name
            claim = claims.get(implicit_claim_key(pod))
            if is_ours and claim and pod.uid not in self._binding:
                self._found_s[claim.uid] = before.get(claim.uid, now_s)
                pods.append(pod)
        return pods

    def find(self, waiting: Iterable[Pod]) -> list[Pod]:
        """Return the waiting pods that hold devices, or whose volume outlasts `bind-timeout`."""
        objects, now_s = self._context.informers.cache.objects, self._context.clock.monotonic_s()
        before, self._selected_s = self._selected_s, {}
        pods = []
        for pod in waiting:
            if not (pod.spec.volumes or pod.spec.device_claims) or pod.uid in self._binding:
                continue
            for claim in self._provisioning(pod):
                self._selected_s[claim.uid] = before.get(claim.uid, now_s)
            claims = filter(None, map(objects.device_objects.claims.get, claim_keys(pod)))
            if self._overdue(pod) or any(pod.uid in claim.reserved_for for claim in claims):
                pods.append(pod)
        return pods

    def find_unreserved(self, job: Job) -> Iterator[str]:
        """Yield a waiting job's allocated ResourceClaims that no pod uses, but that limit nodes.

        kube-scheduler deallocates them in its PostFilter, so that a lost node blocks no pod.
        """
        cache = self._context.informers.cache
        for task in job.pending:
            for key in claim_keys(task.pod):
                claim = cache.objects.device_objects.claims.get(key)
                if claim is None or claim.reserved_for or claim.has_other_consumers:
                    continue
                if claim.allocation is None or claim.allocation.terms is None:
                    continue
                terms, nodes = claim.allocation.terms, cache.nodes.values()
                if not all(any_term_matches(terms, node.labels, name=node.name) for node in nodes):
                    yield key

    async def deallocate(self, key: str) -> None:
        """Free the devices of a ResourceClaim, unless a pod has reserved it since."""
        try:
            await self._writer.deallocate_claim(key)
        except PreBindError as error:
            self._context.report_error("release", error)

    async def release(self, pod: Pod) -> None:
        """Free a pod's devices and overdue volumes, unless the pod was planned or bound since."""
        if pod.uid in self._binding or pod.uid in self._writing:
            return
        self._writing.add(pod.uid)
        try:
            if await self._writer.is_unbound(pod):
                for key in claim_keys(pod):
                    await self._writer.release_claim(key, {pod.uid})
                if (
                    implicit_claim_key(pod)
                    in self._context.informers.cache.objects.device_objects.claims
                ):
                    await self._writer.delete_implicit_claim(pod)
                for claim in self._overdue(pod):
                    await self._writer.select_node(claim, None)
        except PreBindError as error:
            self._context.report_error("release", error)
        finally:
            self._writing.remove(pod.uid)

    def _provisioning(self, pod: Pod) -> list[VolumeClaim]:
        stored = self._context.informers.cache.objects.storage.claims
        claims = filter(None, map(stored.get, held_claims(pod)))
        return [claim for claim in claims if claim.selected_node and not claim.volume]

    def _overdue(self, pod: Pod) -> list[VolumeClaim]:
        now_s = self._context.clock.monotonic_s()
        timeout_s = self._context.config.bind_timeout_s
        return [
            claim
            for claim in self._provisioning(pod)
            if 0 < timeout_s <= now_s - self._selected_s.get(claim.uid, now_s)
        ]
