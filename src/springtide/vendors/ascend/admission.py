"""HAMi's admission mutations and denials for Ascend pods.

Memory is rounded up to the next template, and paired chips are allocated in twos. Manifests need
this step to request what the created pods would.
"""

from springtide.base.quantity import Quantity
from springtide.engine.devices.family import AdmissionAdditions
from springtide.engine.devices.requests import effective_quantity, with_amount
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import lookup
from springtide.vendors.ascend.config import FAMILY_NAME, AscendConfig, Chip


def additions_of(pod: Pod, config: AscendConfig) -> AdmissionAdditions:
    """Return the environment variables and runtime class to add to an admitted pod."""
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    requested = [
        chip
        for container in containers
        for chip in config.chips
        if _limit(container, chip.count_name) is not None
    ]
    return AdmissionAdditions(
        environment=tuple(
            (container.name, "ASCEND_VISIBLE_DEVICES", "")
            for container in containers
            for chip in config.chips
            if chip.hides_chips and _limit(container, chip.count_name) is None
        ),
        runtime_class=next((chip.runtime_class for chip in requested if chip.runtime_class), ""),
        is_claimed=bool(requested),
    )


def mutate_container(container: Container, chip: Chip, *, is_soft: bool) -> Container | Rejection:
    """Return a container as admission stores it, or why the pod is denied."""
    limit = _limit(container, chip.count_name)
    if limit is None:
        return container
    count = limit.value()
    if chip.is_paired and chip.is_super_pod:
        if count != 1 and count % 2:
            return _denied(f"{chip.common_word} device request must be 1 or 2*n, got {count}")
        if count == 1:
            container = with_amount(container, chip.count_name, 2)
    cores = effective_quantity(container, chip.cores_name)
    if not is_soft and cores is not None and cores.value() > 0:
        return _denied(f"{chip.cores_name} is only supported in hami-core (soft split) mode")
    memory_mib = _memory(container, chip, is_soft=is_soft)
    if isinstance(memory_mib, Rejection):
        return memory_mib
    if count > 1 and not is_soft and memory_mib != chip.allocatable_mib:
        return _denied("vNPU not supported for multiple devices")
    return with_amount(container, chip.memory_name, memory_mib) if chip.memory_name else container


def _memory(container: Container, chip: Chip, *, is_soft: bool) -> int | Rejection:
    """Return the memory limit to set on the container."""
    limit = _limit(container, chip.memory_name)
    if limit is None:
        return chip.allocatable_mib
    if is_soft:
        return limit.value()
    trimmed = chip.template_for(limit.value()).memory_mib
    if trimmed <= 0:
        return _denied(f"{chip.memory_name} {limit.value()} is invalid")
    return trimmed


def _limit(container: Container, name: str) -> Quantity | None:
    return lookup(container.limits, name) if name else None


def _denied(reason: str) -> Rejection:
    return Rejection(rule=FAMILY_NAME, reasons=(reason,), is_unresolvable=True)
