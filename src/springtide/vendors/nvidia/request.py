"""Parses a pod's NVIDIA request from its containers and annotations."""

from typing import Final

import msgspec

from springtide.engine.devices.containers import sidecar_positions
from springtide.engine.devices.filters import Names, names_in
from springtide.engine.devices.requests import INT32_MAX, read_amount, read_weights
from springtide.engine.devices.score import EQUAL_WEIGHTS, ScoreWeights
from springtide.engine.devices.trial import PERCENT
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia.config import FAMILY_NAME, NvidiaConfig
from springtide.vendors.nvidia.geometries import ModelGeometries
from springtide.wire.hami import keys
from springtide.wire.hami.numbers import parse_bool

USE_TYPES: Final = "nvidia.com/use-gputype"
AVOID_TYPES: Final = "nvidia.com/nouse-gputype"
USE_IDS: Final = "nvidia.com/use-gpuuuid"
AVOID_IDS: Final = "nvidia.com/nouse-gpuuuid"
VGPU_MODE: Final = "nvidia.com/vgpu-mode"

ANNOTATIONS: Final = frozenset(
    {
        USE_TYPES, AVOID_TYPES, USE_IDS, AVOID_IDS, VGPU_MODE,
        keys.NUMA_BIND, keys.NODE_POLICY, keys.DEVICE_POLICY, keys.SCORING_WEIGHTS,
    }
)  # fmt: skip


class GpuRequest(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A container's request. Memory and cores are per card.

    `memory_mib` overrides `memory_pct`; 0 and None mean unset.
    """

    count: int
    memory_mib: int = 0
    memory_pct: int | None = None
    cores: int = 0


class GpuAllowance(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The remaining namespace quota across all cards; None means unlimited."""

    memory_mib: int | None = None
    cores: int | None = None

    def covers(self, memory_mib: int, cores: int) -> bool:
        """Return whether these totals are within the quota."""
        is_enough = self.memory_mib is None or memory_mib <= self.memory_mib
        return is_enough and (self.cores is None or cores <= self.cores)


class NvidiaPodRequest(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """A pod's policies and its request per container, init containers first.

    `allowance` is set if a quota may limit the pod. `is_strict` reproduces HAMi's placement quirks.
    """

    requests: tuple[GpuRequest | None, ...]
    init_count: int = 0
    sidecars: tuple[int, ...] = ()
    node_policy: str
    device_policy: str
    weights: ScoreWeights = EQUAL_WEIGHTS
    use_types: Names = None
    avoid_types: Names = None
    use_ids: Names = None
    avoid_ids: Names = None
    numa_bind: bool = False
    vgpu_mode: str | None = None
    allowance: GpuAllowance | None = None
    is_strict: bool = False
    geometries: tuple[ModelGeometries, ...] = ()

    @property
    def family(self) -> str:
        return FAMILY_NAME

    @property
    def names_devices(self) -> bool:
        """Return whether the pod requires device IDs, which no new node can have."""
        return self.use_ids is not None

    @property
    def reads_ids(self) -> bool:
        """Return whether the result depends on device IDs."""
        return self.use_ids is not None or self.avoid_ids is not None

    @property
    def accepts_mig(self) -> bool:
        return self.vgpu_mode is None or "mig" in self.vgpu_mode


def parse_pod_request(
    pod: Pod,
    config: NvidiaConfig,
    *,
    node_policy: str,
    device_policy: str,
    is_strict: bool = False,
) -> NvidiaPodRequest | Rejection | None:
    """Return the pod's request, None without one, or a `Rejection` if it is invalid."""
    requests: list[GpuRequest | None] = []
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        request = request_of(container, config)
        if isinstance(request, Rejection):
            return request
        requests.append(request)
    if not any(requests):
        return None
    annotations = pod.annotations
    key = keys.SCORING_WEIGHTS
    weights = read_weights(annotations.get(key), key=key, family=FAMILY_NAME)
    if isinstance(weights, Rejection):
        return weights
    return NvidiaPodRequest(
        requests=tuple(requests),
        init_count=len(pod.spec.init_containers),
        sidecars=sidecar_positions(pod, requests, is_strict=is_strict),
        node_policy=annotations.get(keys.NODE_POLICY, node_policy),
        device_policy=annotations.get(keys.DEVICE_POLICY, device_policy),
        weights=weights,
        use_types=names_in(annotations.get(USE_TYPES)),
        avoid_types=names_in(annotations.get(AVOID_TYPES)),
        use_ids=names_in(annotations.get(USE_IDS)),
        avoid_ids=names_in(annotations.get(AVOID_IDS)),
        numa_bind=parse_bool(annotations.get(keys.NUMA_BIND, "")) is True,
        vgpu_mode=annotations.get(VGPU_MODE),
        is_strict=is_strict,
        geometries=config.geometries or (),
    )


def request_of(container: Container, config: NvidiaConfig) -> GpuRequest | Rejection | None:
    """Return a container's request, None without one, or a `Rejection` if it is invalid."""
    factor = max(config.memory_factor, 1)
    count = _amount(container, config.count_name)
    if isinstance(count, Rejection) or not count:
        return count or None
    memory = _amount(container, config.memory_name, maximum=INT32_MAX // factor)
    pct = _amount(container, config.percentage_name)
    cores = _amount(container, config.cores_name)
    for result in (memory, pct, cores):
        if isinstance(result, Rejection):
            return result
    assert not isinstance(memory, Rejection)
    assert not isinstance(pct, Rejection)
    assert not isinstance(cores, Rejection)
    memory_mib = (memory or 0) * factor
    memory_pct = min(pct, PERCENT) if pct else None
    if not memory_mib and memory_pct is None:
        memory_mib = config.default_memory_mib
        memory_pct = None if memory_mib else PERCENT
    return GpuRequest(
        count=count,
        memory_mib=memory_mib,
        memory_pct=memory_pct,
        cores=config.default_cores if cores is None else cores,
    )


def _amount(container: Container, name: str, *, maximum: int = INT32_MAX) -> int | Rejection | None:
    return read_amount(container, name, family=FAMILY_NAME, maximum=maximum)
