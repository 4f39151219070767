"""The merge patches with which a scheduler binds volumes and allocates resource claims.

They have the content that kube-scheduler's VolumeBinding and DynamicResources plugins write.
Objects are plain JSON here, because opaque device configuration has to be copied as it is.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec

from springtide.base.selectors import NodeSelectorTerm
from springtide.model.pod import Pod
from springtide.model.resource_claims import (
    ClaimAllocation,
    ClaimDeviceRequest,
    ClaimedDevice,
    DraObjects,
    ExactRequest,
)
from springtide.model.resource_slices import ResourceSlice, SliceDevice
from springtide.model.storage import AVAILABLE, VolumeClaim
from springtide.wire.k8s.dra import PODS
from springtide.wire.k8s.storage import SELECTED_NODE

Json = Mapping[str, Any]

BOUND_BY_CONTROLLER: Final = "pv.kubernetes.io/bound-by-controller"
CLAIM_FINALIZER: Final = "resource.kubernetes.io/delete-protection"
DEALLOCATION: Final[Json] = {"reservedFor": None, "allocation": None, "devices": None}
"""The patch of a ResourceClaim's status that frees its devices."""
_IMPLICIT_ANNOTATION: Final = "resource.kubernetes.io/extended-resource-claim"
_NAME_PREFIX_MAX: Final = 200


def selected_node(claim: Json) -> str | None:
    """Return the node for which a PersistentVolumeClaim is being provisioned."""
    node: str | None = claim["metadata"].get("annotations", {}).get(SELECTED_NODE)
    return node


def select_node(node: str | None) -> Json:
    """Return the patch that starts the provisioning of a claim, or with None withdraws it."""
    return {"metadata": {"annotations": {SELECTED_NODE: node}}}


def reserve_volume(volume: Json, claim: VolumeClaim) -> Json:
    """Return the patch of a PersistentVolume from which the controller completes the binding."""
    reference = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "namespace": claim.namespace,
        "name": claim.name,
        "uid": claim.uid,
    }
    # Without the annotation, the controller treats the reference as the user's and keeps it.
    annotations = {} if volume["spec"].get("claimRef") else {BOUND_BY_CONTROLLER: "yes"}
    return {"metadata": {"annotations": annotations}, "spec": {"claimRef": reference}}


def release_volume(volume: Json, claim: VolumeClaim) -> Json | None:
    """Return the patch that undoes `reserve_volume`, unless the controller has acted on it."""
    if (
        volume["spec"].get("claimRef", {}).get("uid") != claim.uid
        or BOUND_BY_CONTROLLER not in volume["metadata"].get("annotations", {})
        or volume.get("status", {}).get("phase") != AVAILABLE
    ):
        return None
    return {"metadata": {"annotations": {BOUND_BY_CONTROLLER: None}}, "spec": {"claimRef": None}}


def consumer(pod: Pod) -> Json:
    """Return a pod's entry of `reservedFor`."""
    return {"resource": PODS, "name": pod.name, "uid": pod.uid}


def implicit_claim_name(pod: Pod) -> str:
    """Return the name of the claim for a pod's extended resources.

    kube-scheduler's ends at random. Ours follows from the pod, so no retry can leave a second claim.
    """
    return f"{pod.name[:_NAME_PREFIX_MAX].rstrip('.-')}-extended-resources-{pod.uid[:8]}"


def implicit_claim(pod: Pod, requests: Iterable[ExactRequest]) -> Json:
    """Return the ResourceClaim for a pod's extended resources, which is deleted with the pod."""
    owner = {
        "apiVersion": "v1",
        "kind": "Pod",
        "name": pod.name,
        "uid": pod.uid,
        "controller": True,
    }
    metadata = {
        "name": implicit_claim_name(pod),
        "namespace": pod.namespace,
        "annotations": {_IMPLICIT_ANNOTATION: "true"},
        "ownerReferences": [owner],
        "finalizers": [CLAIM_FINALIZER],
    }
    entries = []
    for request in (entry.request for entry in requests):
        exactly = {
            "deviceClassName": request.class_name,
            "allocationMode": request.mode,
            "count": request.count,
        }
        entries.append({"name": request.name, "exactly": exactly})
    return {"metadata": metadata, "spec": {"devices": {"requests": entries}}}


def claim_in_version(claim: Json, version: str) -> Json:
    """Convert a new ResourceClaim from v1. Only v1beta1 differs: it has `exactly` inline."""
    if version != "v1beta1":
        return claim
    requests = []
    for request in claim["spec"]["devices"]["requests"]:
        others = {key: value for key, value in request.items() if key != "exactly"}
        requests.append(others | request.get("exactly", {}))
    devices = {**claim["spec"]["devices"], "requests": requests}
    return {**claim, "spec": {**claim["spec"], "devices": devices}}


def has_spec_of(stored: Json, claim: Json) -> bool:
    """Return whether a stored ResourceClaim asks for the same as a new one."""
    version = stored["apiVersion"].rpartition("/")[2]
    return bool(stored["spec"] == claim_in_version(claim, version)["spec"])


