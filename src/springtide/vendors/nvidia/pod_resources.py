"""Converts between NVIDIA pod resources and the engine's vendor-neutral amounts."""

from collections.abc import Iterator

from msgspec.structs import replace

from springtide.base.quantity import from_int
from springtide.engine.devices.containers import long_running
from springtide.engine.devices.family import DevicePortion, PodResources
from springtide.engine.devices.filters import type_matches, type_ok
from springtide.engine.devices.reducible_requests import (
    ReducibleKind,
    ReducibleRequest,
    find_reducible,
)
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import Device
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia.cards import mode_ok, requested_memory
from springtide.vendors.nvidia.config import FAMILY_NAME, NvidiaConfig
from springtide.vendors.nvidia.request import AVOID_TYPES, USE_TYPES, NvidiaPodRequest


def to_pod_resources(portion: DevicePortion, config: NvidiaConfig) -> PodResources | Rejection:
    """Return resources and annotations, or a `Rejection` if a resource is not configured."""
    # Round up, so that the request is never too small.
    memory = -(-portion.memory_mib // max(config.memory_factor, 1))
    amounts = (
        ("devices", config.count_name, portion.count),
        ("device memory", config.memory_name, memory),
        ("device cores", config.cores_name, portion.cores),
    )
    for label, name, amount in amounts:
        if amount and not name:
            return Rejection(
                rule=FAMILY_NAME,
                reasons=(f"the device configuration of {FAMILY_NAME} has no resource for {label}",),
                is_unresolvable=True,
            )
    requests = tuple(sorted((name, from_int(amount)) for _, name, amount in amounts if amount))
    return PodResources(requests=requests, annotations=_type_annotations(portion))


def _type_annotations(portion: DevicePortion) -> tuple[tuple[str, str], ...]:
    """Select the types, and exclude longer names that would match as substrings."""
    # With no other types in the cluster, no annotation is needed.
    if not portion.types or not portion.other_types:
        return ()
    names = [name.upper() for name in portion.types]
    longer = [
        other for other in portion.other_types if any(name in other.upper() for name in names)
    ]
    avoid = ((AVOID_TYPES, ",".join(longer)),) if longer else ()
    return (*avoid, (USE_TYPES, ",".join(portion.types)))


def reducible_requests_of(pod: Pod, config: NvidiaConfig) -> tuple[ReducibleRequest, ...]:
    """Return the requests of a valid pod that `why` can suggest reducing.

    Admission gives all cores to a request for a whole card, but not once it is reduced.
    """
    requests = find_reducible(pod, _reducible_resources(config))
    return tuple(replace(req, whole_only="") if _is_partial_card(req) else req for req in requests)


def _is_partial_card(request: ReducibleRequest) -> bool:
    return request.kind is ReducibleKind.MEMORY_PART and request.requested < PERCENT


def _reducible_resources(config: NvidiaConfig) -> Iterator[ReducibleRequest]:
    marker = config.count_name
    yield ReducibleRequest(
        kind=ReducibleKind.MEMORY,
        resource=config.memory_name,
        marker=marker,
        default=config.default_memory_mib or None,
        factor=max(config.memory_factor, 1),
    )
    yield ReducibleRequest(
        kind=ReducibleKind.MEMORY_PART,
        resource=config.percentage_name,
        marker=marker,
        default=None if config.default_memory_mib else PERCENT,
        overridden_by=config.memory_name,
        whole_only=config.cores_name,
    )
    yield ReducibleRequest(
        kind=ReducibleKind.CORES,
        resource=config.cores_name,
        marker=marker,
        minimum=0,
        default=config.default_cores,
    )
    yield ReducibleRequest(kind=ReducibleKind.DEVICES, resource=config.count_name, marker=marker)


def portion_of(pod_request: NvidiaPodRequest, device: Device) -> DevicePortion | None:
    """Return the request per card of this type, ignoring IDs, or None if it cannot use one."""
    if not _is_eligible(pod_request, device):
        return None
    init = [req for req in pod_request.requests[: pod_request.init_count] if req is not None]
    concurrent = (
        long_running(pod_request.requests, pod_request.init_count, pod_request.sidecars) or init[:1]
    )
    return DevicePortion(
        count=sum(req.count for req in concurrent),
        memory_mib=max(requested_memory(req, device) for req in concurrent),
        cores=max(min(req.cores, PERCENT) for req in concurrent),
    )


def _is_eligible(pod_request: NvidiaPodRequest, device: Device) -> bool:
    if not device.is_healthy or device.is_cordoned:
        return False
    return (
        type_matches(FAMILY_NAME, device.type)
        and type_ok(device.type, use=pod_request.use_types, avoid=pod_request.avoid_types)
        and mode_ok(pod_request, device.mode)
    )
