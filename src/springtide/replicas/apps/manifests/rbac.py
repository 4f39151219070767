"""Builds the members' RBAC objects. Members get no permission to scale their workload."""

from collections.abc import Sequence
from typing import Final

from springtide.replicas.apps.manifests.options import Document, ManifestOptions
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.object_names import store_object_names
from springtide.replicas.model.settings import ReplicaSettings

_GROUP: Final = "rbac.authorization.k8s.io"
_PATCHED: Final = ("get", "list", "watch", "patch")
_REPLACED: Final = ("get", "list", "watch", "update")
_READ: Final = {
    "StatefulSet": ("statefulsets", "statefulsets/scale"),
    "Deployment": ("deployments/scale",),
}
"""Read for the start ordinal and the replica count."""


def build_service_account(choices: ManifestOptions) -> Document:
    return {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": {"name": choices.service_account, "namespace": choices.namespace},
    }


def build_role(settings: ReplicaSettings, choices: ManifestOptions) -> Document:
    workload, is_observing = settings.workload, settings.knobs.mode is ControllerMode.OBSERVE
    names = store_object_names(workload.name, is_observing=is_observing)
    return {
        "apiVersion": f"{_GROUP}/v1",
        "kind": "Role",
        "metadata": _metadata(settings, choices),
        "rules": [
            # Each member watches its peers and labels its own pod.
            _rule("", ["pods"], _PATCHED),
            _rule("", ["configmaps"], _PATCHED, names=[names.status, names.records, names.values]),
            _rule("coordination.k8s.io", ["leases"], _REPLACED, names=[names.lock]),
            # RBAC cannot restrict `create` by resource name.
            _rule("", ["configmaps"], ["create"]),
            _rule("coordination.k8s.io", ["leases"], ["create"]),
            *(
                _rule("apps", resources, ["get"], names=[workload.name])
                for kind, resources in _READ.items()
                if kind == workload.kind
            ),
        ],
    }


def build_role_binding(settings: ReplicaSettings, choices: ManifestOptions) -> Document:
    metadata = _metadata(settings, choices)
    subject = {
        "kind": "ServiceAccount",
        "name": choices.service_account,
        "namespace": choices.namespace,
    }
    return {
        "apiVersion": f"{_GROUP}/v1",
        "kind": "RoleBinding",
        "metadata": metadata,
        "roleRef": {"apiGroup": _GROUP, "kind": "Role", "name": metadata["name"]},
        "subjects": [subject],
    }


def _rule(
    group: str, resources: Sequence[str], verbs: Sequence[str], *, names: Sequence[str] = ()
) -> Document:
    named = {"resourceNames": [*names]} if names else {}
    return {"apiGroups": [group], "resources": [*resources], **named, "verbs": [*verbs]}


def _metadata(settings: ReplicaSettings, choices: ManifestOptions) -> Document:
    return {"name": f"{settings.workload.name}-replicas", "namespace": choices.namespace}
