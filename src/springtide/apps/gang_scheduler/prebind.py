"""Gets the volumes and ResourceClaims of a gang's pods ready before any of the pods is bound.

Pods are ready only once the cache shows the results. A planned pod's entry in the ledger ends with
the bind, and a cache that lagged would then offer its volumes and devices again. After a failure,
the job is planned for a minute without the node that failed.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final

import msgspec

from springtide.apps.gang_scheduler.claim_requests import ClaimRequests, Step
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
    """An unbound PersistentVolumeClaim, its pods' nodes, and its volume, or '' to provision one."""

    claim: VolumeClaim
    nodes: list[str]
    volume: str


class _ImplicitClaim(msgspec.Struct, frozen=True):
    """A pod's ResourceClaim for the extended resources that these `classes` supply on its node."""

    assignment: Assignment
    classes: Mapping[str, DeviceClass]


class _WrittenClaim(msgspec.Struct, frozen=True):
    """The devices that a ResourceClaim has been given, and the node of its first pod."""

    allocation: ClaimAllocation
    node: str


class PreBind:
    """Prepares the volumes and devices of pods that start together, as kube-scheduler's PreBind.

    Create it before the cache changes. `is_current` says whether all the pods are still planned.
    """

    def __init__(
        self,
        context: GangContext,
        requests: ClaimRequests,
        assignments: Sequence[Assignment],
        is_current: Callable[[], bool],
    ) -> None:
        self._cache = context.informers.cache
        self._timeout_s = context.config.bind_timeout_s
        self._writer = ClaimWriter(context)
        self._requests = requests
        self._assignments = assignments
        self._is_current = is_current
        self._volumes: dict[str, _PlannedVolume] = {}
        self._devices: list[tuple[Assignment, list[tuple[ResolvedClaim, ClaimAllocation]]]] = []
        self._implicit: list[_ImplicitClaim] = []
        self._created: dict[str, Pod] = {}
        self._reserved: dict[str, list[Assignment]] = defaultdict(list)
        self._written: dict[str, _WrittenClaim] = {}
        self._not_ready: set[str] = set()  # The keys of claims whose binding conditions are open.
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
                await self._requests.run(await self._device_steps())
                # 2. Start all volumes before waiting for any, so that they are made in parallel.
                volumes = self._volumes.values()
                await self._requests.run(partial(self._start_volume, item) for item in volumes)
                await self._wait_for_binding_conditions()
                for key in self._written:
                    await self._wait_for_cached_claim(key)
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
        await self._requests.run(partial(self._announce, item) for item in self._implicit)

    async def roll_back(self) -> None:
        """Undo what can be undone, within a time limit."""
        steps: list[Step] = []
        for key, users in self._reserved.items():
            uids = {item.task.pod.uid for item in users}
            steps.append(partial(self._writer.release_claim, key, uids))
        for pod in self._created.values():
            steps.append(partial(self._writer.delete_implicit_claim, pod))
        for planned in self._volumes.values():
            if planned.volume:
                steps.append(partial(self._writer.release_volume, planned.volume, planned.claim))
            else:
                steps.append(partial(self._writer.select_node, planned.claim, None))
        await self._requests.undo(steps)

    async def _device_steps(self) -> list[Step]:
        """Return a step for each ResourceClaim, once those from templates exist."""
        planned: dict[str, tuple[ResolvedClaim, ClaimAllocation]] = {}
        for item, claims in self._devices:
            keys = await self._claim_keys(item.task.pod, [claim for claim, _ in claims])
            for key, entry in zip(keys, claims, strict=True):
                planned[key] = entry
                if item not in self._reserved[key][-1:]:
                    self._reserved[key].append(item)
        self._awaited = "the pods' claims", ""
        steps: list[Step] = [partial(self._reserve, key, *entry) for key, entry in planned.items()]
        steps += [partial(self._reserve_implicit, implicit) for implicit in self._implicit]
        return steps

    async def _reserve(
        self, key: str, resolved: ResolvedClaim, allocation: ClaimAllocation
    ) -> None:
        claim = self._cache.objects.device_objects.claims.get(key)
        if claim is None:
            raise PreBindError(f"resource claim {key} was deleted")
        users = self._reserved[key]
        pods = [item.task.pod for item in users]
        is_new = resolved.allocation is None
        if not await self._writer.reserve_claim(claim, allocation, pods, may_allocate=is_new):
            self._not_ready.add(key)
        self._written[key] = _WrittenClaim(allocation, users[0].node)

    async def _reserve_implicit(self, implicit: _ImplicitClaim) -> None:
        item, pod = implicit.assignment, implicit.assignment.task.pod
        key, allocation = implicit_claim_key(pod), item.holding.device_claims[-1].allocation
        self._created[key] = pod  # First, because a write that fails may have taken effect.
        requests = extended_requests(pod.spec, implicit.classes)
        if not await self._writer.reserve_implicit_claim(pod, requests, allocation):
            self._not_ready.add(key)
        self._written[key] = _WrittenClaim(allocation, item.node)

    async def _start_volume(self, planned: _PlannedVolume) -> None:
        if planned.volume:
            await self._writer.reserve_volume(planned.volume, planned.claim)
        else:
            await self._writer.select_node(planned.claim, planned.nodes[0])

    async def _announce(self, implicit: _ImplicitClaim) -> None:
        pod = implicit.assignment.task.pod
        await self._writer.announce_implicit_claim(pod, request_uses(pod.spec, implicit.classes))

    async def _claim_keys(self, pod: Pod, planned: Sequence[ResolvedClaim]) -> list[str]:
        """Return the keys of a pod's ResourceClaims once they exist. A cycle plans on templates."""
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

    async def _wait_for_binding_conditions(self) -> None:
        while self._not_ready:
            first = min(self._not_ready)
            self._awaited = f"the devices of resource claim {first}", self._written[first].node
            await self._pause(API_POLL_S)
            keys = sorted(self._not_ready)
            await self._requests.run(partial(self._check_devices, key) for key in keys)

    async def _wait_for_cached_claim(self, key: str) -> None:
        written, waited_s = self._written[key], 0.0
        self._awaited = f"the devices of resource claim {key}", written.node
        planned = [device.device for device in written.allocation.devices]
        while True:
            claim = self._cache.objects.device_objects.claims.get(key)
            cached = claim and claim.allocation
            if cached and [device.device for device in cached.devices] == planned:
                return
            await self._pause()
            waited_s += CACHE_POLL_S
            if waited_s >= API_POLL_S:
                # The cache never shows an allocation that someone has removed at once.
                waited_s = 0.0
                await self._requests.run([partial(self._check_devices, key)])

    async def _check_devices(self, key: str) -> None:
        stored = await self._writer.read(RESOURCE_CLAIMS, key)
        if not stored.get("status", {}).get("allocation"):
            raise PreBindError(f"resource claim {key} was deallocated")
        is_ready, failure = binding_state(stored)
        if failure:
            raise PreBindError(f"resource claim {key} failed: {failure}", self._written[key].node)
        if is_ready:
            self._not_ready.discard(key)

    async def _check_provisioning(self, planned: _PlannedVolume) -> None:
        # A provisioner asks for another node by removing the annotation.
        key = planned.claim.key
        stored = await self._writer.read(VOLUME_CLAIMS, key)
        if selected_node(stored) is None and not stored["spec"].get("volumeName"):
            raise PreBindError(f"provisioning failed for claim {key}", planned.nodes[0])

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
                waited_s = 0.0
                await self._requests.run([partial(self._check_provisioning, planned)])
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
    """Yield each ResourceClaim of a pod with the devices that it has, or that the cycle chose."""
    planned = assignment.holding.device_claims
    shared = {claim.key: claim.allocation for claim in planned if claim.key}
    private = (claim.allocation for claim in planned if not claim.key)
    for claim in resolve_claims(assignment.task.pod, objects).claims:
        yield claim, claim.allocation or (shared[claim.key] if claim.key else next(private))
