"""Gets the volumes and resource claims of a gang's pods ready before any of them is bound.

Pods are ready only once the cache shows the results. Their hold on the ledger ends with the bind, and
a cache that lagged would then offer their volumes and devices again.

After a failure, the job is planned for a minute without the node that failed.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.gang_scheduler.claim_writer import (
    ClaimWriter,
    PreBindError,
    implicit_claim_key,
)
from springtide.apps.gang_scheduler.context import GangContext
from springtide.base.selectors import any_term_matches
from springtide.edge.cluster.kinds import RESOURCE_CLAIMS, VOLUME_CLAIMS
from springtide.engine.scheduler.dra.extended_resources import (
    backed_classes,
    classes_by_resource,
    extended_requests,
    request_uses,
)
from springtide.engine.scheduler.dra.pod_claims import ResolvedClaim, claim_keys, resolve_claims
from springtide.model.gang_job import Assignment
from springtide.model.pod import Pod
from springtide.model.resource_claims import ClaimAllocation, DraObjects
from springtide.model.resource_slices import DeviceClass
from springtide.model.storage import VolumeClaim
from springtide.wire.k8s.claim_patches import binding_state, selected_node

CACHE_POLL_S: Final = 0.1
API_POLL_S: Final = 2.0


class _PlannedVolume(msgspec.Struct, frozen=True):
    """An unbound claim, the nodes of its pods, and its volume unless one is to be provisioned."""

    claim: VolumeClaim
    nodes: list[str]
    volume: str


class _ImplicitClaim(msgspec.Struct, frozen=True):
    """The claim that a pod needs for the extended resources that these `classes` supply on its node."""

    assignment: Assignment
    classes: Mapping[str, DeviceClass]


class PreBind:
    """The claims of pods that start together. Create it while the cache is as the cycle saw it.

    `is_current` says whether all the pods are still to be bound to their planned nodes.
    """

    def __init__(
        self,
        context: GangContext,
        assignments: Sequence[Assignment],
        is_current: Callable[[], bool],
    ) -> None:
        self._cache = context.informers.cache
        self._timeout_s = context.settings.config.bind_timeout_s
        self._writer = ClaimWriter(context)
        self._assignments = assignments
        self._is_current = is_current
        self._volumes: dict[str, _PlannedVolume] = {}
        self._devices: list[tuple[Assignment, list[tuple[ResolvedClaim, ClaimAllocation]]]] = []
        self._implicit: list[_ImplicitClaim] = []
        self._created: list[Pod] = []
        self._reserved: dict[str, list[Assignment]] = defaultdict(list)
        self._awaited = ("the pods' claims", "")
        self._cordoned = {a.node for a in assignments if self._cache.nodes[a.node].is_unschedulable}
        objects = self._cache.objects
        backing = classes_by_resource(objects.device_objects.classes.values())
        for item in assignments:
            if classes := backed_classes(item.task.pod.spec, self._cache.nodes[item.node], backing):
                self._implicit.append(_ImplicitClaim(item, classes))
            for key in item.holding.claims:
                if not (claim := objects.storage.claims[key]).is_bound:
                    planned = _PlannedVolume(claim, [], dict(item.holding.volumes).get(key, ""))
                    self._volumes.setdefault(key, planned).nodes.append(item.node)
            if item.task.pod.spec.device_claims:
                self._devices.append((item, list(_allocations(item, objects.device_objects))))

    @property
    def is_needed(self) -> bool:
        """Return whether the pods need more than a Binding."""
        return bool(self._volumes or self._devices or self._implicit)

    async def run(self) -> None:
        """Return once the pods can be bound, or raise `PreBindError` or `ClusterError`."""
        try:
            async with asyncio.timeout(self._timeout_s or None):
                # 1. Devices come first, because they can be given back and a bound volume cannot.
                allocations = await self._reserve_devices()
                allocations |= await self._create_implicit_claims()
                # 2. Start all volumes before waiting for any, so that they are made in parallel.
                for planned in self._volumes.values():
                    if planned.volume:
                        await self._writer.reserve_volume(planned.volume, planned.claim)
                    else:
                        await self._writer.select_node(planned.claim, planned.nodes[0])
                for key, allocation in allocations.items():
                    await self._wait_for_devices(key, allocation)
                for planned in self._volumes.values():
                    await self._wait_for_volume(planned)
        except TimeoutError:
            subject, node = self._awaited
            message = f"timed out after {self._timeout_s:g}s (bind-timeout) waiting for {subject}"
            raise PreBindError(message, node) from None
        # 3. The wait may have been long.
        self._check_pods()
        for item in self._assignments:
            now = self._cache.nodes[item.node]
            if not now.is_ready or (now.is_unschedulable and item.node not in self._cordoned):
                raise PreBindError(f"node {item.node} was cordoned or is not ready")
        # 4. The pods' status comes last, because it cannot be undone.
        for implicit in self._implicit:
            pod = implicit.assignment.task.pod
            await self._writer.announce_implicit_claim(
                pod, request_uses(pod.spec, implicit.classes)
            )

    async def roll_back(self) -> None:
        """Undo what can be undone. Raises as `run` does, and can be repeated."""
        for key, users in self._reserved.items():
            await self._writer.release_claim(key, {item.task.pod.uid for item in users})
        for pod in self._created:
            await self._writer.delete_implicit_claim(pod)
        for planned in self._volumes.values():
            if planned.volume:
                await self._writer.release_volume(planned.volume, planned.claim)
            else:
                await self._writer.select_node(planned.claim, None)

    async def _reserve_devices(self) -> dict[str, ClaimAllocation]:
        planned: dict[str, tuple[ResolvedClaim, ClaimAllocation]] = {}
        for item, claims in self._devices:
            keys = await self._claim_keys(item.task.pod, [claim for claim, _ in claims])
            for key, entry in zip(keys, claims, strict=True):
                planned[key] = entry
                if item not in self._reserved[key][-1:]:
                    self._reserved[key].append(item)
        for key, (resolved, allocation) in planned.items():
            if (claim := self._cache.objects.device_objects.claims.get(key)) is None:
                raise PreBindError(f"resource claim {key} was deleted")
            pods = [item.task.pod for item in self._reserved[key]]
            is_new = resolved.allocation is None
            await self._writer.reserve_claim(claim, allocation, pods, may_allocate=is_new)
        return {key: allocation for key, (_, allocation) in planned.items()}

    async def _create_implicit_claims(self) -> dict[str, ClaimAllocation]:
        allocations = {}
        for implicit in self._implicit:
            item, pod = implicit.assignment, implicit.assignment.task.pod
            self._created.append(pod)  # First, because a write that fails may have taken effect.
            requests = extended_requests(pod.spec, implicit.classes)
            claim = await self._writer.create_implicit_claim(pod, requests)
            allocations[claim.key] = item.holding.device_claims[-1].allocation
            self._reserved[claim.key].append(item)
            await self._writer.reserve_claim(
                claim, allocations[claim.key], [pod], may_allocate=True
            )
        return allocations

    async def _claim_keys(self, pod: Pod, planned: Sequence[ResolvedClaim]) -> list[str]:
        """Wait until a pod's claims exist: a cycle plans with templates in their place."""
        self._awaited = f"the resource claims of pod {pod.name} to be created", ""
        while True:
            pod = self._cache.pods.get(pod.key, pod)
            resolved = resolve_claims(pod, self._cache.objects.device_objects)
            keys = [key for key in claim_keys(pod) if key != implicit_claim_key(pod)]
            if not resolved.error and len(keys) == len(resolved.claims):
                break
            await self._pause()
        if [claim.content for claim in resolved.claims] != [claim.content for claim in planned]:
            raise PreBindError(f"the resource claims of pod {pod.name} differ from their templates")
        return keys

    async def _wait_for_devices(self, key: str, allocation: ClaimAllocation) -> None:
        node = self._reserved[key][0].node
        self._awaited = f"the devices of resource claim {key}", node
        while True:
            is_ready, failure = binding_state(await self._writer.read(RESOURCE_CLAIMS, key))
            if failure:
                raise PreBindError(f"resource claim {key} failed: {failure}", node)
            if is_ready:
                break
            await self._pause(API_POLL_S)
        planned = [device.device for device in allocation.devices]
        while True:
            claim = self._cache.objects.device_objects.claims.get(key)
            cached = claim and claim.allocation
            if cached and [device.device for device in cached.devices] == planned:
                return
            await self._pause()

    async def _wait_for_volume(self, planned: _PlannedVolume) -> None:
        key, waited_s = planned.claim.key, 0.0
        self._awaited = f"the volume of claim {key}", planned.nodes[0]
        while True:
            storage = self._cache.objects.storage
            claim = storage.claims.get(key)
            if claim is None or claim.uid != planned.claim.uid or claim.is_terminating:
                raise PreBindError(f"claim {key} was deleted")
            if claim.is_bound and (volume := storage.volumes.get(claim.volume)) and volume.claim:
                break
            await self._pause()
            waited_s += CACHE_POLL_S
            if not planned.volume and waited_s >= API_POLL_S:
                # A provisioner asks for another node by removing the annotation.
                waited_s, stored = 0.0, await self._writer.read(VOLUME_CLAIMS, key)
                if selected_node(stored) is None and not stored["spec"].get("volumeName"):
                    raise PreBindError(f"provisioning failed for claim {key}", planned.nodes[0])
        self._check_pods()
        for node in planned.nodes if volume.node_terms is not None else ():
            if not any_term_matches(
                volume.node_terms or (), self._cache.nodes[node].labels, name=""
            ):
                raise PreBindError(f"node {node} cannot reach volume {volume.name} of claim {key}")

    async def _pause(self, duration_s: float = CACHE_POLL_S) -> None:
        self._check_pods()
        await asyncio.sleep(duration_s)

    def _check_pods(self) -> None:
        if not self._is_current() or any(
            a.node not in self._cache.nodes for a in self._assignments
        ):
            raise PreBindError("a pod or its node is gone")


def _allocations(
    assignment: Assignment, objects: DraObjects
) -> Iterator[tuple[ResolvedClaim, ClaimAllocation]]:
    """Yield each claim of a pod with the devices that it has, or that the cycle chose."""
    held = assignment.holding.device_claims
    shared = {claim.key: claim.allocation for claim in held if claim.key}
    private = (claim.allocation for claim in held if not claim.key)
    for claim in resolve_claims(assignment.task.pod, objects).claims:
        yield claim, claim.allocation or (shared[claim.key] if claim.key else next(private))
