"""Builds the admission policy that narrows the members' Role where RBAC cannot.

A Role cannot name the pods of a ReplicaSet, the fields of a patch, or the objects to be created.

The policy finds its accounts by a mark in that Role: the right to update a pod whose name no pod
can have. A token cannot shed the mark without losing the Role, and the mark follows the Role into
any namespace. It is an ordinary right, so whoever may edit pods may also grant it.
"""

from collections.abc import Iterable, Iterator
from hashlib import sha256
from typing import Final

import msgspec

from springtide.model.deletion_costs import (
    COST_ANNOTATION,
    LOAD_COST_ANNOTATION,
    MANAGED_COST_ANNOTATION,
)
from springtide.replicas.apps.manifests.options import Document, ManifestOptions
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.wire.pod_marks import DRAINED_AT, UNCOUNTED, WORK_LEFT
from springtide.replicas.wire.pods import ANNOTATION

POLICY: Final = "ValidatingAdmissionPolicy"
POLICY_BINDING: Final = "ValidatingAdmissionPolicyBinding"
OWN_LABELS: Final = (TARGET_LABEL, READY_LABEL)
OWN_ANNOTATIONS: Final = (
    COST_ANNOTATION,
    LOAD_COST_ANNOTATION,
    MANAGED_COST_ANNOTATION,
    UNCOUNTED,
    DRAINED_AT,
    WORK_LEFT,
    ANNOTATION,
)
PEER_ANNOTATIONS: Final = (COST_ANNOTATION,)

_API_VERSION: Final = "admissionregistration.k8s.io/v1"
_NAME_LENGTH_MAX: Final = 253
_PODS: Final = "authorizer.group('').resource('pods').namespace(request.namespace)"


def policy_name(workload: str, namespace: str) -> str:
    """Return the name of a workload's policy and binding, which belong to no namespace.

    Without a namespace, workloads of one name get the same policy, which covers them all.
    """
    name = f"springtide-replicas-{workload}"
    if namespace:
        name = f"springtide-replicas.{namespace}.{workload}"
    if len(name) > _NAME_LENGTH_MAX:
        return f"springtide-replicas.{sha256(name.encode()).hexdigest()[:32]}"
    return name


def policy_mark(name: str) -> str:
    """Return the pod name that marks a Role for this policy. The colon keeps it from being real."""
    return f"limited-by:{name}"


def build_policy(name: str) -> Document:
    """Return the policy. It is the same in every mode, because it asks RBAC what is the member's."""
    return {
        "apiVersion": _API_VERSION,
        "kind": POLICY,
        "metadata": {"name": name},
        "spec": {
            "failurePolicy": "Fail",
            "matchConstraints": {
                "resourceRules": [
                    _resource_rule("", "pods", "UPDATE"),
                    _resource_rule("", "configmaps", "CREATE"),
                    _resource_rule("coordination.k8s.io", "leases", "CREATE"),
                ]
            },
            "matchConditions": [{"name": "has-mark", "expression": _has_mark(name)}],
            "variables": [{"name": key, "expression": text} for key, text in _variables().items()],
            "validations": [
                {"message": message, "reason": "Forbidden", "expression": text}
                for message, text in _validations().items()
            ],
        },
    }


def build_policy_binding(name: str) -> Document:
    return {
        "apiVersion": _API_VERSION,
        "kind": POLICY_BINDING,
        "metadata": {"name": name},
        "spec": {"policyName": name, "validationActions": ["Deny"]},
    }


def policy_notes(workload: str, options: ManifestOptions, *, is_own_account: bool) -> Iterator[str]:
    """Say whom the policy limits, and how to do without it."""
    name = policy_name(workload, options.namespace)
    holder = f"every user of the account {options.service_account}"
    if is_own_account:
        holder = "the sidecar"
    yield f"The policy {name} limits {holder} to its own pod, ConfigMaps and Leases."
    if not options.namespace:
        yield f"Workloads named {workload} in other namespaces share it, unless you pass --namespace."
    yield (
        f"If you may not create it, pass --without {POLICY}; a stolen token can then run code in "
        "any pod of the namespace."
    )


