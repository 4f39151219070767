"""What KubeRay adds to a cluster spec when the Ray autoscaler is enabled."""

from typing import Final

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.table import WorkloadKind

GROUP: Final = "ray.io"
_AUTOSCALER_RESOURCES: Final = {"limits": {"cpu": "500m", "memory": "512Mi"}}

# Snapshots keep these paths and values, which this module reads.
SNAPSHOT_PATHS: Final = (
    "clusterSelector", "enableInTreeAutoscaling", "autoscalerOptions",
)  # fmt: skip


def resolve(root: Field, row: WorkloadKind) -> Field:
    """Add the autoscaler sidecar, and lower each group's gang minimum to its `minReplicas`."""
    head = root[row.roles[0].path]
    cluster = root[head.path.rpartition(".")[0]]
    if root["spec.clusterSelector"].mapping():
        # The job runs on a cluster that exists.
        spec = root["spec"].mapping() | {"rayClusterSpec": None}
        return Field(root.mapping() | {"spec": spec})
    if not head.mapping():
        raise MalformedObjectError(head.path, "required field is missing; add it.")
    if not cluster["enableInTreeAutoscaling"].typed(bool, default=False):
        return root
    resources = cluster["autoscalerOptions.resources"].requirements() or _AUTOSCALER_RESOURCES
    containers = [field.value for field in head.select("template.spec.containers.*")]
    containers.append({"name": "autoscaler", "resources": resources})
    patch = nest("headGroupSpec.template.spec.containers", containers)
    patch["workerGroupSpecs"] = [
        group.mapping()
        | {"gangMinimum": group["minReplicas"].count(0) * group["numOfHosts"].count(1)}
        for group in cluster.select("workerGroupSpecs.*")
    ]
    return Field(merge(root.value, nest(cluster.path, patch)))
