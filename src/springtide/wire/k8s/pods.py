"""Converts Pod objects to model pods.

A stored pod is converted as is. A manifest, which has no UID or status, gets admission defaults.
"""

import re
from contextlib import suppress
from functools import partial
from operator import attrgetter
from sys import intern
from typing import Final

from msgspec import DecodeError, Raw, json
from msgspec.structs import replace

from springtide.base.records import fields_except
from springtide.model.own_pods import is_own
from springtide.model.pod import (
    EXTENDED_CLAIM,
    Container,
    ContainerExit,
    ContainerResize,
    ContainerStatus,
    Pod,
    PodReport,
    PodResize,
    PodSpec,
    StatusReason,
)
from springtide.model.resources import Resources
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.pod_facts import operator_facts, with_exclusive_units
from springtide.wire.k8s.decode_cache import DecodeCache, fragment_key, is_present
from springtide.wire.k8s.gang_links import gang_links
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE, to_owner
from springtide.wire.k8s.pod_affinity import merge_label_keys
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.preferences import to_preferences
from springtide.wire.k8s.rendezvous import peers_min
from springtide.wire.k8s.schema.pods import Probe
from springtide.wire.k8s.visible_devices import has_visible_devices

RESIZE_PENDING: Final = "PodResizePending"
INFEASIBLE: Final = "Infeasible"

SCHEDULED: Final = "PodScheduled"
READY: Final = "Ready"
DISRUPTED: Final = "DisruptionTarget"
PREEMPTED: Final = "PreemptionByScheduler"

_IS_PRIVILEGED: Final = re.compile(rb'"privileged"\s*:\s*true')
_STATUS_KEY: Final = attrgetter(
    *fields_except(
        schema.ContainerStatus, "state", "last_state", "restart_count", "started", "ready"
    )
)
_NO_STATUS: Final = schema.PodStatus()
_NO_CONDITION: Final = schema.Condition()


def is_manifest(pod: schema.Pod) -> bool:
    """Return whether no API server has stored this pod."""
    return not pod.metadata.uid and (pod.status is None or pod.status == _NO_STATUS)


def to_pod(pod: schema.Pod, cache: DecodeCache, *, is_manifest: bool = False) -> Pod:
    """Convert a Pod, or raise MalformedObjectError."""
    metadata, status = pod.metadata, pod.status or _NO_STATUS
    if not metadata.name:
        raise MalformedObjectError("metadata.name", "the pod has no name; set one.")
    namespace = intern(metadata.namespace or DEFAULT_NAMESPACE)
    spec = to_spec(pod.spec, cache, is_manifest=is_manifest)
    if is_manifest:
        spec = merge_label_keys(spec, metadata.labels)
    if spec.neighbours.anti_affinity:
        spec = with_exclusive_units(spec)
    if is_own(metadata.labels):
        spec = replace(spec, is_own=True)
    scheduled, readiness = _read_conditions(status.conditions)
    unscheduled = scheduled if scheduled.status == "False" else _NO_CONDITION
    ready = intern(readiness.status)
    owner = to_owner(metadata)
    has_claims = status.resource_claim_statuses or status.extended_resource_claim_status
    init_statuses, deleted = status.init_container_statuses, metadata.deletion_timestamp or ""
    return Pod(
        namespace=namespace,
        name=metadata.name,
        uid=metadata.uid or f"{namespace}/{metadata.name}",
        spec=spec,
        labels=metadata.labels,
        annotations=metadata.annotations,
        owner=owner,
        node_name=pod.spec.node_name,
        nominated_node=status.nominated_node_name,
        phase=intern(status.phase or "Pending"),
        created=metadata.creation_timestamp or "",
        started=status.start_time or "",
        scheduled_reason=unscheduled.reason,
        scheduled_message=unscheduled.message,
        scheduled_since=unscheduled.last_transition_time or "",
        bound=(scheduled.last_transition_time or "") if scheduled.status == "True" else "",
        ready=ready,
        ready_since=readiness.last_transition_time or "",
        status_reason=None if ready == "True" else _status_reason(status),
        privileged=_privileged(pod.spec) if status.phase == "Failed" else (),
        container_statuses=_container_statuses(pod.spec, status, is_ready=ready == "True"),
        reports=() if pod.spec.node_name else _other_reports(status.conditions),
        is_terminating=deleted != "",
        is_preempted=_is_preempted(status.conditions) if deleted else False,
        is_init_done=_is_init_done(init_statuses) if init_statuses else False,
        resize=to_resize(status, spec, cache),
        made_claims=_made_claims(status) if has_claims else (),
        priority_class=pod.spec.priority_class_name,
        has_deadline=pod.spec.active_deadline_seconds is not None,
        deleted=deleted,
        grace_s=pod.spec.termination_grace_period_seconds,
        local_volumes=_local_volumes(pod.spec.volumes),
        has_visible_devices=has_visible_devices(pod.spec.containers + pod.spec.init_containers),
        gang_links=gang_links(metadata, pod.spec, owner),
        operator_facts=operator_facts(metadata, owner),
        peers_min=None if pod.spec.node_name else peers_min(pod.spec.containers),
        preferences=to_preferences(
            pod.spec, cache, labels=metadata.labels if is_manifest else None
        ),
    )