def implicit_claim_status(pod: Pod, uses: Iterable[tuple[str, str, ClaimDeviceRequest]]) -> Json:
    """Return the patch of a pod's status that tells the kubelet which container gets which devices."""
    mappings = [
        {"containerName": container, "resourceName": resource, "requestName": request.name}
        for container, resource, request in uses
    ]
    status = {"resourceClaimName": implicit_claim_name(pod), "requestMappings": mappings}
    return {"extendedResourceClaimStatus": status}


def chosen_requests(claim: Json, allocation: ClaimAllocation) -> dict[str, Json]:
    """Return the claim's requests that got devices, by `request` or `request/alternative`."""
    requests = {}
    for request in claim["spec"].get("devices", {}).get("requests", ()):
        requests[request["name"]] = request.get("exactly", request)  # Inline in v1beta1.
        for alternative in request.get("firstAvailable", ()):
            requests[f"{request['name']}/{alternative['name']}"] = alternative
    return {device.request: requests[device.request] for device in allocation.devices}


def allocation_result(
    claim: Json,
    allocation: ClaimAllocation,
    *,
    classes: Mapping[str, Json],
    objects: DraObjects,
    now: str,
    new_id: Callable[[], str],
) -> Json:
    """Return `status.allocation`. `classes` are the DeviceClasses of the chosen requests."""
    requests = chosen_requests(claim, allocation)
    pools = {device.pool for device in allocation.devices}
    slices = [part for part in objects.slices.values() if part.pool in pools]
    results = [
        _without_empty(
            request=device.request,
            driver=device.driver,
            pool=device.pool,
            device=device.device,
            adminAccess=device.admin_access,
            tolerations=requests[device.request].get("tolerations"),
            shareID=device.consumed is not None and new_id(),
            consumedCapacity={name: str(amount) for name, amount in device.consumed or ()},
            bindingConditions=list(published.binding_conditions),
            bindingFailureConditions=list(published.binding_failure_conditions),
            skipNodeOperations=list(skipped),
        )
        for device in allocation.devices
        for published, skipped in (_published(device, slices),)
    ]
    terms = [_node_term(term) for term in allocation.terms or ()]
    return {
        "devices": _without_empty(results=results, config=list(_config(claim, requests, classes))),
        **_without_empty(nodeSelector=terms and {"nodeSelectorTerms": terms}),
        "allocationTimestamp": now,
    }


def allocated_devices(claim: Json) -> list[Json]:
    """Return the results of a ResourceClaim's allocation."""
    allocation = claim.get("status", {}).get("allocation") or {}
    results: list[Json] = allocation.get("devices", {}).get("results", [])
    return results


def binding_state(claim: Json) -> tuple[bool, str]:
    """Return whether all binding conditions of the devices are true, and any failure."""
    is_ready = True
    for result in allocated_devices(claim):
        true = {
            condition["type"]
            for status in claim["status"].get("devices", ())
            if all(status[field] == result[field] for field in ("driver", "pool", "device"))
            for condition in status.get("conditions") or ()
            if condition["status"] == "True"
        }
        if failed := true.intersection(result.get("bindingFailureConditions", ())):
            return False, f"device {result['device']} reports {min(failed)}"
        is_ready &= true.issuperset(result.get("bindingConditions", ()))
    return is_ready, ""


def _config(
    claim: Json, requests: Mapping[str, Json], classes: Mapping[str, Json]
) -> Iterator[Json]:
    """Yield the configuration of the classes, then that of the claim, which drivers prefer."""

    def entry(config: Json, source: str, names: Iterable[str]) -> Json:
        # No names mean all requests.
        scope = {} if len(matching(names)) == len(requests) else {"requests": list(names)}
        rest = {key: value for key, value in config.items() if key != "requests"}
        return {"source": source, **scope, **rest}

    def matching(names: Iterable[str]) -> list[str]:
        return [name for name in requests if name in names or name.partition("/")[0] in names]

    for class_name in dict.fromkeys(request["deviceClassName"] for request in requests.values()):
        names = [name for name in requests if requests[name]["deviceClassName"] == class_name]
        for config in classes[class_name].get("spec", {}).get("config", ()):
            yield entry(config, "FromClass", names)
    for config in claim["spec"].get("devices", {}).get("config", ()):
        names = config.get("requests") or list(requests)
        if matching(names) or not config.get("requests"):
            yield entry(config, "FromClaim", names)


def _published(
    device: ClaimedDevice, slices: Iterable[ResourceSlice]
) -> tuple[SliceDevice, tuple[str, ...]]:
    """Return a device and its slice's `skipped_operations`, from the newest generation of its pool."""
    matches = [
        (part, published)
        for part in slices
        if (part.driver, part.pool) == (device.driver, device.pool)
        for published in part.devices
        if published.name == device.device
    ]
    if not matches:
        return SliceDevice(name=device.device), ()
    part, published = max(matches, key=lambda pair: pair[0].generation)
    return published, part.skipped_operations


def _node_term(term: NodeSelectorTerm) -> Json:
    return _without_empty(
        matchExpressions=msgspec.to_builtins(list(term.expressions)),
        matchFields=msgspec.to_builtins(list(term.fields)),
    )


def _without_empty(**fields: object) -> Json:
    return {name: value for name, value in fields.items() if value}
