"""The hashes in the autoscaler's status ConfigMap, which must be the same in every release.

Each is the first 12 hex digits of the SHA-256 of compact JSON, in which maps are sorted by key.

| Hash of | Covers |
| --- | --- |
| a template's source, `v2-…` | the group's labels, taints, allocatable, ResourceSlices and instance type, and the devices in the spec of its own profile |
| a mismatch's source, `v2-…` | the same, and the taints that the user has the group ignore |
| a workload | the namespace, the owner's kind and name without its last digits, and the pod's spec |

Two earlier forms of a source are accepted, and the caller stores the current hash instead:

- Release 0.2.0 wrote sources without a prefix, which covered every profile with its status.
- Before 0.3.0, a NodeGroups entry replaced the provider's template instead of extending it. Such a
  source covers the group's `former_template`. Set that whenever the same settings come to give
  another template.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base import selectors
from springtide.base.quantity import Quantity
from springtide.base.taints import Taint, Toleration
from springtide.engine.templates.device_profiles import profile_of
from springtide.engine.templates.sanitize import TRANSIENT_TAINTS, mirror_labels
from springtide.model import device, pod, pod_affinity, resource_slices, volumes
from springtide.model.device_profile import DeviceProfile
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup

_VERSION_PREFIX: Final = "v2-"
HASHED_FIELDS: Final[Mapping[type, str]] = {
    Quantity: "nano format scale",
    Taint: "key value effect",
    Toleration: "key operator value effect",
    selectors.Selector: "requirements is_nothing",
    selectors.Requirement: "key operator values",
    selectors.LabelSelector: "match_labels match_expressions",
    selectors.LabelSelectorRequirement: "key operator values",
    selectors.NodeSelectorTerm: "expressions fields",
    selectors.NodeSelectorRequirement: "key operator values",
    DeviceProfile: "name selector devices last_verified homogeneity on_mismatch "
    "registration_timeout_s degraded device_slices",
    device.Device: "id index slots memory_mib cores type numa mode is_healthy is_cordoned "
    "mig_profiles links network attributes status",
    device.MigProfile: "name memory_mib cores slices placements",
    device.MigPlacement: "start size",
    resource_slices.ResourceSlice: "name driver pool generation slice_count scope is_per_device "
    "devices shared_counters",
    resource_slices.SliceDevice: "name attributes capacity consumes scope taints allows_multiple "
    "binds_to_node binding_conditions binding_failure_conditions is_partial",
    resource_slices.NodeScope: "node_name is_everywhere terms",
    resource_slices.VersionAttribute: "text",
    resource_slices.DeviceCapacity: "name value policy",
    resource_slices.CapacityRequestPolicy: "default values range",
    resource_slices.RequestRange: "low high step",
    resource_slices.CounterSet: "name counters",
    pod.PodSpec: "containers init_containers overhead requests limits node_selector "
    "required_node_terms tolerations scheduler_name priority may_preempt scheduling_gates volumes "
    "required_features neighbours device_claims fields",
    pod.Container: "name requests limits host_ports is_sidecar",
    pod.HostPort: "host_ip protocol port",
    pod.PodClaim: "name claim template",
    pod_affinity.InterPodConstraints: "spread affinity anti_affinity preferred_affinity "
    "preferred_anti_affinity",
    pod_affinity.SpreadConstraint: "max_skew topology_key is_hard selector domains_min "
    "honors_affinity honors_taints match_label_keys",
    pod_affinity.AffinityTerm: "topology_key selector namespaces namespace_selector "
    "match_label_keys mismatch_label_keys",
    volumes.ClaimVolume: "claim",
    volumes.EphemeralVolume: "volume",
    volumes.DiskVolume: "kind name pool monitors is_read_only",
}
"""The keys of each record's JSON object, in order. This is a format: add and remove no key.

If a field is renamed, write `key:new_name`.
"""


def own_profile(group: NodeGroup, profiles: Sequence[DeviceProfile]) -> DeviceProfile | None:
    """Return the profile that the group names, or that selects its description.

    The labels of its real nodes do not count, or the result would change when the last one leaves.
    """
    node = group.template or Node(name="")
    node = replace(node, labels=mirror_labels(node.labels))
    profile = profile_of(node, profiles, group_profile=group.profile)
    return profile if isinstance(profile, DeviceProfile) else None


def template_source(group: NodeGroup, profiles: Sequence[DeviceProfile]) -> str:
    """Return the hash of what describes the group while a template is learned."""
    return _VERSION_PREFIX + _hash(_description(group, profiles))


def mismatch_source(group: NodeGroup, profiles: Sequence[DeviceProfile]) -> str:
    """Return the hash of what describes the group while a new node does not help."""
    ignored = sorted(set(group.ignored_taints).difference(TRANSIENT_TAINTS))
    return _VERSION_PREFIX + _hash(_description(group, profiles), ignored)


def is_template_source(stored: str, group: NodeGroup, profiles: Sequence[DeviceProfile]) -> bool:
    """Return whether a stored hash, of any release, is that of today's settings."""
    return any(_is_template_source(stored, form, profiles) for form in _forms(group))


def is_mismatch_source(stored: str, group: NodeGroup, profiles: Sequence[DeviceProfile]) -> bool:
    """Return whether a stored hash, of any release, is that of today's settings."""
    return any(_is_mismatch_source(stored, form, profiles) for form in _forms(group))


def _forms(group: NodeGroup) -> Iterator[NodeGroup]:
    yield group
    if group.former_template is not None:
        yield replace(group, template=group.former_template)


def _is_template_source(stored: str, group: NodeGroup, profiles: Sequence[DeviceProfile]) -> bool:
    if stored.startswith(_VERSION_PREFIX):
        return stored == template_source(group, profiles)
    node = group.template
    described = node and (node.labels, node.taints, node.allocatable, node.device_slices)
    return stored == _hash(described, group.instance_type, group.profile, profiles)


def _is_mismatch_source(stored: str, group: NodeGroup, profiles: Sequence[DeviceProfile]) -> bool:
    if stored.startswith(_VERSION_PREFIX):
        return stored == mismatch_source(group, profiles)
    node = group.template
    described = node and (node.labels, node.taints, node.allocatable)
    ignored = group.ignored_taints
    return stored == _hash(described, group.instance_type, group.profile, ignored, profiles)


@lru_cache(maxsize=16_384)
def workload_key(namespace: str, owner: pod.Owner | None, spec: pod.PodSpec) -> str:
    """Return a key that a pod shares with its replacements, and with the next Job of a CronJob."""
    return _hash(namespace, owner and (owner.kind, owner.name.rstrip("0123456789")), spec)


def _description(group: NodeGroup, profiles: Sequence[DeviceProfile]) -> tuple[object, ...]:
    node, profile = group.template or Node(name=""), own_profile(group, profiles)
    allocatable = {name: quantity.milli() for name, quantity in node.allocatable}
    devices = profile and (profile.devices, profile.device_slices)
    return node.labels, node.taints, allocatable, node.device_slices, group.instance_type, devices


def _hash(*values: object) -> str:
    return hashlib.sha256(msgspec.json.encode(_project(values))).hexdigest()[:12]


def _project(value: object) -> object:
    """Return the value with only the hashed fields of its records."""
    if isinstance(value, tuple | list):
        return [_project(item) for item in value]
    if isinstance(value, dict):
        return dict(sorted(value.items()))
    if not isinstance(value, msgspec.Struct):
        return value
    projected = {}
    for field in HASHED_FIELDS[type(value)].split():
        key, _, new_name = field.partition(":")
        projected[key] = _project(getattr(value, new_name or key))
    return projected
