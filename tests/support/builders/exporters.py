"""What each exporter sends, as Prometheus stores it. Nothing here is taken from the product's table."""

from tests.support.builders.dcgm import ENGINE_ACTIVE

HAMI_CARD, HAMI_POD = "hami_host_gpu_utilization_ratio", "hami_container_device_utilization_ratio"
AMD_GFX, AMD_VIDEO = "gpu_gfx_activity", "gpu_vcn_busy_instantaneous"
ASCEND_CORE, ASCEND_VECTOR = "npu_chip_info_utilization", "npu_chip_info_vector_utilization"


def as_dcgm_4_9(labels, values):
    """Return a series of DCGM's earlier exporter as version 4.9 sends it."""
    name = labels["__name__"]
    if name == ENGINE_ACTIVE:
        name = "DCGM_FI_PROF_GR_ENGINE_UTIL_RATIO"
    elif "_FB_" in name:
        name, values = f"{name}_BYTES", values * 2**20
    else:
        name, values = f"{name}_RATIO", values / 100
    labels = {key.replace("Hostname", "hostname"): value for key, value in labels.items()}
    return labels | {"__name__": name}, values


def hami_labels(metric, card, pod="", *, honor_labels=False):
    sent = {"__name__": metric, "device_uuid": f"GPU-{card}", **_holder(pod, "pod")}
    return _scraped(sent, "kube-system", "hami-device-plugin-b2f5f", honor_labels)


def amd_labels(metric, node, index, pod="", *, honor_labels=True, **extra):
    sent = {
        "__name__": metric,
        "hostname": node,
        "gpu_id": str(index),
        "gpu_uuid": "00000000-0000-0000-0000-000000000000",
        "gpu_compute_partition_type": "spx",
        **_holder(pod, "pod"),
    }
    return _scraped(sent, "kube-amd-gpu", f"default-metrics-exporter-{node}", honor_labels) | extra


def ascend_labels(metric, node, index, pod="", *, honor_labels=False, **extra):
    sent = {
        "__name__": metric,
        "id": str(index),
        "vdie_id": f"185011D4-{node}-{index}",
        "model_name": "910B3-Ascend-V1",
        **_holder(pod, "pod_name"),
    }
    return _scraped(sent, "npu-exporter", f"npu-exporter-{node}", honor_labels) | extra


def _holder(pod, label):
    return dict(zip(("namespace", label), pod.split("/"), strict=True)) if pod else {}


def _scraped(sent, namespace, pod, honor_labels):
    target = {"job": namespace, "instance": f"{pod}:9400", "namespace": namespace, "pod": pod}
    prefix = "" if honor_labels else "exported_"
    return target | {prefix * (key in target) + key: value for key, value in sent.items()}
