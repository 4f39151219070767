"""Resolves a pod's ResourceClaims.

A claim generated from a template must be owned by the pod. If it does not exist yet, the template
is used instead.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from functools import lru_cache

import msgspec
from msgspec.structs import replace

from springtide.model.device_requests import class_drivers
from springtide.model.pod import EXTENDED_CLAIM, Pod, PodClaim
from springtide.model.resource_claims import (
    ALL,
    EXACT_COUNT,
    NO_CONTENT,
    ClaimAllocation,
    ClaimContent,
    ClaimDeviceRequest,
    ClaimTemplate,
    DraObjects,
    ExactRequest,
    ResourceClaim,
)
from springtide.model.resource_slices import DeviceClass, UnknownField


class ResolvedClaim(msgspec.Struct, frozen=True, kw_only=True):
    """A claim of a pod. `key` is empty if no other pod can use it.

    `allocation` comes from the API, and is None for an unallocated claim.
    """

    key: str = ""
    content: ClaimContent = NO_CONTENT
    allocation: ClaimAllocation | None = None


class ClaimedDevices(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """How many devices of a class one request of a pod's claims takes.

    A request for all of a node's devices has no count until it is allocated. Its count
    `is_estimate`: the pod may get the largest node.
    """

    device_class: DeviceClass
    count: int
    is_estimate: bool


class ResolvedClaims(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """A pod's claims in order, or the error that makes it unschedulable.

    `devices` are what they ask for.
    """

    claims: tuple[ResolvedClaim, ...] = ()
    devices: tuple[ClaimedDevices, ...] = ()
    error: str = ""


NO_CLAIMS = ResolvedClaims()


def resolve_claims(pod: Pod, objects: DraObjects) -> ResolvedClaims:
    if not pod.spec.device_claims:
        return NO_CLAIMS
    claims: list[ResolvedClaim] = []
    for reference in pod.spec.device_claims:
        resolved = _resolve(pod, reference, objects)
        if isinstance(resolved, str):
            return ResolvedClaims(error=resolved)
        if resolved is not None:
            claims.append(resolved)
    return ResolvedClaims(claims=tuple(claims), devices=claimed_devices(claims, objects))


def unknown_in_claims(pod: Pod, objects: DraObjects) -> UnknownField | None:
    """Return an unknown field of a pod's claims, or of the templates of those that do not exist yet."""
    generated = dict(pod.made_claims)
    for reference in pod.spec.device_claims:
        name = reference.claim or generated.get(reference.name)
        source: ResourceClaim | ClaimTemplate | None
        if name is None:
            source = objects.templates.get(f"{pod.namespace}/{reference.template}")
        else:
            source = objects.claims.get(f"{pod.namespace}/{name}")
        if source and source.content.unknown_fields:
            kind = "ResourceClaimTemplate" if name is None else "ResourceClaim"
            return UnknownField(kind=kind, name=source.key, path=source.content.unknown_fields[0])
    return None


def first_choices(claims: Iterable[ResolvedClaim]) -> Iterable[ClaimDeviceRequest]:
    """Yield each request of these claims; of several alternatives, the first."""
    for claim in claims:
        for entry in claim.content.requests:
            yield from (
                (entry.request,) if isinstance(entry, ExactRequest) else entry.alternatives[:1]
            )


def known_claims(pod: Pod, objects: DraObjects) -> tuple[ResolvedClaim, ...]:
    """Return what a pod asks for, even if it could not be scheduled now.

    Kubernetes deletes the generated claims of a pod that has ended, so their templates stand in.
    A claim has its `allocation` only if that decides how many devices it has.
    """
    claims = []
    for reference in pod.spec.device_claims:
        name = reference.claim or dict(pod.made_claims).get(reference.name)
        key = f"{pod.namespace}/{name}"
        if claim := objects.claims.get(key):
            claims.append(
                ResolvedClaim(
                    key=key if reference.claim else "",
                    content=claim.content,
                    allocation=None if _has_fixed_counts(claim.content) else claim.allocation,
                )
            )
        elif name != "" and (
            item := objects.templates.get(f"{pod.namespace}/{reference.template}")
        ):
            claims.append(ResolvedClaim(content=item.content))
    return tuple(claims)