def _made_claims(status: schema.PodStatus) -> tuple[tuple[str, str], ...]:
    made = [(item.name, item.resource_claim_name or "") for item in status.resource_claim_statuses]
    if extended := status.extended_resource_claim_status:
        made.append((EXTENDED_CLAIM, extended.resource_claim_name))
    return tuple(made)


def _privileged(spec: schema.PodSpec) -> tuple[str, ...]:
    names = []
    for container in spec.init_containers + spec.containers:
        context = container.security_context
        if context and _IS_PRIVILEGED.search(context):
            names.append(container.name)
    return tuple(names)


def _local_volumes(volumes: tuple[schema.Volume, ...]) -> tuple[str, ...]:
    names: tuple[str, ...] = ()
    for volume in volumes:
        if volume.host_path is not None or (
            volume.empty_dir and volume.empty_dir.medium != "Memory"
        ):
            names += (volume.name,)
    return names


def _read_conditions(
    conditions: tuple[schema.Condition, ...],
) -> tuple[schema.Condition, schema.Condition]:
    """Return the conditions PodScheduled and Ready."""
    scheduled = ready = _NO_CONDITION
    for condition in conditions:
        if condition.type == READY:
            ready = condition
        elif condition.type == SCHEDULED:
            scheduled = condition
    return scheduled, ready


def _other_reports(conditions: tuple[schema.Condition, ...]) -> tuple[PodReport, ...]:
    return tuple(
        PodReport(reason=item.reason, message=item.message, since=item.last_transition_time or "")
        for item in conditions
        if item.status == "False" and item.message and item.type not in {SCHEDULED, READY}
    )


def _status_reason(status: schema.PodStatus) -> StatusReason | None:
    if status.reason:
        return StatusReason(reason=status.reason, message=status.message)
    # Init containers come first: until they finish, the others only report PodInitializing.
    for item in status.init_container_statuses + status.container_statuses:
        if (waiting := item.state.waiting) is not None and waiting.reason:
            return StatusReason(reason=waiting.reason, message=waiting.message, container=item.name)
    return None


def _container_statuses(
    spec: schema.PodSpec, status: schema.PodStatus, *, is_ready: bool
) -> tuple[ContainerStatus, ...]:
    if is_ready:
        # Nearly all pods of a cluster end here.
        for item in status.container_statuses:
            if item.restart_count:
                break
        else:
            return ()
    return (
        *(_container_status(spec, item, is_init=True) for item in status.init_container_statuses),
        *(_container_status(spec, item, is_init=False) for item in status.container_statuses),
    )


def _container_status(
    spec: schema.PodSpec, item: schema.ContainerStatus, *, is_init: bool
) -> ContainerStatus:
    state, last_exit = item.state, None
    if ended := state.terminated or (item.last_state and item.last_state.terminated):
        last_exit = ContainerExit(
            code=ended.exit_code,
            reason=ended.reason or "",
            message=ended.message or "",
            started=ended.started_at or "",
            finished=ended.finished_at or "",
        )
    is_starting_up = state.running is not None and item.started is False
    return ContainerStatus(
        name=item.name,
        is_init=is_init,
        waiting=state.waiting.reason if state.waiting else None,
        is_running=state.running is not None,
        started=(state.running.started_at or "") if state.running else "",
        last_exit=last_exit,
        restarts=item.restart_count or 0,
        is_ready=item.ready,
        is_starting_up=is_starting_up,
        startup_s=_startup_s(spec, item.name) if is_starting_up else 0,
    )


