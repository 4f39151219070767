"""The fields that each of the chart's accounts may change, for the chart's admission policy.

A field is a path such as `metadata.labels.KEY`, in which `*` stands for any text without a slash.
An item of a list is named by its key and effect if it is a taint, and by its type if it is a condition.
"""

from collections import defaultdict

from springtide.base.annotations import BIND_PHASE
from springtide.model.workload import HASH_LABEL
from springtide.state.marks import LASTING_KEYS, MARKS
from springtide.wire.k8s.claim_patches import BOUND_BY_CONTROLLER, CLAIM_FINALIZER
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.job_tracking import TRACKING_FINALIZER
from springtide.wire.k8s.storage import SELECTED_NODE

PATHS = {
    "label": "metadata.labels.{}",
    "annotation": "metadata.annotations.{}",
    # NoExecute would evict pods.
    "taint": "spec.taints.{}:*NoSchedule",
}
NOMINATION = "status.nominatedNodeName"
TRACKING = f"metadata.finalizers.{TRACKING_FINALIZER}"
SUSPENSION = {row.kind: [row.suspend] for row in TABLE if row.is_saved_by_suspension}
# What kube-scheduler writes. It runs under the extender's account, and the gang scheduler does the same.
SCHEDULING = {
    "Pod": [
        NOMINATION,
        "status.conditions.PodScheduled",
        "status.conditions.DisruptionTarget",
        "status.extendedResourceClaimStatus",
    ],
    # The API server copies these from the node to the Binding.
    "Binding": [f"metadata.labels.topology.kubernetes.io/{key}" for key in ("zone", "region")],
    "PersistentVolume": ["spec.claimRef", f"metadata.annotations.{BOUND_BY_CONTROLLER}"],
    "PersistentVolumeClaim": [f"metadata.annotations.{SELECTED_NODE}"],
    "ResourceClaim": [
        f"metadata.finalizers.{CLAIM_FINALIZER}",
        "status.allocation",
        "status.devices",
        "status.reservedFor",
    ],
    "PodGroup": ["status.*"],
}
ONLY_KUBE_SCHEDULER = {
    "Pod": [
        # It has made room for the resize of a running pod, or found that it cannot.
        "status.conditions.SchedulerEvaluationCompleted",
        # The CPU and memory of a pod's devices, under their names before and since 1.38.
        "status.nodeAllocatableResourceClaimStatuses",
        "status.extraNodeAllocatableResources",
    ]
}
OTHER_FIELDS = {
    "extender": [SCHEDULING, ONLY_KUBE_SCHEDULER],
    "gang": [
        SCHEDULING,
        SUSPENSION,
        {"Pod": [TRACKING], "Job": ["status.conditions.FailureTarget"]},
    ],
    "autoscaler": [{"Pod": [NOMINATION]}],
    # The provider kwok plays the device plugins of its nodes.
    "kwok": [
        {
            "Pod": [f"metadata.annotations.{BIND_PHASE}"],
            "Node": [
                "metadata.annotations.*",
                "metadata.annotations.*/*",
                "status.allocatable",
                "status.capacity",
            ],
        }
    ],
    "cleanup": [SUSPENSION, {"Pod": [NOMINATION, TRACKING, f"metadata.labels.{HASH_LABEL}"]}],
}


def account_fields():
    """Return the fields by account and by kind."""
    fields = {account: defaultdict(set) for account in OTHER_FIELDS}
    for account, kind, path in _marked_fields():
        fields[account][kind].add(path)
    for account, tables in OTHER_FIELDS.items():
        for table in tables:
            for kind, paths in table.items():
                fields[account][kind].update(paths)
    # The API server copies the labels and annotations of a Binding to its pod.
    for account in ("extender", "gang"):
        fields[account]["Binding"] |= {
            path
            for path in fields[account]["Pod"]
            if path.startswith("metadata.") and HASH_LABEL not in path
        }
    return {
        account: {kind: sorted(paths) for kind, paths in kinds.items()}
        for account, kinds in fields.items()
    }


def _marked_fields():
    for mark in MARKS:
        for kind in mark.kinds:
            for key in (mark.key, *mark.covers):
                yield mark.server, kind, PATHS[mark.field].format(key)
                yield "cleanup", kind, PATHS[mark.field].format(key)
    for item in LASTING_KEYS:
        if item.writer in OTHER_FIELDS and not item.is_set_at_creation:
            for key in item.patterns.split():
                yield item.writer, item.kind, PATHS[item.field].format(key)
