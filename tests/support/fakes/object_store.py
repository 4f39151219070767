"""In-memory API server storage: resource versions, preconditions and a change log.

Errors have the code, reason and message of the real server.
"""

import copy
import re
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

Object = dict[str, Any]
GroupResource = tuple[str, str]
"""The group and the plural of a kind."""

NAME = re.compile(r"[a-z0-9]([-a-z0-9.]*[a-z0-9])?")

KINDS: Mapping[GroupResource, str] = {
    ("", "nodes"): "Node",
    ("", "pods"): "Pod",
    ("", "resourcequotas"): "ResourceQuota",
    ("", "events"): "Event",
    ("", "services"): "Service",
    ("", "configmaps"): "ConfigMap",
    ("", "persistentvolumes"): "PersistentVolume",
    ("", "persistentvolumeclaims"): "PersistentVolumeClaim",
    ("", "podtemplates"): "PodTemplate",
    ("autoscaling.x-k8s.io", "provisioningrequests"): "ProvisioningRequest",
    ("autoscaling.x-k8s.io", "capacitybuffers"): "CapacityBuffer",
    ("kueue.x-k8s.io", "admissionchecks"): "AdmissionCheck",
    ("kueue.x-k8s.io", "provisioningrequestconfigs"): "ProvisioningRequestConfig",
    ("storage.k8s.io", "storageclasses"): "StorageClass",
    ("resource.k8s.io", "deviceclasses"): "DeviceClass",
    ("resource.k8s.io", "resourceslices"): "ResourceSlice",
    ("resource.k8s.io", "resourceclaims"): "ResourceClaim",
    ("resource.k8s.io", "resourceclaimtemplates"): "ResourceClaimTemplate",
    ("batch.volcano.sh", "jobs"): "Job",
    ("batch", "jobs"): "Job",  # The last row of a kind is the one that its bare name means.
    ("jobset.x-k8s.io", "jobsets"): "JobSet",
    ("leaderworkerset.x-k8s.io", "leaderworkersets"): "LeaderWorkerSet",
    ("argoproj.io", "rollouts"): "Rollout",
    ("kubeflow.org", "pytorchjobs"): "PyTorchJob",
    ("apps", "deployments"): "Deployment",
    ("apps", "replicasets"): "ReplicaSet",
    ("apps", "statefulsets"): "StatefulSet",
    ("autoscaling", "horizontalpodautoscalers"): "HorizontalPodAutoscaler",
    ("policy", "poddisruptionbudgets"): "PodDisruptionBudget",
    ("coordination.k8s.io", "leases"): "Lease",
    ("scheduling.volcano.sh", "podgroups"): "PodGroup",
    ("scheduling.volcano.sh", "queues"): "Queue",
    ("springtide.io", "deviceprofiles"): "DeviceProfile",
}


class ApiStatusError(Exception):
    def __init__(
        self, code: int, reason: str, message: str, *, cause: str = "", field: str = ""
    ) -> None:
        super().__init__(message)
        self.code = code
        self.reason = reason
        self.message = message
        self.cause = cause
        self.field = field


class ObjectChange(msgspec.Struct, frozen=True, kw_only=True):
    """One change: the object before and after, None where there is none."""

    version: int
    resource: GroupResource
    before: Object | None
    after: Object | None


