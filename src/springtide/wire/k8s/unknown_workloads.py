"""Detects objects that must not be ignored silently: misspelt kinds and unsupported workloads."""

from collections.abc import Container, Iterable
from difflib import SequenceMatcher
from functools import lru_cache
from typing import Final

from springtide.model.problem import InputProblem
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.api_resources import REPORT_RESOURCES
from springtide.wire.k8s.custom_objects import CustomObject
from springtide.wire.k8s.kinds import supported_kinds
from springtide.wire.k8s.pool_kinds import POOL_KINDS

_SIMILAR: Final = 0.85
_TYPOS_MAX: Final = 2
_SIZES: Final = frozenset({"requests", "limits", "cpu", "memory", "gpu"})
# Kinds with these endings describe or check pods without running them.
_PASSIVE: Final = ("Template", "Policy", "Runtime", "Config", "Definition", "Revision")

# Further endings, and API groups, of common custom resources that run no pods.
_NO_PODS: Final = (
    *_PASSIVE,
    *("Binding", "Certificate", "Class", "Configuration", "Issuer", "Monitor"),
    *("Monitoring", "Probe", "Profile", "Queue", "Role", "Route", "Rule", "Rules", "Secret"),
    *("SecretStore", "Constraints", "Dashboard", "Topology"),
)
_NO_POD_GROUPS: Final = (
    *("cert-manager.io", "cilium.io", "external-secrets.io", "gatekeeper.sh", "istio.io"),
    *("keda.sh", "kueue.x-k8s.io", "kyverno.io", "networking.gke.io", "projectcalico.org"),
    *("topology.volcano.sh", "traefik.io", "inference.networking.x-k8s.io", "elbv2.k8s.aws"),
    *("cnrm.cloud.google.com", "services.k8s.aws", "karpenter.k8s.aws", "karpenter.sh"),
)


@lru_cache(maxsize=1024)
def misspelling(group: str, kind: str) -> MalformedObjectError | None:
    """Return the error if this is nearly a supported kind, or one in the wrong built-in group."""
    lower = kind.lower()
    is_list = "." not in group and lower.endswith("list") and not kind.endswith("List")
    if is_list or (kind and not (kind.isascii() and kind.replace("-", "").isalnum())):
        reason = f'"{kind}" is not a valid kind; check its case and characters.'
        return MalformedObjectError("kind", reason)
    # A ConfigMap without a known configuration is unknown too, but not misspelt.
    config_map = set() if kind == "ConfigMap" else {("", "ConfigMap")}
    for known_group, name in sorted(
        supported_kinds() | POOL_KINDS | config_map, key=lambda pair: (pair[0] != group, pair)
    ):
        if ("." in group and group != known_group) or abs(len(kind) - len(name)) > _TYPOS_MAX:
            continue
        if kind == name:
            prefix = f"{known_group}/VERSION" if known_group else "v1"
            return MalformedObjectError("apiVersion", f"this API has no {kind}; write {prefix}.")
        is_transposed = sorted(lower) == sorted(name.lower())
        if is_transposed or SequenceMatcher(None, lower, name.lower()).ratio() >= _SIMILAR:
            return MalformedObjectError("kind", f'"{kind}" is not a known kind; write "{name}".')
    return None


def may_run_pods(data: bytes) -> bool:
    """Return whether an object is worth decoding for `runs_pods`."""
    return b'"container' in data


def runs_pods(kind: str, spec: object) -> bool:
    """Return whether an object of an unsupported kind carries a pod template that it would run."""
    # A Workload mirrors a job, and is never the source of its pods.
    if kind == "Workload" or kind.endswith(_PASSIVE):
        return False
    stack = [("", spec)]
    while stack:
        key, value = stack.pop()
        if isinstance(value, list):
            stack.extend((key, item) for item in value)
        elif isinstance(value, dict):
            if key in {"containers", "container"} and value.keys() & {"image", "resources"}:
                return True
            stack.extend(value.items())
    return False


def _has_size(kind: str, spec: object, depth: int = 0) -> bool:
    """Return whether a spec sizes pods of its own, near its top, whatever its kind is called."""
    if kind.endswith(("Template", "Policy")) or not isinstance(spec, dict) or depth > 1:
        return False
    resources = spec.get("resources")
    return (
        isinstance(spec.get("replicas"), int)
        or (isinstance(resources, dict) and not _SIZES.isdisjoint(resources))
        or any(_has_size(kind, value, depth + 1) for value in spec.values())
    )


def unknown_manifests(
    objects: Iterable[CustomObject], reported: Container[str]
) -> tuple[list[InputProblem], list[str]]:
    """Return a problem for each manifest whose operator may start pods, and a note on the others.

    A stored object is represented by its pods. Objects with a name in `reported` are skipped.
    """
    problems, harmless = [], set[str]()
    report_kinds = {(resource.group, resource.kind) for resource in REPORT_RESOURCES}
    for item in objects:
        kind = item.resource.kind
        if not item.is_manifest or item.name in reported or (item.group, kind) in report_kinds:
            continue
        is_passive = kind.endswith(_NO_PODS) and not _has_size(kind, item.spec)
        if is_passive or item.group.endswith(_NO_POD_GROUPS) or not item.spec:
            harmless.add(kind)
            continue
        message = (
            f"{kind}.{item.group} is not a known kind, and its operator may start pods. Pass those "
            "pods as a Job or Deployment, or apply it and read the cluster again."
        )
        problems.append(
            InputProblem(
                source=item.source,
                object=item.name,
                field="kind",
                message=message,
                is_blocking=True,
            )
        )
    note = f"Manifests that are assumed to start no pods: {', '.join(sorted(harmless))}."
    return problems, [note] if harmless else []
