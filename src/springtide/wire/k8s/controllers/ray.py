"""What KubeRay adds to a cluster spec: containers, labels, and the settings of its PodGroup."""

import re
from typing import Any, Final

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.table import RAY_WAITER, SUBMITTER_RESOURCES, WorkloadKind

GROUP: Final = "ray.io"
_WAITER_RESOURCES: Final = {"limits": {"cpu": "200m", "memory": "256Mi"}}
_AUTOSCALER_RESOURCES: Final = {"limits": {"cpu": "500m", "memory": "512Mi"}}
_QUEUE: Final = 'metadata.labels["volcano.sh/queue-name"]'
_MODE: Final = 'metadata.labels["volcano.sh/network-topology-mode"]'
_TIER: Final = 'metadata.labels["volcano.sh/network-topology-highest-tier-allowed"]'

# Snapshots keep these paths and values, which this module reads.
SNAPSHOT_PATHS: Final = (
    "clusterSelector", "enableInTreeAutoscaling", "autoscalerOptions", "SidecarMode", _MODE, _TIER,
)  # fmt: skip


def resolve(root: Field, row: WorkloadKind) -> Field:
    """Complete the templates; with the autoscaler, a group's gang minimum is its `minReplicas`."""
    head = root[row.roles[0].path]
    cluster = root[head.path.rpartition(".")[0]]
    if root["spec.clusterSelector"].mapping():
        # The job runs on a cluster that exists.
        spec = root["spec"].mapping() | {"rayClusterSpec": None}
        return Field(root.mapping() | {"spec": spec})
    if not head.mapping():
        raise MalformedObjectError(head.path, "required field is missing; add it.")
    root = _with_volcano_settings(root)
    groups = [Field(_completed(item), item.path) for item in cluster.select("workerGroupSpecs.*")]
    sidecars, patch = [], {"workerGroupSpecs": [group.value for group in groups]}
    if root["spec.submissionMode"].value == "SidecarMode":
        sidecars.append({"name": "ray-job-submitter", "resources": SUBMITTER_RESOURCES})
    if cluster["enableInTreeAutoscaling"].typed(bool, default=False):
        resources = cluster["autoscalerOptions.resources"].requirements() or _AUTOSCALER_RESOURCES
        sidecars.append({"name": "autoscaler", "resources": resources})
        patch["workerGroupSpecs"] = [
            group.mapping()
            | {"gangMinimum": group["minReplicas"].count(0) * group["numOfHosts"].count(1)}
            for group in groups
        ]
    containers = [field.value for field in head.select("template.spec.containers.*")]
    patch |= nest("headGroupSpec.template.spec.containers", [*containers, *sidecars])
    return Field(merge(root.value, nest(cluster.path, patch)))


def _completed(group: Field) -> Any:
    """Add a group's labels and the init container of its pods, as `DefaultWorkerPodTemplate`."""
    main = next(iter(group.select("template.spec.containers.*")), Field(None))
    copied = {key: main[key].value for key in ("image", "securityContext") if main[key].value}
    waiter = {"name": RAY_WAITER, "resources": _WAITER_RESOURCES, **copied}
    earlier = [field.value for field in group.select("template.spec.initContainers.*")]
    template = nest("metadata.labels", group["labels"].mapping())
    template |= nest("spec.initContainers", [*earlier, waiter])
    return merge(group.mapping(), {"template": template})


def selected_cluster(root: Field) -> str:
    """Return the name of the existing RayCluster that a RayJob runs on, or ''."""
    return root['spec.clusterSelector["ray.io/cluster"]'].text()


def _with_volcano_settings(root: Field) -> Field:
    spec: dict[str, object] = {"queue": root[_QUEUE].text()}
    if mode := root[_MODE].text():
        tier = root[_TIER].text()
        if tier and not re.fullmatch(r"[0-9]{1,9}", tier):
            raise MalformedObjectError(_TIER, "the tier is not a number; use one such as 1.")
        spec["networkTopology"] = {"mode": mode} | (
            {"highestTierAllowed": int(tier)} if tier else {}
        )
    return Field(merge(root.value, {"spec": spec}))
