"""The table of exporters: their metrics, units and labels, and what a zero means.

Each row was compared with the exporter's source, and no exporter was run on hardware:

- DCGM: `NVIDIA/dcgm-exporter` 4.8.3.
- DCGM 4.9: the default counters and the tests of the same at db883787. Its version number, its
  chart and its values for each pod come from third parties, or are taken to be unchanged.
- HAMi: `Project-HAMi/HAMi` at 4707fb02, and `ascend-device-plugin` at ed35e1c. How often that
  plugin fails to read a chip, and then sends 0, is not known.
- AMD: `ROCm/device-metrics-exporter` at afd0fe81, and its manual. The unit of the
  `busy_instantaneous` metrics is taken to be percent.
- Ascend: `Ascend/mind-cluster` at 22bb3d98, and its manual. A chip's value under vNPUs, and the
  labels under a ServiceMonitor, were not checked.
"""

import re
from enum import Enum, auto
from typing import Final

import msgspec

_RATIO: Final = 100.0
_BYTES: Final = 1 / (1 << 20)


class Measure(Enum):
    """What a metric measures. Only a zero of `COMPUTE` can show that a device is idle."""

    COMPUTE = auto()
    VIDEO = auto()
    OWN = auto()
    """The work of one pod's processes. It is also 0 if the exporter cannot see them."""
    MEMORY_USED = auto()
    MEMORY_FREE = auto()
    MEMORY_TOTAL = auto()


class Metric(msgspec.Struct, frozen=True, cache_hash=True):
    """`scale` converts a value to percent or MiB. Only the series of the `matcher` are read.

    A zero means no work only in the series that match `idle_if`. In the others, it may mean that
    nothing can be measured. Unless it `names_pods`, its pod labels are those of the exporter.
    A sample that `is_average` covers all the time since the previous one. Any other is taken for a
    gauge, which sees a moment: NVML's utilization covers a second or less.
    """

    name: str
    measure: Measure
    scale: float = 1.0
    matcher: str = ""
    idle_if: str = ""
    names_pods: bool = True
    is_average: bool = False


class LabelNames(msgspec.Struct, frozen=True, kw_only=True):
    """The labels by which an exporter names a device and its pod."""

    card: tuple[tuple[str, ...], ...]
    """Alternatives, whose labels together identify a card in the cluster."""
    pod: tuple[tuple[str, str], ...]
    """Alternative pairs of namespace and name."""
    instance: tuple[str, ...] = ()
    model: tuple[str, ...] = ()
    index: str = ""
    """The number by which the cluster knows a card on its node."""
    has_host: bool = True


class Exporter(msgspec.Struct, frozen=True, kw_only=True):
    """An exporter for the devices of some `families`, whose own pods have `pod_name` in their names.

    One that `needs_proof` may send 0 for all that it cannot measure, so its zeros count only if a
    card of the same model has shown work.
    """

    name: str
    families: tuple[str, ...]
    pod_name: str
    labels: LabelNames
    metrics: tuple[Metric, ...]
    needs_proof: bool = False


# `uuid`, `pod_name` and `pod_namespace` are from the exporter's --use-old-namespace. Azure's store
# has all labels in lower case.
_DCGM_LABELS: Final = LabelNames(
    card=(("UUID",), ("uuid",)),
    pod=(("pod_namespace", "pod_name"), ("namespace", "pod"), ("namespace", "pod_name")),
    instance=("GPU_I_ID", "gpu_i_id"),
    model=("modelName", "modelname", "GPU_I_PROFILE", "gpu_i_profile"),
)
_WHOLE_CARD: Final = 'GPU_I_ID="",gpu_i_id=""'
_PER_POD: Final = 'pod_uid!=""'

