"""Counts the accelerators that DRA drivers publish, and names those that cannot be counted."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.base.formatting import join_truncated
from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.engine.scheduler.dra.pools import PoolDevice, ResourcePool, pools_of
from springtide.model.accelerators import is_accelerator_driver
from springtide.model.claim_usage import ClaimUsage, DevicePoolUsage
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.resource_claims import DraObjects


class DraDevice(msgspec.Struct, frozen=True, kw_only=True):
    """A device of the node in `row`. A claimed device counts as full, even if it is shared."""

    row: int
    memory_mib: int
    is_claimed: bool
    is_tainted: bool


class DraDevices(msgspec.Struct, frozen=True):
    """The counted devices by driver and product, and a problem for each kind that is not."""

    by_type: Mapping[tuple[str, str], Sequence[DraDevice]] = {}
    problems: Sequence[InputProblem] = ()


NO_DRA_DEVICES: Final = DraDevices()


def dra_devices(ledger: Ledger, objects: DraObjects, pods: Iterable[Pod]) -> DraDevices:
    """Return the node-local accelerators of the ResourceSlices, with their use by claims."""
    slices = [s for s in objects.slices.values() if is_accelerator_driver(s.driver)]
    usage = ClaimUsage(claim.allocation for claim in objects.claims.values() if claim.allocation)
    by_type: dict[tuple[str, str], list[DraDevice]] = defaultdict(list)
    skipped: dict[str, list[str]] = defaultdict(list)
    for pool in pools_of(slices, list(objects.taint_rules.values())):
        if reason := _uncountable_reason(pool):
            skipped[reason].append(pool.name.text)
        elif (row := ledger.rows.get(pool.only_node)) is not None:
            driver = pool.name.driver
            for device in pool.candidates:
                product = device.properties.attributes.get(f"{driver}/productName", driver)
                by_type[driver, str(product)].append(
                    _device(device, row, usage.for_pool(pool.name))
                )
    messages = [
        f"The DRA devices of {join_truncated(names)} are not counted, because {reason}."
        for reason, names in skipped.items()
    ]
    messages += _missing_objects(objects, pods)
    return DraDevices(
        dict(sorted(by_type.items())),
        [InputProblem(source="", object="", message=text, is_blocking=True) for text in messages],
    )


def _uncountable_reason(pool: ResourcePool) -> str:
    if pool.error:
        return f"the pool is invalid: {pool.error}"
    if pool.is_incomplete:
        return "some of the pool's ResourceSlices are missing; read them again"
    if pool.counters:
        return "they are overlapping partitions; `springtide why` evaluates a pod that claims one"
    if not pool.only_node:
        return "several nodes share them; `springtide why` evaluates a pod that claims one"
    return ""


def _device(device: PoolDevice, row: int, usage: DevicePoolUsage) -> DraDevice:
    memory = device.properties.capacity.get(f"{device.pool.driver}/memory")
    return DraDevice(
        row=row,
        memory_mib=0 if memory is None else memory.value() // 2**20,
        is_claimed=device.device.name in usage.in_use,
        is_tainted=any(taint.effect != "None" for taint in device.device.taints),
    )


def _missing_objects(objects: DraObjects, pods: Iterable[Pod]) -> Iterator[str]:
    """Yield a message if running pods hold devices that the input does not show."""
    keys = [
        pod.key
        for pod in pods
        if pod.spec.device_claims and pod.node_name and not pod.is_finished
        if not objects.slices or any(key not in objects.claims for key in claim_keys(pod))
    ]
    if keys:
        yield (
            f"The DRA devices that are claimed by {join_truncated(keys)} are not counted as used. "
            "Add the output of `kubectl get resourceclaims,resourceslices -A -o json` to the input."
        )
