"""The labels of NVIDIA's DCGM exporter, as Prometheus stores them."""

GPU_UTIL = "DCGM_FI_DEV_GPU_UTIL"
ENGINE_ACTIVE = "DCGM_FI_PROF_GR_ENGINE_ACTIVE"


def dcgm_labels(
    metric: str,
    card: str,
    pod: str = "",
    *,
    exporter: str = "nvidia-dcgm-exporter-x7k2p",
    honor_labels: bool = False,
    **extra: str,
) -> dict[str, str]:
    """Return the labels of a series of `card`, used by `namespace/name`, under a ServiceMonitor."""
    target = {
        "job": "nvidia-dcgm-exporter",
        "instance": f"{exporter}:9400",
        "endpoint": "gpu-metrics",
        "service": "nvidia-dcgm-exporter",
        "namespace": "gpu-operator",
        "pod": exporter,
        "container": "nvidia-dcgm-exporter",
    }
    labels = {
        "__name__": metric,
        "gpu": "0",
        "UUID": f"GPU-{card}",
        "pci_bus_id": "00000000:53:00.0",
        "device": "nvidia0",
        "modelName": "NVIDIA H100 80GB HBM3",
    }
    if pod:
        namespace, _, name = pod.partition("/")
        prefix = "" if honor_labels else "exported_"
        holder = {"namespace": namespace, "pod": name, "container": "main"}
        labels |= {prefix + key: value for key, value in holder.items()}
    return target | labels | extra
