"""Whether a container requests an accelerator, by a resource or by a DRA claim."""

import re
from collections.abc import Iterable, Iterator
from enum import IntEnum
from functools import lru_cache
from typing import Final

from springtide.base.annotations import NODE
from springtide.base.resource_names import IMPLICIT_PREFIX, is_extended_resource
from springtide.model.accelerators import (
    DRIVER_RESOURCES,
    accelerator_family,
    is_accelerator_driver,
    is_unknown_device,
)
from springtide.model.pod import Container, Pod, PodClaim
from springtide.model.resource_claims import DraObjects
from springtide.model.resource_slices import DeviceClass

_AUXILIARY: Final = (
    r"rdma|sriov|network|infiniband|mellanox|mlnx|hostdev|compute-domain"
    r"|^(vpc\.amazonaws\.com|devices\.kubevirt\.io)/|^dra\.(net|cpu|memory)$|^nvidia\.com/priority$"
    r"|(?<![a-z])(fuse|tun|kvm|efa|eni|nic|hca|ib|roce)(?![a-z])"
)
"""The resources and DRA drivers that are known to provide something other than an accelerator."""
QUEUE_CLASS_PREFIX: Final = "deviceclass/"
"""With the name of a DeviceClass, the resource by which a Volcano Queue limits its devices."""
_SELECTED_DRIVER: Final = re.compile(r"""device\.driver\s*==\s*["']([^"']+)["']""")
_SELECTED_PARTITION: Final = re.compile(r"""==\s*["']mig["']""")


class Certainty(IntEnum):
    """An administrator can give a device any name, so an unknown one is a `MAYBE`."""

    NO = 0
    MAYBE = 1
    YES = 2


def requests_devices(container: Container, pod: Pod, dra: DraObjects | None = None) -> Certainty:
    """Return whether a container requests an accelerator, or a part of one.

    A claim counts unless `dra` shows that it holds something else.
    """
    # Claims that cannot be evaluated have been removed from the spec.
    answer = Certainty.MAYBE if "resourceClaims" in pod.spec.fields else Certainty.NO
    for claim in _accelerator_claims(pod, dra):
        if container.name in claim.containers:
            return Certainty.YES
        # Anonymised snapshots of earlier releases do not say which container uses a claim.
        if not claim.containers:
            answer = Certainty.MAYBE
    for resource, amount in (*container.limits, *container.requests):
        if amount.nano > 0:
            answer = max(answer, _counts_devices(resource))
    return answer


def pod_requests_devices(pod: Pod, dra: DraObjects | None = None) -> Certainty:
    """Return whether a pod requests an accelerator, for whichever container."""
    # HAMi marks the pods of all its vendors, whatever their resources are called.
    if NODE in pod.annotations or any(_accelerator_claims(pod, dra)):
        return Certainty.YES
    containers = (*pod.spec.containers, *pod.spec.init_containers)
    return max((requests_devices(item, pod, dra) for item in containers), default=Certainty.NO)


def device_containers(
    containers: Iterable[Container], pod: Pod, dra: DraObjects | None
) -> list[str]:
    """Return the names of those containers that may work on a pod's accelerators."""
    return [c.name for c in containers if requests_devices(c, pod, dra) is not Certainty.NO]


def main_containers(pod: Pod, dra: DraObjects | None) -> list[str]:
    """Return the containers that may request devices, or all if none does."""
    names = device_containers(pod.spec.containers, pod, dra)
    return names or [container.name for container in pod.spec.containers]


def class_resource(device_class: DeviceClass) -> str:
    """Return the resource under which a class's devices count: a device plugin's, if it has one."""
    # A driver usually gives its own name to the DeviceClass of its whole cards.
    known = device_class.extended_resource or DRIVER_RESOURCES.get(device_class.name)
    return known or IMPLICIT_PREFIX + device_class.name


@lru_cache(maxsize=1024)
def accelerator_resource(device_class: DeviceClass) -> str:
    """Return the resource under which queues count a class's devices; '' unless they are accelerators.

    An administrator's own class of whole cards, such as `h100`, shares the resource of their driver.
    """
    resource = class_resource(device_class)
    if accelerator_family(resource):
        return resource
    driver = next(filter(is_accelerator_driver, class_drivers(device_class)), "")
    if not driver:
        return ""
    is_partition = any(map(_SELECTED_PARTITION.search, device_class.selectors))
    if is_partition or device_class.extended_resource:
        return resource
    return DRIVER_RESOURCES.get(driver, resource)


def class_drivers(device_class: DeviceClass) -> list[str]:
    """Return the drivers that a class's selectors name, or else the name of the class."""
    named = [name for text in device_class.selectors for name in _SELECTED_DRIVER.findall(text)]
    return named or [device_class.name]


def may_count_devices(resource: str) -> bool:
    """Return whether a resource may stand for accelerators, or for their memory or cores."""
    return _counts_devices(resource) is not Certainty.NO


def device_rank(resource: str) -> tuple[int, bool]:
    """Return a sort key: accelerators, what may be one, other extended resources, and the rest."""
    return -_counts_devices(resource), not is_extended_resource(resource)


@lru_cache(maxsize=1024)
def _counts_devices(resource: str) -> Certainty:
    name = resource.removeprefix(IMPLICIT_PREFIX)
    if name != resource:
        # A driver usually gives its own name to its DeviceClass.
        is_accelerator = is_accelerator_driver(name)
    elif is_extended_resource(name):
        is_accelerator = bool(accelerator_family(name)) or is_unknown_device(name)
    else:
        return Certainty.NO
    if is_accelerator:
        return Certainty.YES
    return Certainty.NO if re.search(_AUXILIARY, name) else Certainty.MAYBE


def _accelerator_claims(pod: Pod, dra: DraObjects | None) -> Iterator[PodClaim]:
    for reference in pod.spec.device_claims:
        name = reference.claim or dict(pod.made_claims).get(reference.name)
        claim = dra.claims.get(f"{pod.namespace}/{name}") if dra else None
        devices = claim.allocation.devices if claim and claim.allocation else ()
        if not devices or any(may_count_devices(IMPLICIT_PREFIX + d.driver) for d in devices):
            yield reference