def _startup_s(spec: schema.PodSpec, name: str) -> int:
    for container in spec.containers + spec.init_containers:
        if container.name == name:
            # The time only adds to an answer, so a probe that is absent or malformed is no error.
            with suppress(DecodeError):
                probe = json.decode(container.startup_probe, type=Probe)
                return probe.initial_delay_seconds + probe.period_seconds * probe.failure_threshold
    return 0


def _is_preempted(conditions: tuple[schema.Condition, ...]) -> bool:
    return any(
        (entry.type, entry.status, entry.reason) == (DISRUPTED, "True", PREEMPTED)
        for entry in conditions
    )


def _is_init_done(statuses: tuple[schema.ContainerStatus, ...]) -> bool:
    return all(
        status.state.terminated is not None and status.state.terminated.exit_code == 0
        for status in statuses
    )


def to_resize(status: schema.PodStatus, spec: PodSpec, cache: DecodeCache) -> PodResize | None:
    """Return the in-place resize status (KEP-1287, KEP-5419).

    Returns None in the usual case: the reported resources equal the spec and no resize is
    infeasible.
    """
    is_infeasible = _is_infeasible(status.conditions)
    statuses = status.container_statuses + status.init_container_statuses
    if not (is_infeasible or _reports_resources(status, statuses)):
        return None
    reported = fragment_key(
        ([*map(_STATUS_KEY, statuses)], status.allocated_resources, status.resources)
    )
    key = spec, reported, is_infeasible
    return cache.resize(key, partial(_resize, status, spec, cache, is_infeasible=is_infeasible))


def _reports_resources(
    status: schema.PodStatus, statuses: tuple[schema.ContainerStatus, ...]
) -> bool:
    for entry in statuses:
        if entry.resources or entry.allocated_resources:
            return True
    return bool(status.resources or status.allocated_resources)


def _resize(
    status: schema.PodStatus, spec: PodSpec, cache: DecodeCache, *, is_infeasible: bool
) -> PodResize | None:
    reports = _reports(status.container_statuses, cache, "status.containerStatuses")
    reports += _reports(status.init_container_statuses, cache, "status.initContainerStatuses")
    allocated = _allocated(status.allocated_resources, cache, "status.allocatedResources")
    actuated, _ = cache.requirements(status.resources, "status.resources")
    is_unreported = allocated is None and actuated is None and not is_infeasible
    if is_unreported and all(_matches_spec(report, spec) for report in reports):
        return None
    return PodResize(
        containers=tuple(reports),
        allocated=allocated,
        actuated=actuated,
        is_infeasible=is_infeasible,
    )


def _allocated(raw: Raw, cache: DecodeCache, path: str) -> Resources | None:
    return cache.quantities(raw, path) if is_present(raw) else None


def _reports(
    statuses: tuple[schema.ContainerStatus, ...], cache: DecodeCache, path: str
) -> list[ContainerResize]:
    reports = []
    for index, status in enumerate(statuses):
        actuated, _ = cache.requirements(status.resources, f"{path}[{index}].resources")
        allocated = _allocated(
            status.allocated_resources, cache, f"{path}[{index}].allocatedResources"
        )
        if actuated is not None or allocated is not None:
            report = ContainerResize(name=status.name, allocated=allocated, actuated=actuated)
            reports.append(report)
    return reports


def _matches_spec(report: ContainerResize, spec: PodSpec) -> bool:
    # Statuses of containers that are not in the spec are ignored.
    requests = next((c.requests for c in _containers(spec) if c.name == report.name), None)
    return requests is None or all(
        reported is None or reported == requests for reported in (report.allocated, report.actuated)
    )


def _containers(spec: PodSpec) -> tuple[Container, ...]:
    return spec.containers + spec.init_containers


def _is_infeasible(conditions: tuple[schema.Condition, ...]) -> bool:
    # The first condition of this type applies, as in Kubernetes.
    for condition in conditions:
        if condition.type == RESIZE_PENDING:
            return condition.reason == INFEASIBLE
    return False
