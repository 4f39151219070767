"""The labels by which NVIDIA's DCGM exporter and HAMi's monitor name a card, its node and its pod."""

import re
from collections.abc import Iterable, Mapping
from typing import Final

Labels = Mapping[str, str]

# `uuid`, `pod_name` and `pod_namespace` are from the exporter's --use-old-namespace, and the names
# without an underscore from HAMi's earlier metrics. Prometheus adds `exported_` unless the scrape
# job has honorLabels, which NVIDIA's charts turn off.
_CARD: Final = ("UUID", "uuid", "device_uuid", "deviceuuid")
_POD: Final = ("exported_pod", "pod_name", "podname", "pod")
_NAMESPACE: Final = ("exported_namespace", "pod_namespace", "podnamespace", "namespace")
_INSTANCE: Final = "GPU_I_ID"
_EXPORTER: Final = "dcgm-exporter"

DEVICE: Final = (*_CARD, _INSTANCE)
HOLDER: Final = (*_POD, *_NAMESPACE)
MODEL: Final = ("modelName", "GPU_I_PROFILE")
HOST: Final = ("Hostname", "hostname", "node", "nodeid", "kubernetes_node")
CLUSTER: Final = "cluster"


def device_of(labels: Labels) -> str:
    """Return `UUID/instance` of a series' card or MIG instance, or '' if it has none."""
    card = _first(labels, _CARD)
    return f"{card}/{labels.get(_INSTANCE, '')}" if card else ""


def pod_of(labels: Labels) -> str:
    """Return `namespace/name` of the pod that holds a series' device, or '' if none does."""
    name, namespace = _first(labels, _POD), _first(labels, _NAMESPACE)
    # The series of a free device has the labels of the scrape target, which is the exporter's pod.
    is_target = is_exporter(name) and not _first(labels, _POD[:-1])
    return f"{namespace}/{name}" if name and namespace and not is_target else ""


def hosts_of(labels: Labels) -> set[str]:
    """Return the names that may be those of a series' node, or of the exporter's pod on it."""
    hosts = {labels[name] for name in HOST if name in labels}
    if is_exporter(target := labels.get("pod", "")):
        hosts.add(target)
    return hosts


def is_exporter(name: str) -> bool:
    return _EXPORTER in name


def model_of(labels: Labels) -> str:
    return " ".join(labels[name] for name in MODEL if name in labels)


def series_label(pod_label: str) -> str:
    """Return the name under which the exporter copies a pod's label to its series."""
    name = re.sub(r"[^a-zA-Z0-9_]", "_", pod_label)
    return f"_{name}" if name[:1].isdigit() else name


def label_value(labels: Labels, name: str) -> str:
    return _first(labels, (f"exported_{name}", name)) if name else ""


def _first(labels: Labels, names: Iterable[str]) -> str:
    for name in names:
        if name in labels:
            return labels[name]
    return ""