def _has_mark(name: str) -> str:
    """This runs for everybody's requests, so it reads no field that may be missing."""
    return (
        # Most requests end here, without a call of the authorizer.
        "request.userInfo.?username.orValue('')"
        ".startsWith('system:serviceaccount:' + request.namespace + ':') && "
        f"{_PODS}.name({_literal(policy_mark(name))}).check('update').allowed() && "
        # Whoever may update every pod passes that check too, and has the right from another role.
        f"!{_PODS}.check('update').allowed()"
    )


def _variables() -> dict[str, str]:
    """A variable is evaluated only when it is used."""
    return {
        "isPod": "request.resource.resource == 'pods'",
        # `dyn` keeps the type check from warning that a ConfigMap has no spec.
        "old": "dyn(oldObject)",
        "new": "dyn(object)",
        "tokenPods": "request.userInfo.?extra[?'authentication.kubernetes.io/pod-uid'].orValue([])",
        "isOwn": "variables.old.metadata.uid in variables.tokenPods",
        # A Deployment's leader sets the costs of all its pods, also of those from before the
        # sidecar. Only the full mode's Role may read a scale, and only its own workload's.
        "isPeer": (
            "size(variables.tokenPods) > 0 && "
            "variables.old.metadata.?ownerReferences.orValue([]).exists(owner, "
            "owner.kind == 'ReplicaSet' && string(owner.name).contains('-') && "
            "authorizer.group('apps').resource('deployments').subresource('scale')"
            ".namespace(request.namespace)"
            ".name(string(owner.name).substring(0, string(owner.name).lastIndexOf('-')))"
            ".check('get').allowed())"
        ),
        "labels": "[variables.old, variables.new].map(pod, pod.metadata.?labels.orValue({}))",
        "annotations": (
            "[variables.old, variables.new].map(pod, pod.metadata.?annotations.orValue({}))"
        ),
        "target": (
            "authorizer.group(request.resource.group).resource(request.resource.resource)"
            ".namespace(request.namespace).name(object.metadata.name)"
        ),
    }


def _validations() -> dict[str, str]:
    """Return each expression by its message."""
    kept = ("spec", "metadata.?generateName", "metadata.?ownerReferences", "metadata.?finalizers")
    on_pods = {
        "its own pod, with that pod's token": "variables.isOwn || variables.isPeer",
        "labels and annotations": " && ".join(
            f"variables.new.{field} == variables.old.{field}" for field in kept
        ),
        "its own labels": _changes_only("labels", OWN_LABELS, ()),
        "its own annotations, and the deletion cost of a peer": _changes_only(
            "annotations", OWN_ANNOTATIONS, PEER_ANNOTATIONS
        ),
    }
    validations = {
        f"A Springtide sidecar may change only {what}.": f"!variables.isPod || ({text})"
        for what, text in on_pods.items()
    }
    # The Role names these objects for the other verbs. So two workloads may share an account.
    validations["A Springtide sidecar may create only what its Role lets it change."] = (
        "variables.isPod || variables.target.check('patch').allowed() || "
        "variables.target.check('update').allowed()"
    )
    return validations


def _changes_only(field: str, own: Iterable[str], of_peer: Iterable[str]) -> str:
    return (
        f"variables.{field}.all(side, side.all(key, "
        f"variables.{field}[0][?key] == variables.{field}[1][?key] || "
        f"key in (variables.isOwn ? {_literal([*own])} : {_literal([*of_peer])})))"
    )


def _resource_rule(group: str, resource: str, operation: str) -> Document:
    return {
        "apiGroups": [group],
        "apiVersions": ["v1"],
        "resources": [resource],
        "operations": [operation],
    }


def _literal(value: str | list[str]) -> str:
    """CEL reads JSON's strings and lists, so a name from the input stays text."""
    return msgspec.json.encode(value).decode()