class ObjectStore:
    """All objects by kind, namespace and name."""

    def __init__(self) -> None:
        self.version = 100
        self.objects: dict[GroupResource, dict[tuple[str, str], Object]] = {
            resource: {} for resource in KINDS
        }
        self.log: list[ObjectChange] = []
        self.compacted = 0
        self.is_graceful = False
        self.protected: set[str] = set()
        self.listeners: list[Callable[[ObjectChange], None]] = []
        self.applied: dict[tuple[str, str], Mapping[str, Any]] = {}
        self._uids = 0

    def list_objects(self, resource: GroupResource) -> list[Object]:
        """Return the objects of a kind, by namespace and name."""
        return [obj for _, obj in sorted(self.objects.get(resource, {}).items())]

    def read(self, resource: GroupResource, namespace: str, name: str) -> Object:
        stored = self.objects[resource].get((namespace, name))
        if stored is None:
            raise ApiStatusError(404, "NotFound", f'{resource[1]} "{name}" not found')
        return stored

    def create(self, resource: GroupResource, namespace: str, obj: Object) -> Object:
        stored = copy.deepcopy(obj)
        metadata = stored.setdefault("metadata", {})
        name = metadata["name"]
        if not NAME.fullmatch(name):
            message = f'{resource[1]} "{name}" is invalid: metadata.name: Invalid value: "{name}"'
            raise ApiStatusError(422, "Invalid", message)
        if (namespace, name) in self.objects[resource]:
            raise ApiStatusError(409, "AlreadyExists", f'{resource[1]} "{name}" already exists')
        self._uids += 1
        metadata.setdefault("uid", f"uid-{self._uids}")
        if namespace:
            metadata["namespace"] = namespace
        return self._put(resource, None, stored)

    def replace(self, resource: GroupResource, namespace: str, obj: Object) -> Object:
        before = self.read(resource, namespace, obj["metadata"]["name"])
        self._check_preconditions(resource, before, obj["metadata"])
        return self._put(resource, before, {**before, **copy.deepcopy(obj)})

    def merge(self, resource: GroupResource, namespace: str, name: str, patch: Object) -> Object:
        """Merge a patch into an object."""
        before = self.read(resource, namespace, name)
        patch_metadata = patch.get("metadata", {})
        if patch_metadata.get("uid", before["metadata"]["uid"]) != before["metadata"]["uid"]:
            message = f'{resource[1]} "{name}" is invalid: metadata.uid: field is immutable'
            raise ApiStatusError(422, "Invalid", message, field="metadata.uid")
        self._check_preconditions(resource, before, patch_metadata)
        return self._put(resource, before, _merged(before, patch))

    def delete(
        self, resource: GroupResource, namespace: str, name: str, conditions: Mapping[str, str]
    ) -> Object:
        before = self.read(resource, namespace, name)
        self._check_preconditions(resource, before, conditions)
        self._record_change(resource, before, None)
        del self.objects[resource][namespace, name]
        return before

    def bind(self, namespace: str, name: str, binding: Object) -> None:
        resource = ("", "pods")
        before = self.read(resource, namespace, name)
        self._check_preconditions(resource, before, binding["metadata"])
        if node := before.get("spec", {}).get("nodeName"):
            raise ApiStatusError(409, "Conflict", f"pod {name} is already assigned to node {node}")
        patch = {"spec": {"nodeName": binding["target"]["name"]}}
        metadata = binding["metadata"]
        patch["metadata"] = {
            key: metadata[key] for key in ("annotations", "labels") if metadata.get(key)
        }
        self._put(resource, before, _merged(before, patch))

    def evict(
        self, namespace: str, name: str, conditions: Mapping[str, str], *, is_dry_run: bool = False
    ) -> None:
        """Evict a pod unless it is in `protected`. If the store `is_graceful`, it stays terminating."""
        pod = self.read(("", "pods"), namespace, name)
        if name in self.protected:
            message = "Cannot evict pod as it would violate the pod's disruption budget."
            raise ApiStatusError(429, "TooManyRequests", message, cause="DisruptionBudget")
        self._check_preconditions(("", "pods"), pod, conditions)
        if is_dry_run:
            return
        if self.is_graceful:
            terminating = {"metadata": {"deletionTimestamp": "2100-01-01T00:00:00Z"}}
            self.merge(("", "pods"), namespace, name, terminating)
        else:
            self.delete(("", "pods"), namespace, name, conditions)

    def compact(self) -> None:
        """Compact the change log."""
        self.compacted = self.version
        self.log.clear()

    def restore(self, version: int) -> None:
        """Reset the resource version as a backup restore would, keeping the objects."""
        self.version = version
        self.log.clear()

    def changes_since(self, resource: GroupResource, version: int) -> list[ObjectChange]:
        """Return what changed after a version."""
        if version < self.compacted:
            raise ApiStatusError(410, "Expired", f"too old resource version: {version}")
        return [
            change
            for change in self.log
            if change.resource == resource and change.version > version
        ]

    def _check_preconditions(
        self, resource: GroupResource, before: Object, conditions: Mapping[str, Any]
    ) -> None:
        metadata = before["metadata"]
        for field in ("uid", "resourceVersion"):
            expected = conditions.get(field)
            if expected and expected != metadata[field]:
                message = f"{resource[1]} {metadata['name']}: the {field} is {metadata[field]}"
                raise ApiStatusError(409, "Conflict", message)

    def _put(self, resource: GroupResource, before: Object | None, after: Object) -> Object:
        metadata = after["metadata"]
        uid = before["metadata"]["uid"] if before else metadata["uid"]
        stored = {
            **after,
            "metadata": {
                **metadata,
                "uid": uid,
                "resourceVersion": str(self.version + 1),
            },
        }
        self.objects[resource][metadata.get("namespace", ""), metadata["name"]] = stored
        self._record_change(resource, before, stored)
        return stored

    def _record_change(
        self, resource: GroupResource, before: Object | None, after: Object | None
    ) -> None:
        self.version += 1
        change = ObjectChange(version=self.version, resource=resource, before=before, after=after)
        self.log.append(change)
        for listener in self.listeners:
            listener(change)


def matches(labels: str, fields: str, obj: Object | None) -> bool:
    """Return whether an object matches selectors like `a=b,c!=d,e`; only fields have `!=`."""
    if obj is None:
        return False
    actual = obj["metadata"].get("labels", {})
    return all(
        actual.get(key) == value if value else key in actual for key, value in _pairs(labels)
    ) and all(
        ((_field(obj, key.removesuffix("!")) or "") == value) != key.endswith("!")
        for key, value in _pairs(fields)
    )


def _pairs(selector: str) -> list[tuple[str, str]]:
    return [
        (key, value)
        for key, _, value in (part.partition("=") for part in selector.split(",") if part)
    ]


def _field(obj: Object, path: str) -> Any:
    value: Any = obj
    for key in {"source": "source.component"}.get(path, path).split("."):
        value = value.get(key, {})
    return value


def _merged(before: Object, patch: Mapping[str, Any]) -> Object:
    merged = dict(before)
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        elif isinstance(value, Mapping):
            inner = merged.get(key)
            merged[key] = _merged(inner if isinstance(inner, dict) else {}, value)
        else:
            merged[key] = value
    return merged
