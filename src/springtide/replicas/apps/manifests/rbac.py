"""Builds the members' RBAC objects. Only with `scaler: leader` may they scale their workload."""

from collections.abc import Sequence
from typing import Final

from springtide.replicas.apps.manifests.options import Document, ManifestOptions, object_name
from springtide.replicas.apps.manifests.policy import POLICY, policy_mark, policy_name
from springtide.replicas.model.object_names import store_object_names
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.model.workload import WorkloadIdentity

_GROUP: Final = "rbac.authorization.k8s.io"
_PATCH_VERBS: Final = ("get", "list", "watch", "patch")
_UPDATE_VERBS: Final = ("get", "list", "watch", "update")
_READ_RESOURCES: Final = {
    "StatefulSet": ("statefulsets", "statefulsets/scale"),
    "Deployment": ("deployments/scale",),
}
"""Read for the start ordinal and the replica count."""


def build_service_account(options: ManifestOptions) -> Document:
    return {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": object_name(options.service_account, options),
    }


def has_policy(settings: ReplicaSettings, options: ManifestOptions) -> bool:
    """Return whether the admission policy is printed, which takes a bound Role that may write.

    Whoever binds the Role by hand does so because the application needs the token too.
    """
    if not {POLICY, "Role", "RoleBinding"}.isdisjoint(options.without):
        return False
    return any("patch" in rule["verbs"] for rule in _rules(settings, options))


def build_role(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    rules = _rules(settings, options)
    if has_policy(settings, options):
        mark = policy_mark(policy_name(settings.workload.name, options.namespace))
        rules.append(_rule("", ["pods"], ["update"], names=[mark]))
    return {
        "apiVersion": f"{_GROUP}/v1",
        "kind": "Role",
        "metadata": _metadata(settings, options),
        "rules": rules,
    }


def _rules(settings: ReplicaSettings, options: ManifestOptions) -> list[Document]:
    if options.is_light:
        return _light_rules(settings, options)
    if options.in_cluster:
        return _member_rules(settings)
    # The hook of a member on etcd asks whether its pod is deleted.
    return [_rule("", ["pods"], ["get"])]


def _light_rules(settings: ReplicaSettings, options: ManifestOptions) -> list[Document]:
    """The sidecar reads its own pod, and annotates it.

    A StatefulSet ignores costs. The marks for `doctor` alone do not justify giving `patch` to its server.
    """
    writes = settings.workload.kind == "Deployment" or options.has_private_token
    return [_rule("", ["pods"], ["get", "patch"] if writes else ["get"])]


def _member_rules(settings: ReplicaSettings) -> list[Document]:
    workload = settings.workload
    # While a change of the mode rolls out, the old pods and the new ones share this Role.
    active = store_object_names(workload.name)
    observed = store_object_names(workload.name, is_observing=True)
    config_maps = [active.status, active.records, active.values, observed.status]
    return [
        # Each member watches its peers and labels its own pod.
        _rule("", ["pods"], _PATCH_VERBS),
        _rule("", ["configmaps"], _PATCH_VERBS, names=config_maps),
        _rule("coordination.k8s.io", ["leases"], _UPDATE_VERBS, names=[active.lock, observed.lock]),
        # RBAC cannot restrict `create` by resource name, so the policy does.
        _rule("", ["configmaps"], ["create"]),
        _rule("coordination.k8s.io", ["leases"], ["create"]),
        *(
            _rule("apps", resources, ["get"], names=[workload.name])
            for kind, resources in _READ_RESOURCES.items()
            if kind == workload.kind
        ),
        # A pod that `minReplicas` keeps must not be drained.
        _rule("autoscaling", ["horizontalpodautoscalers"], ["get"], names=[workload.name]),
        *(_scaling_rules(workload) if settings.leader_scales else []),
    ]


def _scaling_rules(workload: WorkloadIdentity) -> list[Document]:
    return [
        _rule("apps", [f"{workload.kind.lower()}s/scale"], ["patch"], names=[workload.name]),
        # Another autoscaler, and a Service that ignores the labels, may have any name.
        _rule("autoscaling", ["horizontalpodautoscalers"], ["list"]),
        _rule("", ["services"], ["list"]),
        _rule("", ["events"], ["create", "patch"]),
    ]


def build_role_binding(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    metadata = _metadata(settings, options)
    subject = {"kind": "ServiceAccount", **object_name(options.service_account, options)}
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
    restriction = {"resourceNames": [*names]} if names else {}
    return {"apiGroups": [group], "resources": [*resources], **restriction, "verbs": [*verbs]}


def _metadata(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    # In a move to etcd, the small Role must not overwrite the one that the old pods need.
    suffix = "replicas" if options.in_cluster else "replicas-hook"
    return object_name(f"{settings.workload.name}-{suffix}", options)
