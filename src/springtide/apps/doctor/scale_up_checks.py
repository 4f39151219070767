"""Reports an autoscaler that does not work, and scale-ups that fail."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.doctor.report import Finding
from springtide.apps.groups import resolve_groups
from springtide.base.formatting import join_truncated
from springtide.wire.autoscaler_status import (
    WRITER,
    AutoscalerStatus,
    Scope,
    current_status,
    is_stale,
)
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import DocumentError
from springtide.wire.k8s.installation import Deployment

CHECK: Final = "autoscaler"


def check_status(
    decoded: DecodedInput, installed: Sequence[Deployment], now_s: float
) -> Iterator[Finding]:
    """Yield why an autoscaler has paused, or leaves out a group or buffer.

    A current status shows that it runs. Its Deployment may be in a management cluster.
    """
    labels = {d.metadata.namespace: d.label for d in installed if d.component == "autoscaler"}
    for namespace, name, status in _current_statuses(decoded, now_s):
        remedy = f"Correct that, and check with springtide autoscaler status -n {namespace}."
        if status.message:
            label = labels.get(namespace, f"ConfigMap/{namespace}/{name}")
            yield Finding(CHECK, label, status.message, remedy)
        objects = defaultdict(list)
        for problem in status.problems:
            if problem.scope not in {Scope.CLUSTER, Scope.SCALE_DOWN}:
                objects[problem.scope, problem.message].append(problem.name)
        for (scope, message), (first, *others) in objects.items():
            yield Finding(CHECK, f"{scope}/{first}", f"{message}{_also(others)}", remedy)


def check_scale_ups(
    decoded: DecodedInput, installed: Sequence[Deployment], now_s: float
) -> Iterator[Finding]:
    if not decoded.pool_objects:
        return
    groups = defaultdict(list)
    for name, status in resolve_groups(decoded).scale_ups.items():
        if status.failure:
            groups[status.failure].append(name)
        for node, cause in status.stalled:
            message = f"It has not become usable ({cause})."
            remedy = (
                "Repair or delete it. Until then, Karpenter launches no other node for its pods."
            )
            yield Finding(CHECK, f"Node/{node}", message, remedy)
    # The groups of an autoscaler outside kube-system may be known only from its status.
    named = {name for names in groups.values() for name in names}
    namespaces = {item.metadata.namespace for item in installed if item.component == "autoscaler"}
    for namespace, _, document in _current_statuses(decoded, now_s):
        for group in document.node_groups:
            reason = group.scale_up.backoff_info.get("errorMessage")
            if reason and namespace in namespaces and group.name not in named:
                groups[reason.removesuffix(".")].append(group.name)
    for failure, (first, *others) in groups.items():
        remedy = "Correct a permission, a quota or a template; a stock-out passes. It is retried."
        message = f"Its scale-up failed: {failure}.{_also(others)}"
        yield Finding(CHECK, f"NodeGroup/{first}", message, remedy)


def _current_statuses(
    decoded: DecodedInput, now_s: float
) -> Iterator[tuple[str, str, AutoscalerStatus]]:
    """Yield the namespace, the name and the content of each that our autoscaler keeps up."""
    for kind, value, origin in decoded.pool_objects:
        if kind != "ConfigMap":
            continue
        try:
            status = current_status(value.get("data") or {}, origin.label, now_s)
        except DocumentError:
            continue  # Cluster Autoscaler before 1.30 writes free text.
        if status.writer == WRITER and not is_stale(status, now_s):
            yield value["metadata"].get("namespace"), value["metadata"]["name"], status


def _also(others: list[str]) -> str:
    return f" The same applies to {join_truncated(others)}." if others else ""
