"""Keeps the virtual pods of CapacityBuffers in the cache, and writes the status of our own.

Beside another autoscaler, a buffer is ours only if that one has left its status alone.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import partial
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.buffer_planner import BufferRoom, OpenBuffer
from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents, stored_input
from springtide.apps.autoscaler.metrics import set_all
from springtide.base.errors import SpringtideError
from springtide.base.formatting import pluralize
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import (
    ClusterError,
    ConflictError,
    NotFoundError,
    ObjectRef,
    TypedResource,
)
from springtide.edge.providers.port import classify
from springtide.engine.profiles.node_status import unix_s
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.model.capacity_request import (
    ACTIVE_CAPACITY,
    POD_TEMPLATE,
    READY_FOR_PROVISIONING,
    CapacityBuffer,
    Condition,
    FieldError,
    PodTemplate,
    TemplateRef,
    is_spare,
)
from springtide.model.pod import Pod
from springtide.model.provider import ErrorClass
from springtide.state.capacity.virtual_pods import PodProjector, VirtualPods, within_quotas
from springtide.wire.autoscaler_status import Problem, RequestStatus, Scope
from springtide.wire.k8s.api_resources import CAPACITY_BUFFERS, ApiResource
from springtide.wire.k8s.capacity_requests import (
    SCALABLE_GROUPS,
    SCALABLE_VERSIONS,
    workload_template,
)

PODS_TOTAL_MAX: Final = 50_000
"""The youngest buffers get no room while all of them have more pods than this."""
CLAIM_S: Final = 30.0
"""Another autoscaler has this long to answer a new buffer."""
WORKLOAD_AGE_S_MAX: Final = 30.0
"""The workload of a `scalableRef` is read again after this long."""
RENEW_S: Final = 300.0
"""The pods are admitted again after this long, since the cluster changes."""
REQUESTS_PER_LOOP_MAX: Final = 32

_RESOLVED: Final = "ResolvedBySpringtide"
_REJECTED: Final = "RejectedBySpringtide"
_NOT_READ: Final = ErrorClass.UNAVAILABLE, "its workload has not been read yet."
_TemplateKey = tuple[str, TemplateRef]


class BufferState(StrEnum):
    """The values are the reasons of the condition Provisioning, and metric labels."""

    FULL = "FitsExistingCapacity"
    FILLING = "RequiresNewCapacity"
    SHORT = "CapacityIsNotFound"
    EMPTY = "BufferEmpty"
    INVALID = "NotReadyForProvisioning"


class _Entry(msgspec.Struct, kw_only=True):
    """A buffer with the pods that were made from `source`, of which quotas admit `pods`."""

    buffer: CapacityBuffer
    source: tuple[CapacityBuffer, PodTemplate | None]
    virtual: VirtualPods
    made_s: float
    has_devices: bool
    pods: tuple[Pod, ...] = ()
    quota: str = ""
    room: BufferRoom = BufferRoom()
    written_over: str | None = None
    reported: BufferState | None = None

    @property
    def problem(self) -> str:
        gap = self.room.gap and f"A pod of its template cannot be evaluated: {self.room.gap}"
        return str(self.virtual.error or gap)

    def describe(self) -> tuple[BufferState, str]:
        ready, pods = self.room.ready, pluralize(len(self.pods), "pod")
        if self.problem:
            return BufferState.INVALID, self.problem
        if not self.pods:
            return BufferState.EMPTY, "It has no pods."
        if ready >= len(self.pods):
            return BufferState.FULL, f"There is room for {pods}."
        text = f"There is room for {ready} of {pods}"
        if obstacle := self.room.obstacle:
            return BufferState.SHORT, f"{text}; {obstacle}"
        return BufferState.FILLING, f"{text}; the others wait for new nodes."


class CapacityBuffers:
    """After `sync`, `open` has the buffers to plan with."""

    def __init__(
        self, context: AutoscalerContext, events: AutoscalerEvents, *, is_companion: bool
    ) -> None:
        self.open: tuple[OpenBuffer, ...] = ()
        self._context = context
        self._cache = context.informers.cache
        self._events = events
        self._is_companion = is_companion
        self._is_alone = True
        self._entries: dict[str, _Entry] = {}
        self._workloads: dict[_TemplateKey, tuple[PodTemplate | None, float]] = {}
        self._read_errors: dict[_TemplateKey, tuple[ErrorClass, str]] = {}
        self._rejections: dict[_TemplateKey, FieldError] = {}
        self._unread: dict[str, tuple[ErrorClass, str]] = {}
        self._quota_version = -1

    @property
    def unknown(self) -> Problem | None:
        """Return why no node may be removed: a buffer may need it, but has no pods."""
        causes = dict(self._unread)
        for label, entry in self._entries.items():
            buffer = entry.buffer
            if entry.problem and self._is_reported(buffer) and buffer.status_replicas:
                causes[label] = ErrorClass.INVALID, entry.problem
        if not causes:
            return None
        label, (kind, cause) = min(causes.items())
        message = f"No node is removed while {label} cannot be evaluated: {cause}"
        return Problem(scope=Scope.SCALE_DOWN, error_class=kind, message=message)

    def problems(self) -> Iterator[Problem]:
        """Yield the buffers that are rejected."""
        for entry in self._entries.values():
            if message := entry.problem:
                name, kind = entry.buffer.key, ErrorClass.INVALID
                yield Problem(scope=Scope.BUFFER, name=name, error_class=kind, message=message)

    async def sync(self, groups: Sequence[SizedGroup], *, is_alone: bool) -> None:
        """Keep the pods of exactly the buffers that exist in the cache."""
        if not self._context.settings.injects_buffers:
            return
        now_s = self._now_s()
        self._is_alone = is_alone and not self._is_companion
        buffers = sorted(
            (item for item in self._cache.objects.capacity_buffers if not item.is_terminating),
            key=lambda item: (item.created, item.key),
        )
        await self._read_workloads(buffers, now_s)
        buffers = [item for item in buffers if item.label not in self._unread]
        workloads = [template for template, _ in self._workloads.values() if template]
        finder = PodProjector(self._cache.objects, workloads)
        sources = {item.label: self._source(item, finder) for item in buffers}
        previous = self._entries
        self._entries = {
            label: entry
            for label, source in sources.items()
            if (entry := previous.get(label)) and entry.source == source
            if now_s < entry.made_s + RENEW_S
        }
        if due := [item for item in buffers if item.label not in self._entries]:
            made = await self._context.offload(
                partial(self._project, due, sources, workloads, groups)
            )
            self._entries |= {entry.buffer.label: entry for entry in made}
        self._entries = {item.label: self._entries[item.label] for item in buffers}
        for buffer in buffers:
            entry, earlier = self._entries[buffer.label], previous.get(buffer.label)
            entry.buffer, entry.reported = buffer, earlier.reported if earlier else None
        has_quotas = bool(self._cache.objects.quotas) and self._quota_version != self._cache.version
        if due or has_quotas or len(previous) != len(buffers) or self._is_limited:
            self._update_cache()
        self.open = tuple(
            OpenBuffer(label=label, pods=entry.pods, adds_nodes=self._adds_nodes(entry))
            for label, entry in self._entries.items()
            if entry.pods
        )

    async def answer(self, rooms: Mapping[str, BufferRoom]) -> None:
        """Take the outcome of a simulation, and write what the cluster does not show yet."""
        if not self._context.settings.injects_buffers:
            return
        metrics, writes, states = self._context.metrics, [], Counter[str]()
        for label, entry in self._entries.items():
            entry.room = rooms.get(label, BufferRoom())
            state, message = entry.describe()
            states[state.value] += 1
            if not self._is_ours(entry):
                continue
            if state is not entry.reported:
                entry.reported = state
                is_warning = state in {BufferState.SHORT, BufferState.INVALID}
                self._events.record_object(
                    entry.buffer, state.value, message, is_warning=is_warning
                )
            if status := self._status(entry):
                writes.append((entry, status))
        set_all(metrics.buffers, {state.value: states[state.value] for state in BufferState})
        ready = sum(entry.room.ready for entry in self._entries.values())
        total = sum(len(entry.pods) for entry in self._entries.values())
        set_all(metrics.buffer_pods, {"Ready": ready, "Waiting": total - ready})
        if self._context.may_write:
            await asyncio.gather(*(self._write(*item) for item in writes[:REQUESTS_PER_LOOP_MAX]))

    def statuses(self) -> list[RequestStatus]:
        """Return the buffers, those that are not full first."""
        rows = []
        for entry in self._entries.values():
            state, message = entry.describe()
            message += "" if self._adds_nodes(entry) else " Another autoscaler adds its nodes."
            name, pods = entry.buffer.key, len(entry.pods)
            rows.append(RequestStatus(name=name, state=state.value, pods=pods, message=message))
        return sorted(rows, key=lambda row: row.state == BufferState.FULL)

    def _is_ours(self, entry: _Entry) -> bool:
        """Return whether we write a buffer's status."""
        if self._is_alone or not self._context.settings.controls_buffers:
            return self._context.settings.controls_buffers
        buffer = entry.buffer
        # As with real pods, a companion leaves those without devices to the other autoscaler.
        if self._is_companion and entry.virtual.pods and not entry.has_devices:
            return False
        if buffer.condition(READY_FOR_PROVISIONING):
            return not self._is_reported(buffer)
        return self._now_s() >= (unix_s(buffer.created) or 0.0) + CLAIM_S

    def _adds_nodes(self, entry: _Entry) -> bool:
        return self._is_alone or self._is_ours(entry)

    def _is_reported(self, buffer: CapacityBuffer) -> bool:
        """Return whether another controller has written the status, and still is in charge of it."""
        ready = buffer.condition(READY_FOR_PROVISIONING)
        takes_over = self._is_alone and self._context.settings.controls_buffers
        return ready is not None and ready.reason not in {_RESOLVED, _REJECTED} and not takes_over

    @property
    def _is_limited(self) -> bool:
        """Return whether a quota that has since been deleted still limits a buffer."""
        return not self._cache.objects.quotas and any(e.quota for e in self._entries.values())

    def _source(
        self, buffer: CapacityBuffer, finder: PodProjector
    ) -> tuple[CapacityBuffer, PodTemplate | None]:
        """Return all that the pods of a buffer are made from."""
        if self._is_reported(buffer):
            is_ready = buffer.has_condition(READY_FOR_PROVISIONING)
            buffer = (
                finder.as_reported(buffer)
                if is_ready
                else replace(buffer, replicas=0, percentage=None)
            )
        if rejection := self._rejections.get((buffer.namespace, buffer.template)):
            buffer = replace(buffer, error=rejection)
        spec = replace(
            buffer, conditions=(), resource_version="", status_replicas=None, status_template=""
        )
        return spec, finder.template(buffer.namespace, buffer.template)

    async def _read_workloads(self, buffers: Sequence[CapacityBuffer], now_s: float) -> None:
        """Read what `scalableRef`s name. One that cannot be read stays as it was last seen."""
        keys = {
            item.label: (item.namespace, item.template)
            for item in buffers
            if item.template.kind in SCALABLE_GROUPS
        }
        known = {key: self._workloads[key] for key in keys.values() if key in self._workloads}
        self._workloads, self._read_errors = known, {}
        self._rejections = {key: error for key, error in self._rejections.items() if key in known}
        ages = {key: now_s - known[key][1] if key in known else now_s for key in keys.values()}
        due = [key for key in ages if ages[key] >= WORKLOAD_AGE_S_MAX]
        due.sort(key=ages.__getitem__, reverse=True)
        await asyncio.gather(*map(self._read_workload, due[:REQUESTS_PER_LOOP_MAX]))
        self._unread = {
            label: self._read_errors.get(key, _NOT_READ)
            for label, key in keys.items()
            if key not in known
        }

    async def _read_workload(self, key: _TemplateKey) -> None:
        namespace, ref = key
        plural, group = f"{ref.kind.lower()}s", SCALABLE_GROUPS[ref.kind]
        version = SCALABLE_VERSIONS.get(ref.kind, "v1")
        resource = ApiResource(kind=ref.kind, plural=plural, group=group, versions=(version,))
        kind, template = TypedResource(resource, partial(workload_template, ref.kind)), None
        try:
            template = await self._context.cluster.read(kind, ref.name, namespace=namespace)
        except NotFoundError:
            pass
        except SpringtideError as error:
            self._report(error)
            last_seen, _ = self._workloads.get(key, (None, 0.0))
            if last_seen or classify(error).is_transient:
                self._read_errors[key] = classify(error), str(error)
            else:
                # Waiting does not help, and would let one tenant keep every node.
                self._rejections[key] = FieldError("spec.scalableRef", str(error))
                self._workloads[key] = None, self._now_s()
            return
        self._rejections.pop(key, None)
        self._workloads[key] = template, self._now_s()

    def _project(
        self,
        buffers: Iterable[CapacityBuffer],
        sources: Mapping[str, tuple[CapacityBuffer, PodTemplate | None]],
        workloads: Sequence[PodTemplate],
        groups: Sequence[SizedGroup],
    ) -> list[_Entry]:
        cache, entries = self._cache, []
        room = PODS_TOTAL_MAX - sum(len(entry.virtual.pods) for entry in self._entries.values())
        projector = PodProjector(stored_input(cache, groups), workloads)
        with cache.open(clock=self._context.clock, groups=groups) as state:
            for buffer in buffers:
                source, selector = sources[buffer.label], state.device_models
                virtual = projector.project(source[0], selector, pods_max=room)
                room -= len(virtual.pods)
                entries.append(
                    _Entry(
                        buffer=buffer,
                        source=source,
                        virtual=virtual,
                        made_s=self._now_s(),
                        has_devices=any(
                            selector.device_resources(p.spec) for p in virtual.pods[:1]
                        ),
                    )
                )
        return entries

    def _update_cache(self) -> None:
        """The cache indexes the labels that the pods' constraints read, and shows them to extenders."""
        cache = self._cache
        wanted = [pod for entry in self._entries.values() for pod in entry.virtual.pods]
        pods, quotas = within_quotas(stored_input(cache), wanted)
        by_key = {pod.key: pod for pod in pods}
        for key in [
            key for key, pod in cache.unbound.items() if is_spare(pod) and pod != by_key.get(key)
        ]:
            cache.set_pod(key, None)
            cache.raws.pop(f"Pod/{key}", None)
        for label, entry in self._entries.items():
            entry.pods = tuple(pod for pod in entry.virtual.pods if pod.key in by_key)
            entry.quota, template = quotas.get(label, ""), entry.source[1]
            for pod in entry.pods:
                cache.set_pod(pod.key, pod)
                if storage := entry.virtual.storage.get(pod.key):
                    cache.new_storage[pod.key] = storage
                if template and self._context.informers.keeps_raws:
                    cache.raws[f"Pod/{pod.key}"] = msgspec.Raw(template.data)
        self._quota_version = cache.version

    def _status(self, entry: _Entry) -> dict[str, Any] | None:
        """Return the status to write, unless the buffer has it or the cache lacks our last write."""
        buffer, template = entry.buffer, entry.source[1]
        if entry.written_over == buffer.resource_version:
            return None
        conditions = {item.type: item for item in (*buffer.conditions, *self._conditions(entry))}
        replicas = None if entry.problem else len(entry.pods)
        stored = template if template and template.ref.kind == POD_TEMPLATE else None
        name = stored.ref.name if stored else ""
        current = buffer.conditions, buffer.status_replicas, buffer.status_template
        if (tuple(conditions.values()), replicas, name) == current:
            return None
        return {
            "conditions": msgspec.to_builtins(list(conditions.values())),
            "replicas": replicas,
            "podTemplateRef": {"name": name} if stored else None,
            # Cluster Autoscaler would add nodes too for a buffer whose status has a strategy.
            "provisioningStrategy": ACTIVE_CAPACITY
            if self._is_alone and replicas is not None
            else None,
        }

    def _conditions(self, entry: _Entry) -> Iterator[Condition]:
        state, message = entry.describe()
        problem = entry.problem
        quota = entry.quota and f"{entry.quota[0].upper()}{entry.quota[1:]}"
        for name, is_true, reason, text in (
            (READY_FOR_PROVISIONING, not problem, _REJECTED if problem else _RESOLVED, problem),
            ("Provisioning", state is BufferState.FULL, state.value, message),
            ("LimitedByQuotas", bool(quota), "ResourceQuotasAllocated", quota),
        ):
            status, old = str(is_true), entry.buffer.condition(name)
            since = old.last_transition_time if old and old.status == status else ""
            yield Condition(
                type=name,
                status=status,
                reason=reason,
                message=text,
                last_transition_time=since or format_timestamp(self._now_s()),
                observed_generation=entry.buffer.generation,
            )

    async def _write(self, entry: _Entry, status: Mapping[str, Any]) -> None:
        buffer = entry.buffer
        target = ObjectRef(
            resource=CAPACITY_BUFFERS,
            namespace=buffer.namespace,
            name=buffer.name,
            uid=buffer.uid,
            version=buffer.resource_version,
        )
        try:
            await self._context.cluster.patch_status(target, status)
        except ConflictError, NotFoundError:
            pass  # The watch is about to show what has happened.
        except ClusterError as error:
            self._report(error)
            return
        entry.written_over = buffer.resource_version

    def _report(self, error: SpringtideError) -> None:
        self._context.metrics.errors.labels("apiCallError").inc()
        self._context.log("buffer_error", is_fault=True, message=str(error))

    def _now_s(self) -> float:
        return self._context.wall_clock.unix_s()
