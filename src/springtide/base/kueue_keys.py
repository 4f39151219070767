"""The API groups, labels, annotations and gates that Kueue uses."""

from collections.abc import Iterable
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
DEFAULT_QUEUE: Final = "default"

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
HARD_ANNOTATIONS: Final = frozenset({REQUIRED, SLICE_LEVEL, SLICE_LAYERS})
TOPOLOGY_ANNOTATIONS: Final = HARD_ANNOTATIONS | {PREFERRED, UNCONSTRAINED}
"""With any of these, Kueue assigns a pod its domain."""
WORKLOAD_ANNOTATION: Final = f"{GROUP}/workload"
"""Kueue sets it on the pods of a Workload to which it has assigned domains."""
POD_SET_LABEL: Final = f"{GROUP}/podset"
TOPOLOGY_GATE: Final = f"{GROUP}/topology"


def has_gate(gates: Iterable[str]) -> bool:
    """Return whether one of a pod's scheduling gates is Kueue's."""
    return any(gate.startswith(f"{GROUP}/") for gate in gates)
