"""The API groups, labels, annotations and gates that Kueue uses."""

from collections.abc import Iterable, Mapping
from typing import Final

GROUP: Final = "kueue.x-k8s.io"
CONFIG_GROUP: Final = f"config.{GROUP}"
CONFIG_KIND: Final = "Configuration"
CONFIG_MAP: Final = "kueue-manager-config"

QUEUE_LABEL: Final = f"{GROUP}/queue-name"
MANAGED_LABEL: Final = f"{GROUP}/managed"
ADMITTED_BY: Final = f"{GROUP}/cluster-queue-name"
PRIORITY_LABEL: Final = f"{GROUP}/priority-class"
POD_GROUP_LABEL: Final = f"{GROUP}/pod-group-name"
PREBUILT_LABEL: Final = f"{GROUP}/prebuilt-workload-name"
POD_GROUP_SIZE: Final = f"{GROUP}/pod-group-total-count"
ROLE_HASH: Final = f"{GROUP}/role-hash"
PARTIAL_ADMISSION: Final = f"{GROUP}/job-min-parallelism"
TIME_LIMIT_LABEL: Final = f"{GROUP}/max-exec-time-seconds"
ADMISSION_GATE: Final = f"{GROUP}/admission"
GATED_BY: Final = f"{GROUP}/admission-gated-by"
FAST_ADMISSION: Final = f"{GROUP}/pod-group-fast-admission"
DEFAULT_QUEUE: Final = "default"
DEFAULT_PRIORITY_CLASS: Final = "default"
QUEUE_ANNOTATIONS: Final = {
    f"{GROUP}/preemption-config-name": "",
    f"{GROUP}/scheduling-assignment-planner": "KueueNative",
}
"""The annotations that change a ClusterQueue's rules, each with the value that does not."""

RESOURCES: Final = (
    "localqueues",
    "clusterqueues",
    "cohorts",
    "resourceflavors",
    f"workloads.{GROUP}",
)
"""The kubectl resources that admission needs."""

# Topology-aware scheduling.
REQUIRED: Final = f"{GROUP}/podset-required-topology"
PREFERRED: Final = f"{GROUP}/podset-preferred-topology"
UNCONSTRAINED: Final = f"{GROUP}/podset-unconstrained-topology"
SLICE_LEVEL: Final = f"{GROUP}/podset-slice-required-topology"
SLICE_SIZE: Final = f"{GROUP}/podset-slice-size"
SLICE_LAYERS: Final = f"{GROUP}/podset-slice-required-topology-constraints"
GROUP_NAME: Final = f"{GROUP}/podset-group-name"
TOPOLOGY_SPREADING: Final = f"{GROUP}/podset-topology-spreading"
HARD_ANNOTATIONS: Final = frozenset({REQUIRED, SLICE_LEVEL, SLICE_LAYERS})
TOPOLOGY_ANNOTATIONS: Final = HARD_ANNOTATIONS | {PREFERRED, UNCONSTRAINED}
"""With any of these, Kueue assigns a pod its domain."""
WORKLOAD_ANNOTATION: Final = f"{GROUP}/workload"
"""Kueue sets it on the pods of an admitted Workload; before 0.21, only with a topology."""
POD_SET_LABEL: Final = f"{GROUP}/podset"
TOPOLOGY_GATE: Final = f"{GROUP}/topology"


def pod_group(labels: Mapping[str, str], annotations: Mapping[str, str]) -> str:
    """Return the name of a pod's group, or ''. An annotation overrides the label of the same key."""
    return annotations.get(POD_GROUP_LABEL) or labels.get(POD_GROUP_LABEL, "")


def named_workload(labels: Mapping[str, str], annotations: Mapping[str, str]) -> str:
    """Return the Workload that a pod names: a prebuilt one, or that of its group, or ''."""
    prebuilt = annotations.get(PREBUILT_LABEL) or labels.get(PREBUILT_LABEL)
    return prebuilt or pod_group(labels, annotations)


def has_gate(gates: Iterable[str]) -> bool:
    """Return whether one of a pod's scheduling gates is Kueue's."""
    return any(gate.startswith(f"{GROUP}/") for gate in gates)
