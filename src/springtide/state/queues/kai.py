"""Applies the hard limits of KAI Scheduler's queues, as the capacity policy of its v0.17 does."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import product
from math import ceil
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.quantity import NANO, Quantity
from springtide.engine.placement.account import pod_amounts
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.admission import Admission, AdmissionState, QuotaShortfall
from springtide.model.gang import KAI_SCHEDULER
from springtide.model.outlook import Outlook
from springtide.model.overlay import Overlay
from springtide.model.pod import Container, Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.pod_owners import PodOwners, workload_name
from springtide.state.reporting.text import format_devices
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import kai, schema
from springtide.wire.k8s.controllers.missing import desired_state
from springtide.wire.k8s.controllers.table import row_of
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.gang_links import parse_size

_GPU: Final = "nvidia.com/gpu"
_CARD_MEMORY: Final = "nvidia.com/gpu.memory"
_MIG: Final = re.compile(r"nvidia\.com/mig-([0-9]{1,3})g")
# By a queue's name for a resource: the scheduler's name, the queue's unit, and the size of that.
_UNITS: Final = {"gpu": (_GPU, "", 1), "cpu": ("cpu", "m", 1), "memory": ("memory", "M", 10**6)}
_NON_PREEMPTIBLE_PRIORITY: Final = 100
# KAI gives these the PriorityClass `inference` or `build`, and any other kind `train`.
_DEFAULT_PRIORITIES: Final = {"Deployment": 125, "Notebook": 100}
_SPEC: Final = msgspec.json.Decoder(kai.Spec)


class _Group(msgspec.Struct, kw_only=True):
    """The pods of a PodGroup. Its `spec` is a guess if the input `lacks` some kubectl resource."""

    job: str
    spec: kai.Spec
    is_preemptible: bool
    lacks: str
    running: list[Pod] = []
    pending: list[Pod] = []


def kai_admissions(decoded: DecodedInput, pending: Sequence[Pod]) -> list[Admission]:
    """Return the decisions on those of the pending pods that are KAI's."""
    pods = [pod for pod in pending if pod.spec.scheduler_name == KAI_SCHEDULER]
    try:
        return list(_KaiQueues(decoded, pods).admit_all())
    except MalformedObjectError as error:
        reason = f"waits for KAI, whose decision is not known: {str(error).rstrip('.')}"
        return [_decision("", pods, AdmissionState.UNKNOWN, reason=reason)]


def with_whole_gpus[T: ClusterState](decoded: DecodedInput, state: T, released: Sequence[Pod]) -> T:
    """Place each share that finds whole free GPUs. Whether others fit on shared ones stays open."""
    if not any(map(kai.share_of, released)):
        return state
    cards = [node.labels.get(_CARD_MEMORY, "") for node in decoded.nodes]
    largest, trial = max(cards, key=_card_mib, default=""), []
    for pod in released:
        share, spec = kai.share_of(pod), pod.spec
        if share is None or share.memory_mib > _card_mib(largest):
            trial.append(pod)
            continue
        gpus = ((_GPU, Quantity(nano=share.devices * NANO)),)
        holder = Container(name="gpu-reservation", requests=gpus, limits=gpus)
        spec = replace(spec, containers=(*spec.containers, holder))
        # Its queue has paid for that memory as a part of the largest card.
        if share.memory_mib:
            spec = replace(spec, node_selector=(*spec.node_selector, (_CARD_MEMORY, largest)))
        annotations = {**pod.annotations, kai.WHOLE_GPUS_MARK: ""}
        trial.append(replace(pod, spec=spec, annotations=annotations))
    overlay = Overlay(state.snapshot.ledger)
    with overlay.trial():
        filled = fill_nodes(trial, state.tables, overlay, state.classifier)
    placed = {pod.uid: pod for pod, _ in filled.placed}
    pending = tuple(placed.get(pod.uid, pod) for pod in state.snapshot.pending)
    notes = (
        *state.notes,
        "KAI's GPU sharing is assumed to be on; see global.gpuSharing in its chart.",
    )
    return replace(state, snapshot=replace(state.snapshot, pending=pending), notes=notes)