_DCGM: Final = Exporter(
    name="DCGM",
    families=("NVIDIA",),
    pod_name="dcgm-exporter",
    labels=_DCGM_LABELS,
    metrics=(
        Metric("DCGM_FI_DEV_GPU_UTIL", Measure.COMPUTE, idle_if=_WHOLE_CARD),
        Metric("DCGM_FI_PROF_GR_ENGINE_ACTIVE", Measure.COMPUTE, _RATIO, is_average=True),
        Metric("DCGM_FI_DEV_ENC_UTIL", Measure.VIDEO),
        Metric("DCGM_FI_DEV_DEC_UTIL", Measure.VIDEO),
        Metric("DCGM_FI_DEV_GPU_UTIL", Measure.OWN, matcher=_PER_POD),
        Metric("DCGM_FI_DEV_FB_USED", Measure.MEMORY_USED),
        Metric("DCGM_FI_DEV_FB_FREE", Measure.MEMORY_FREE),
    ),
)
_DCGM_4_9: Final = Exporter(
    name="DCGM 4.9",
    families=("NVIDIA",),
    pod_name="dcgm-exporter",
    labels=_DCGM_LABELS,
    metrics=(
        Metric("DCGM_FI_DEV_GPU_UTIL_RATIO", Measure.COMPUTE, _RATIO, idle_if=_WHOLE_CARD),
        Metric("DCGM_FI_PROF_GR_ENGINE_UTIL_RATIO", Measure.COMPUTE, _RATIO, is_average=True),
        Metric("DCGM_FI_DEV_ENC_UTIL_RATIO", Measure.VIDEO, _RATIO),
        Metric("DCGM_FI_DEV_DEC_UTIL_RATIO", Measure.VIDEO, _RATIO),
        Metric("DCGM_FI_DEV_GPU_UTIL_RATIO", Measure.OWN, _RATIO, matcher=_PER_POD),
        Metric("DCGM_FI_DEV_FB_USED_BYTES", Measure.MEMORY_USED, _BYTES),
        Metric("DCGM_FI_DEV_FB_FREE_BYTES", Measure.MEMORY_FREE, _BYTES),
    ),
)
_HAMI: Final = Exporter(
    name="HAMi",
    families=("NVIDIA", "Ascend"),
    pod_name="device-plugin",
    labels=LabelNames(
        card=(("device_uuid",), ("deviceuuid",)),
        pod=(("podnamespace", "podname"), ("namespace", "pod")),
    ),
    # Each present name is followed by the earlier one. The ratios are in fact percentages.
    metrics=(
        Metric("hami_host_gpu_utilization_ratio", Measure.COMPUTE, names_pods=False),
        Metric("HostCoreUtilization", Measure.COMPUTE, names_pods=False),
        Metric("hami_container_device_utilization_ratio", Measure.OWN),
        Metric("Device_utilization_desc_of_container", Measure.OWN),
        Metric("hami_host_gpu_memory_used_bytes", Measure.MEMORY_USED, _BYTES, names_pods=False),
        Metric("HostGPUMemoryUsage", Measure.MEMORY_USED, _BYTES, names_pods=False),
    ),
)
_AMD_PARTITION: Final = 'gpu_compute_partition_type=~"(?i)[cdqt]px"'
_AMD_WHOLE_CARD: Final = _AMD_PARTITION.replace("=~", "!~")
_AMD: Final = Exporter(
    name="AMD",
    families=("AMD",),
    pod_name="metrics-exporter",
    # `gpu_uuid` is optional, and all zeros in some virtual machines. A partition has its own `gpu_id`.
    labels=LabelNames(
        card=(("cluster", "hostname", "gpu_id"), ("hostname", "gpu_id")),
        pod=(("namespace", "pod"),),
        model=("card_model", "gpu_compute_partition_type"),
    ),
    # The exporter's chart sets the prefix, and the operator does not.
    metrics=tuple(
        metric
        for gpu in ("gpu", "amd_gpu")
        for metric in (
            Metric(f"{gpu}_gfx_activity", Measure.COMPUTE, idle_if=_AMD_WHOLE_CARD),
            Metric(f"{gpu}_gfx_busy_instantaneous", Measure.COMPUTE, matcher=_AMD_PARTITION),
            Metric(f"{gpu}_vcn_activity", Measure.VIDEO),
            Metric(f"{gpu}_vcn_busy_instantaneous", Measure.VIDEO),
            Metric(f"{gpu}_used_vram", Measure.MEMORY_USED),
            Metric(f"{gpu}_total_vram", Measure.MEMORY_TOTAL),
        )
    ),
    needs_proof=True,
)
_ASCEND: Final = Exporter(
    name="Ascend",
    families=("Ascend",),
    pod_name="npu-exporter",
    labels=LabelNames(
        card=(("vdie_id",),),
        pod=(("namespace", "pod_name"),),
        model=("model_name",),
        index="id",
        has_host=False,
    ),
    metrics=(
        Metric("npu_chip_info_utilization", Measure.COMPUTE),
        Metric("npu_chip_info_vector_utilization", Measure.COMPUTE),
        Metric("npu_chip_info_overall_utilization", Measure.COMPUTE),
        Metric("npu_chip_info_hbm_used_memory", Measure.MEMORY_USED),
        Metric("npu_chip_info_hbm_total_memory", Measure.MEMORY_TOTAL),
        Metric("npu_chip_info_used_memory", Measure.MEMORY_USED),
        Metric("npu_chip_info_total_memory", Measure.MEMORY_TOTAL),
    ),
)
EXPORTERS: Final = (_DCGM, _DCGM_4_9, _HAMI, _AMD, _ASCEND)
METRICS: Final = {metric: exporter for exporter in EXPORTERS for metric in exporter.metrics}

CUSTOM_LABELS: Final = msgspec.structs.replace(
    _DCGM_LABELS,
    card=(*_DCGM_LABELS.card, *_HAMI.labels.card),
    pod=(("podnamespace", "podname"), *_DCGM_LABELS.pod, ("namespace", "podname")),
)
"""Those that the user's own query may return."""
_POD_NAMES: Final = re.compile("|".join(exporter.pod_name for exporter in EXPORTERS))


def is_exporter(pod_name: str) -> bool:
    return _POD_NAMES.search(pod_name) is not None