def claimed_devices(
    claims: Iterable[ResolvedClaim], objects: DraObjects
) -> tuple[ClaimedDevices, ...]:
    """Count the devices of a pod's claims, for placement, queues and reports alike."""
    devices = []
    for request in _claimed_requests(claims):
        name, count, takes_all = request.class_name, request.count, request.mode == ALL
        device_class = objects.classes.get(name) or DeviceClass(name=name)
        if takes_all:
            drivers = class_drivers(device_class)
            count = max(objects.largest_slices.get(driver, 1) for driver in drivers)
        devices.append(
            ClaimedDevices(device_class=device_class, count=count, is_estimate=takes_all)
        )
    return tuple(devices)


def pod_devices(pod: Pod, objects: DraObjects | None) -> tuple[ClaimedDevices, ...]:
    """Return the devices that a pod claims, even if it could not be scheduled now."""
    if objects is None or not pod.spec.device_claims:
        return ()
    return claimed_devices(known_claims(pod, objects), objects)


def _claimed_requests(claims: Iterable[ResolvedClaim]) -> Iterator[ClaimDeviceRequest]:
    """Yield the requests that take devices: as they were allocated, or else the first choices."""
    for claim in claims:
        if claim.allocation is None or _has_fixed_counts(claim.content):
            requests = first_choices((claim,))
        else:
            requests = _allocated_requests(claim.content, claim.allocation)
        yield from (request for request in requests if not request.admin_access)


@lru_cache(maxsize=1024)
def _has_fixed_counts(content: ClaimContent) -> bool:
    return all(isinstance(e, ExactRequest) and e.request.mode != ALL for e in content.requests)


def _allocated_requests(
    content: ClaimContent, allocation: ClaimAllocation
) -> Iterator[ClaimDeviceRequest]:
    counts = Counter(device.request for device in allocation.devices)
    for entry in content.requests:
        if isinstance(entry, ExactRequest):
            options = {entry.request.name: entry.request}
        else:
            options = {f"{entry.name}/{option.name}": option for option in entry.alternatives}
        for name in options.keys() & counts.keys():
            yield replace(options[name], mode=EXACT_COUNT, count=counts[name])


def has_alternatives(resolved: ResolvedClaims | None) -> bool:
    """Return whether a request has a `firstAvailable` list, by which nodes are scored."""
    entries = (
        entry for claim in (resolved or NO_CLAIMS).claims for entry in claim.content.requests
    )
    return not all(isinstance(entry, ExactRequest) for entry in entries)


def has_claims(pod: Pod) -> bool:
    """Return whether a pod names a claim, or kube-scheduler has made one for it."""
    return bool(pod.spec.device_claims or pod.made_claims)


def claim_keys(pod: Pod) -> list[str]:
    """Return the keys of the claims named in the pod's spec and status."""
    if not has_claims(pod):
        return []
    generated = dict(pod.made_claims)
    names = [item.claim or generated.get(item.name) for item in pod.spec.device_claims]
    names.append(generated.get(EXTENDED_CLAIM))
    return [f"{pod.namespace}/{name}" for name in names if name]


def _resolve(pod: Pod, reference: PodClaim, objects: DraObjects) -> ResolvedClaim | str | None:
    """Return the claim, an error message, or None if the claim is not needed."""
    if reference.claim:
        return _existing(pod, reference.claim, objects, is_generated=False)
    generated = dict(pod.made_claims).get(reference.name)
    if generated == "":
        return None
    if generated is not None:
        return _existing(pod, generated, objects, is_generated=True)
    template = objects.templates.get(f"{pod.namespace}/{reference.template}")
    if template is None:
        return f'pod "{pod.key}": ResourceClaim not created yet'
    return ResolvedClaim(content=template.content)


def _existing(
    pod: Pod, name: str, objects: DraObjects, *, is_generated: bool
) -> ResolvedClaim | str:
    claim = objects.claims.get(f"{pod.namespace}/{name}")
    if claim is None:
        return f'could not find ResourceClaim "{pod.namespace}/{name}"'
    if is_generated and (claim.owner is None or claim.owner.uid != pod.uid):
        owner = f"Pod {pod.key} (Pod is not owner)"
        return f"ResourceClaim {claim.key} was not created for {owner}"
    if claim.is_terminating:
        return f'resourceclaim "{claim.name}" is being deleted'
    return _to_allocate(claim, is_generated=is_generated)


def _to_allocate(claim: ResourceClaim, *, is_generated: bool) -> ResolvedClaim:
    # Drop the name, so that replicas with equal claims share a pod class.
    is_private = is_generated and claim.allocation is None
    return ResolvedClaim(
        key="" if is_private else claim.key, content=claim.content, allocation=claim.allocation
    )