class _KaiQueues:
    """Lets the pending pods draw on their queues in turn. Raises MalformedObjectError."""

    def __init__(self, decoded: DecodedInput, pending: Sequence[Pod]) -> None:
        self._decoded = decoded
        self._owners = PodOwners(decoded)
        self._cards_mib = {n.name: _card_mib(n.labels.get(_CARD_MEMORY, "")) for n in decoded.nodes}
        self._largest_mib = max(self._cards_mib.values(), default=1)
        self._has_shards = any("kai.scheduler/node-pool" in node.labels for node in decoded.nodes)
        self._has_all_queues = decoded.is_live and "Queue" not in decoded.forbidden_kinds
        self._specs: dict[str, kai.Spec] = {}
        # A manifest replaces the stored object.
        objects = (item for item in decoded.custom_objects if item.group == kai.GROUP)
        for item in sorted(objects, key=lambda item: item.is_manifest):
            raw = bytes(item.resource.spec) or b"{}"
            self._specs[item.name] = decode_typed(raw, _SPEC, path=f"{item.name}: spec")
            self._has_all_queues |= item.resource.kind == "Queue" and not item.is_manifest
        self._parents = {
            name.removeprefix("Queue/"): spec.parent_queue
            for name, spec in self._specs.items()
            if name.startswith("Queue/")
        }
        self._groups: dict[tuple[str, str], _Group] = {}
        for pod in pending:
            self._group_of(pod).pending.append(pod)
        for pod in (*decoded.pods, *decoded.manifests):
            is_active = pod.node_name and not (pod.is_finished or pod.is_terminating)
            if is_active and pod.spec.scheduler_name == KAI_SCHEDULER:
                self._group_of(pod).running.append(pod)
        # By `limit` or `quota`, queue and resource: what each job uses of it.
        self._used: dict[tuple[str, ...], dict[str, float]] = defaultdict(
            lambda: defaultdict(float)
        )

    def admit_all(self) -> Iterator[Admission]:
        groups = self._groups.values()
        for group in groups:
            self._charge(group, group.running)
        # Running pods whose queue is not known may use any.
        lacking = {group.lacks for group in groups if group.running}
        for group in (group for group in groups if group.pending):
            queue = group.spec.queue
            decide = partial(_decision, queue, group.pending)
            _, missing = self._path(queue)
            kinds = {*lacking, group.lacks}
            if missing and not self._has_all_queues:
                kinds.add(f"queues.{kai.GROUP}")
            if names := tuple(sorted(kinds - {""})):
                reason = f"may be held back by KAI's queue {queue}, which is not evaluated"
                yield decide(AdmissionState.UNKNOWN, reason=reason, missing_kinds=names)
            elif missing or not queue or queue in self._parents.values():
                cause = f"queue {missing} does not exist" if missing else "it has child queues"
                remedy = "Set the label kai.scheduler/queue to an existing queue without children."
                outlook = Outlook.BLOCKED if missing else Outlook.NEVER
                yield decide(AdmissionState.NEVER, cause=cause, remedy=remedy, outlook=outlook)
            else:
                yield from self._admit(group)

    def _admit(self, group: _Group) -> Iterator[Admission]:
        """KAI starts a group's minimum at once, and then one pod after another."""
        spec, pending = group.spec, group.pending
        start, end = 0, max(spec.min_member - len(group.running), 1)
        hold = None
        while start < len(pending) and not (hold := self._hold(group, start, end)):
            self._charge(group, pending[start:end])
            start, end = end, end + 1
        caveat = ""
        if any(g.topology_constraint.required_topology_level for g in (spec, *spec.sub_groups)):
            caveat = "KAI's topology constraint is not evaluated, so the pods may not all fit."
        elif spec.min_member > len(pending) + len(group.running):
            caveat = f"KAI starts it only once its PodGroup has {spec.min_member} pods."
        elif self._has_shards:
            caveat = "KAI's node pools (the label kai.scheduler/node-pool) are not evaluated."
        if start:
            yield _decision(spec.queue, pending[:start], AdmissionState.ADMITTED, caveat=caveat)
        if hold:
            yield hold

    def _hold(self, group: _Group, start: int, end: int) -> Admission | None:
        """Return what keeps the pending pods from `start` to `end` from starting together."""
        decide = partial(_decision, group.spec.queue, group.pending[start:])
        needed, hold = self._requests(group.pending[start:end]), None
        for field, queue, name in self._accounts(group):
            size = getattr(self._specs[f"Queue/{queue}"].resources.get(name, kai.Limits()), field)
            used = self._used[field, queue, name]
            if (
                size == -1
                or not needed[name]
                or round(sum(used.values()) + needed[name], 6) <= size
            ):
                continue
            resource, unit, scale = _UNITS[name]
            scope = " for pods that are not preemptible" if field == "quota" else ""
            limit = f"the {name} {field} of queue {queue}{scope}"
            wanted = self._requests(group.pending[start:])[name]
            remedy = f"raise spec.resources.{name}.{field} of queue {queue} to"
            if round(needed[name], 6) > size:
                most, least = format_devices(size) + unit, format_devices(needed[name]) + unit
                cause = f"{limit} is {most}, and it needs {least} at once"
                remedy = f"Request less, or {remedy} {format_devices(wanted)}."
                return decide(AdmissionState.NEVER, cause=cause, remedy=remedy)
            total = sum(used.values()) + wanted
            holders = sorted(used.items(), key=lambda item: -item[1])
            shortfall = QuotaShortfall(
                resource=resource,
                requested=ceil(wanted * scale),
                missing=ceil((total - size) * scale),
                holders=tuple((job, ceil(amount * scale)) for job, amount in holders),
            )
            hold = hold or decide(
                AdmissionState.WAITING,
                shortfalls=(shortfall,),
                limit=limit,
                remedy=f"To start it now, {remedy} {format_devices(total)}.",
            )
        return hold

    def _group_of(self, pod: Pod) -> _Group:
        name, entry = pod.annotations.get("pod-group-name", ""), self._owners.workload(pod)
        rule = row_of(entry.key).gang if entry else None
        replica = pod.labels.get(rule.replica_label, "") if rule else ""
        key = (pod.namespace, name) if name else (workload_name(pod), replica)
        if key not in self._groups:
            self._groups[key] = self._new_group(pod, name)
        return self._groups[key]

    def _new_group(self, pod: Pod, name: str) -> _Group:
        """Without its PodGroup, derive one as KAI's pod-grouper does: the top owner's labels win."""
        kind, _, job = workload_name(pod).partition("/")
        entry = self._owners.workload(pod)
        top = self._owners.outermost(entry).workload.metadata if entry else schema.Metadata()
        labels, annotations = {**pod.labels, **top.labels}, {**pod.annotations, **top.annotations}
        queue = labels.get("kai.scheduler/queue") or labels.get("project")
        minimum = parse_size(annotations.get("kai.scheduler/batch-min-member", ""))
        if entry and row_of(entry.key).gang and not minimum:
            with suppress(MalformedObjectError):
                minimum = desired_state(entry, (), KAI_SCHEDULER).gang_minimum
        levels = (key for key in annotations if key.endswith("topology-required-placement"))
        stated = self._specs.get(f"PodGroup/{pod.namespace}/{name}")
        spec = stated or kai.Spec(
            queue=queue or "default-queue",
            min_member=minimum,
            priority_class_name=labels.get("priorityClassName") or pod.priority_class,
            preemptibility=labels.get("kai.scheduler/preemptibility", ""),
            topology_constraint=kai.Topology(next(levels, "")),
        )
        priorities = dict(self._decoded.priority_classes)
        if pod.created and pod.priority_class:
            priorities.setdefault(pod.priority_class, pod.spec.priority)
        priority = priorities.get(spec.priority_class_name, _DEFAULT_PRIORITIES.get(kind, 0))
        is_preemptible, lacks = priority < _NON_PREEMPTIBLE_PRIORITY, ""
        if spec.preemptibility in {"preemptible", "non-preemptible"}:
            is_preemptible = spec.preemptibility == "preemptible"
        elif spec.priority_class_name and not priorities:
            lacks = "priorityclasses"
        if name and not stated and not (queue and pod.created):
            lacks = f"podgroups.{kai.GROUP}"
        return _Group(job=job, spec=spec, is_preemptible=is_preemptible, lacks=lacks)

    def _path(self, name: str) -> tuple[list[str], str]:
        """Return a queue with its ancestors, and the one that is missing, or ''."""
        path: list[str] = []
        while name in self._parents and name not in path:
            path.append(name)
            name = self._parents[name]
        if name in path:
            raise MalformedObjectError(f"Queue/{name}: spec.parentQueue", "it forms a cycle.")
        return path, name

    def _accounts(self, group: _Group) -> Iterator[tuple[str, str, str]]:
        fields = ("limit",) if group.is_preemptible else ("limit", "quota")
        return product(fields, self._path(group.spec.queue)[0], _UNITS)

    def _charge(self, group: _Group, pods: Sequence[Pod]) -> None:
        requests = self._requests(pods)
        for field, queue, name in self._accounts(group):
            if requests[name]:
                self._used[field, queue, name][group.job] += requests[name]

    def _requests(self, pods: Sequence[Pod]) -> dict[str, float]:
        """Return what the pods cost in a queue's units. Each slice of a MIG instance is one GPU."""
        total: dict[str, float] = defaultdict(float)
        for pod in pods:
            if share := kai.share_of(pod):
                card_mib = self._cards_mib.get(pod.node_name, self._largest_mib)
                part = share.fraction or ceil(100 * share.memory_mib / card_mib) / 100
                total["gpu"] += share.devices * part
            for name, amount in pod_amounts(pod, self._decoded.device_objects).items():
                if mig := _MIG.match(name):
                    total["gpu"] += int(mig[1]) * amount
                elif name in {_GPU, "amd.com/gpu"}:
                    total["gpu"] += amount
                elif name in _UNITS:
                    total[name] += amount / _UNITS[name][2]
        return total


def _card_mib(label: str) -> int:
    """KAI rounds a card's memory down to hundreds, and takes 100 MiB if a node states none."""
    return max(parse_size(label) // 100, 1) * 100


def _decision(queue: str, pods: Sequence[Pod], state: AdmissionState, **fields: Any) -> Admission:
    uids = tuple(pod.uid for pod in pods)
    return Admission(state=state, system="KAI", queue=queue, pods=uids, **fields)
