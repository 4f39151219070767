"""Device plugins for kwok nodes: they register a profile's devices and complete allocations."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from itertools import product
from typing import Final, Never

import msgspec
from msgspec.structs import replace

from springtide.base.annotations import BIND_PHASE, NODE_LOCK
from springtide.edge.cluster import (
    NODES,
    PODS,
    Added,
    Cluster,
    ClusterError,
    ConflictError,
    Deleted,
    InformerEvent,
    MetadataPatch,
    NotFoundError,
    TypedResource,
    Updated,
    WatchScope,
    node_ref,
    pod_ref,
)
from springtide.edge.json_log import Log
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.templates.device_profiles import profile_inventory
from springtide.model.device import Inventory
from springtide.model.device_profile import DeviceProfile
from springtide.model.node import Node
from springtide.state.inputs import InvalidInputError
from springtide.vendors.nvidia.codec import PAIR_SCORES
from springtide.wire.hami import colon, register
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.metadata import LiveMetadata, LiveObject

_POLL_S: Final = 0.05
_RETRY_S: Final = 1.0


class _PodSpec(Schema, frozen=True):
    node_name: str = ""


class _Pod(LiveObject, frozen=True):
    spec: _PodSpec = _PodSpec()


_NODE: Final = TypedResource(NODES, msgspec.json.Decoder(LiveObject).decode)
_POD: Final = TypedResource(PODS, msgspec.json.Decoder(_Pod).decode)


class SimulatedDevices(msgspec.Struct, frozen=True):
    """The devices that a node registers, `delay_s` after it is first seen."""

    profile: DeviceProfile
    delay_s: float = 0.0


def encode_registration(
    node: str, profile: DeviceProfile, families: Mapping[str, DeviceFamily]
) -> tuple[dict[str, str], dict[str, str]]:
    """Return the annotations and the capacity of a node with these devices."""
    annotations: dict[str, str] = {}
    capacity = {}
    for name, _ in profile.devices:
        family, inventory = families[name], profile_inventory(name, profile)
        expected = inventory.devices if isinstance(inventory, Inventory) else ()
        devices = [replace(device, id=f"{node}-{device.id}") for device in expected]
        annotated = [kind for kind in family.registrations() if not kind.capacity]
        for kind, encode in product(annotated, (register.encode, colon.encode)):
            encoded = {kind.annotations[0]: encode(devices)}
            decoded = family.inventory(Node(name=node, annotations=encoded))
            ids = (
                {device.id for device in decoded.devices}
                if isinstance(decoded, Inventory)
                else set()
            )
            if all(device.id in ids and kind.common_word in device.type for device in devices):
                annotations |= encoded
                capacity[kind.count] = str(sum(device.slots for device in devices))
                break
        else:
            raise InvalidInputError(
                f"DeviceProfile/{profile.name}: kwok cannot simulate its {name} devices. "
                "Put a real node's annotations and capacity in the group's template instead."
            )
        if scores := [
            {"uuid": device.id, "score": {f"{node}-{peer}": score for peer, score in device.links}}
            for device in devices
            if device.links
        ]:
            annotations[PAIR_SCORES] = msgspec.json.encode(scores).decode()
    return annotations, capacity


class SimulatedPlugins:
    """Serves the nodes that have `label`. Its value selects one of `devices`."""

    def __init__(
        self,
        cluster: Cluster,
        label: str,
        devices: Mapping[str, SimulatedDevices],
        *,
        families: Mapping[str, DeviceFamily],
        log: Log,
    ) -> None:
        self._cluster = cluster
        self._label = label
        self._devices = devices
        self._families = families
        self._log = log
        self._unregistered: dict[str, tuple[float, DeviceProfile]] = {}
        self._locked: dict[str, LiveMetadata] = {}

    async def run(self) -> Never:
        """Run until cancelled."""
        async with asyncio.TaskGroup() as group:
            scope = WatchScope(labels=self._label)
            group.create_task(self._cluster.follow(_NODE, self._on_node, scope=scope))
            while True:
                await asyncio.sleep(_POLL_S)
                try:
                    await self._reconcile()
                except ClusterError as error:
                    self._log("simulated_plugin_error", is_fault=True, message=str(error))
                    await asyncio.sleep(_RETRY_S)

    async def _on_node(self, event: InformerEvent[LiveObject]) -> None:
        if isinstance(event, Deleted | Updated):
            self._locked.pop(event.uid, None)
        if not isinstance(event, Added | Updated):
            return
        node = event.record.metadata
        if NODE_LOCK in node.annotations:
            self._locked[node.uid] = node
        if isinstance(event, Added) and (devices := self._devices.get(node.labels[self._label])):
            due_s = asyncio.get_running_loop().time() + devices.delay_s
            self._unregistered[node.name] = due_s, devices.profile

    async def _reconcile(self) -> None:
        now_s = asyncio.get_running_loop().time()
        for name, (due_s, profile) in list(self._unregistered.items()):
            if due_s <= now_s:
                with suppress(NotFoundError):
                    await self._register(name, profile)
                del self._unregistered[name]
        for node in list(self._locked.values()):
            with suppress(ConflictError, NotFoundError):
                await self._allocate(node)

    async def _register(self, name: str, profile: DeviceProfile) -> None:
        annotations, capacity = encode_registration(name, profile, self._families)
        await self._cluster.patch(node_ref(name), MetadataPatch(annotations=annotations))
        status = {"capacity": capacity, "allocatable": capacity}
        await self._cluster.patch_status(node_ref(name), status)

    async def _allocate(self, node: LiveMetadata) -> None:
        """Release the node's lock once the pod that holds it is bound or gone."""
        namespace, _, name = node.annotations[NODE_LOCK].partition(",")[2].partition(",")
        if name:
            with suppress(NotFoundError):
                if not (await self._cluster.read(_POD, name, namespace=namespace)).spec.node_name:
                    return
                done = MetadataPatch(annotations={BIND_PHASE: "success"})
                await self._cluster.patch(pod_ref(namespace, name), done)
        target = node_ref(node.name, version=node.resource_version)
        await self._cluster.patch(target, MetadataPatch(annotations={NODE_LOCK: None}))
