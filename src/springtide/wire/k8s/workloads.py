"""Workload objects as they are stored while the input is read; `controllers` creates their pods."""

from typing import Final, NamedTuple

import msgspec

from springtide.base.taints import NO_EXECUTE, NO_SCHEDULE, Toleration
from springtide.model.pod import PodSpec
from springtide.model.workload import DaemonSet
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.gang_links import parse_size
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE
from springtide.wire.k8s.pod_affinity import merge_label_keys
from springtide.wire.k8s.pod_specs import to_spec

REPLICAS_MAX: Final = 100_000
TEMPLATE_PATH: Final = "spec.template.spec"
CRON_JOB: Final = ("batch", "CronJob")
_NODE_CRITICAL: Final = "system-node-critical"
_NEVER_PREEMPTS: Final = "Never"

Replicated = (
    schema.Deployment
    | schema.ReplicaSet
    | schema.StatefulSet
    | schema.Job
    | schema.ReplicationController
)

_NODE_CONDITION_TAINTS: Final = (
    ("node.kubernetes.io/not-ready", NO_EXECUTE),
    ("node.kubernetes.io/unreachable", NO_EXECUTE),
    ("node.kubernetes.io/disk-pressure", NO_SCHEDULE),
    ("node.kubernetes.io/memory-pressure", NO_SCHEDULE),
    ("node.kubernetes.io/pid-pressure", NO_SCHEDULE),
    ("node.kubernetes.io/unschedulable", NO_SCHEDULE),
)
_NO_NETWORK: Final = ("node.kubernetes.io/network-unavailable", NO_SCHEDULE)


def kind_of(obj: object) -> str:
    """Return the kind of a decoded object."""
    return obj.kind if type(obj) is schema.CustomResource else type(obj).__name__


def namespace_of(metadata: schema.Metadata) -> str:
    return metadata.namespace or DEFAULT_NAMESPACE


class WorkloadKey(NamedTuple):
    """Identifies a workload within a cluster."""

    group: str
    kind: str
    namespace: str
    name: str

    @property
    def label(self) -> str:
        """Return `Kind/namespace/name`."""
        return "/".join(self[1:])


class WorkloadEntry(msgspec.Struct, frozen=True, gc=False):
    """A workload and its origin. A manifest has the `uid` of the stored object that it updates.

    The `workload` of a CronJob is the Job of its next run.
    """

    key: WorkloadKey
    workload: Replicated | schema.CustomResource
    source: str
    uid: str

    @property
    def is_manifest(self) -> bool:
        """Return whether no API server has stored this version of the workload."""
        return not self.workload.metadata.uid


def to_daemon_set(obj: schema.DaemonSet, cache: DecodeCache) -> DaemonSet:
    """Convert a DaemonSet, or raise MalformedObjectError."""
    if not obj.metadata.name:
        raise MalformedObjectError("metadata.name", "the DaemonSet has no name; set one.")
    template = obj.spec.template
    namespace = namespace_of(obj.metadata)
    spec = to_spec(template.spec, cache, path=TEMPLATE_PATH, is_manifest=True)
    return DaemonSet(
        namespace=namespace,
        name=obj.metadata.name,
        uid=obj.metadata.uid or f"DaemonSet/{namespace}/{obj.metadata.name}",
        spec=_add_daemon_tolerations(
            merge_label_keys(spec, template.metadata.labels),
            has_host_network=template.spec.host_network,
        ),
        labels=template.metadata.labels,
        annotations=template.metadata.annotations,
        is_critical=template.spec.priority_class_name == _NODE_CRITICAL
        and template.spec.preemption_policy != _NEVER_PREEMPTS,
    )


def _add_daemon_tolerations(spec: PodSpec, *, has_host_network: bool) -> PodSpec:
    taints = (*_NODE_CONDITION_TAINTS, _NO_NETWORK) if has_host_network else _NODE_CONDITION_TAINTS
    added = (Toleration(key=key, operator="Exists", effect=effect) for key, effect in taints)
    missing = tuple(entry for entry in added if entry not in spec.tolerations)
    return msgspec.structs.replace(spec, tolerations=spec.tolerations + missing)


def revision_of(entry: WorkloadEntry) -> tuple[int, str]:
    """Order the ReplicaSets of one owner. The current one is last."""
    metadata = entry.workload.metadata
    keys = "deployment.kubernetes.io/revision", "rollout.argoproj.io/revision"
    revision = max(parse_size(metadata.annotations.get(key, "")) for key in keys)
    return revision, metadata.creation_timestamp or ""
