"""Checks of what keeps a workload in the full mode from scaling: its Services, and its leader's events."""

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.doctor.probes import ClusterProbes
from springtide.apps.doctor.replicas_checks import ConfiguredWorkload
from springtide.apps.doctor.report import Finding
from springtide.model.event import REPLICAS_COMPONENT, InputEvent
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.model.scaling_events import (
    BLOCK_S,
    RESET_REMEDY,
    BlockReason,
    ScalingReason,
)
from springtide.replicas.wire.services import (
    SELECTOR_IN_MANIFEST,
    patch_command,
    unchanged_services,
)
from springtide.replicas.wire.workload_schema import ServiceManifest
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.input_events import read_event
from springtide.wire.k8s.installation import ListPage

BLOCK_AGE_S_MAX: Final = 3 * BLOCK_S
"""The leader repeats a block while it lasts. This allows for a lost event, or a new leader."""
RESET_AGE_S_MAX: Final = 30 * 60
"""GitOps tools apply their manifests more often than this."""
_SERVICES: Final = ApiResource(kind="Service", plural="services")
_EVENTS: Final = ApiResource(
    kind="Event", plural="events", field_selector=f"source={REPLICAS_COMPONENT}"
)
_BLOCK_CHANGES: Final = frozenset({*BlockReason, ScalingReason.UNBLOCKED})


async def check_scaling(
    probes: ClusterProbes, workloads: Sequence[ConfiguredWorkload], now_s: float, notes: list[str]
) -> None:
    for workload in workloads:
        are_services_unknown = False
        if _may_change_services(workload):
            are_services_unknown = not await _check_services(probes, workload, notes)
        if not workload.settings.leader_scales:
            continue
        events = await _leader_events(probes, workload, notes)
        probes.findings += _check_resets(workload, events, now_s)
        block = _current_block(events, now_s)
        if block is None:
            continue
        # The Services and the pods themselves are newer than an event about them.
        if block.reason == BlockReason.SERVICE_UNCHANGED and not are_services_unknown:
            continue
        if BlockReason(block.reason).is_fault:
            probes.findings.append(_block_finding(workload, block))
        else:
            notes.append(f"{workload.label}: {block.reason}: {block.message}.")


def _may_change_services(workload: ConfiguredWorkload) -> bool:
    """A Service that selects the labels drops each pod without them, as in the first rollout."""
    settings = workload.settings
    is_active = settings.is_enabled and settings.knobs.mode is ControllerMode.ACTIVE
    if not is_active or not workload.has_kubernetes_store:
        return False
    states = {(pod.labels.get(TARGET_LABEL), pod.labels.get(READY_LABEL)) for pod in workload.pods}
    return ("1", "1") in states and all(None not in state for state in states)


async def _check_services(
    probes: ClusterProbes, workload: ConfiguredWorkload, notes: list[str]
) -> bool:
    """Return whether the Services could be read.

    Through an HPA, all this is only noted: scripts rely on the exit code for such workloads.
    """
    is_fault = workload.settings.leader_scales
    resource = replace(_SERVICES, namespace=workload.namespace)
    services = await probes.items(resource, ListPage[ServiceManifest], is_required=is_fault)
    if services is None:
        notes.append(f"The Services of {workload.label} were not checked: you may not list them.")
        return False
    for name in unchanged_services(services, workload.pods[-1].labels):
        message = f"The Service {name} keeps sending new work to a pod that should drain."
        remedy = (
            f"{SELECTOR_IN_MANIFEST} Otherwise run `{patch_command(name, workload.namespace)}`."
        )
        if is_fault:
            probes.findings.append(Finding("configuration", workload.label, message, remedy))
        else:
            notes.append(f"{workload.label}: {message} {remedy}")
    return True


async def _leader_events(
    probes: ClusterProbes, workload: ConfiguredWorkload, notes: list[str]
) -> list[InputEvent]:
    resource = replace(_EVENTS, namespace=workload.namespace)
    listed = await probes.items(resource, ListPage[msgspec.Raw])
    if listed is None:
        notes.append(f"The scaling of {workload.label} was not checked: you may not list events.")
        return []
    return [
        event
        for label, event in filter(None, map(read_event, listed))
        if label == workload.label and event.component == REPLICAS_COMPONENT
    ]


def _check_resets(
    workload: ConfiguredWorkload, events: Sequence[InputEvent], now_s: float
) -> Iterator[Finding]:
    """Once is no pattern: someone may have scaled by hand."""
    resets = [event for event in events if event.reason == ScalingReason.COUNT_RESET]
    count = sum(event.count for event in resets)
    if count > 1 and any(now_s - event.seen_s <= RESET_AGE_S_MAX for event in resets):
        message = f"Something else has lowered its count {count} times, below what the load needs."
        yield Finding("autoscaler", workload.label, message, RESET_REMEDY)


def _current_block(events: Sequence[InputEvent], now_s: float) -> InputEvent | None:
    changes = [
        event
        for event in events
        if event.reason in _BLOCK_CHANGES and now_s - event.seen_s <= BLOCK_AGE_S_MAX
    ]
    # A new block is recorded only once it has lasted, so an end in the same second came after it.
    changes.sort(key=lambda event: (event.seen_s, event.reason == ScalingReason.UNBLOCKED))
    if not changes or changes[-1].reason == ScalingReason.UNBLOCKED:
        return None
    return changes[-1]


def _block_finding(workload: ConfiguredWorkload, block: InputEvent) -> Finding:
    """The event's message gives the cause, and ends with the remedy."""
    remedy = block.message
    # This one ends with a command, of whose last argument a full stop would become a part.
    if block.reason != BlockReason.SERVICE_UNCHANGED:
        remedy += "."
    return Finding(
        "autoscaler", workload.label, f"Its scaling is blocked ({block.reason}).", remedy
    )
