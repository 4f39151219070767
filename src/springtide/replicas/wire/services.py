"""Whether a workload's Services let a pod drain."""

import json
from collections.abc import Iterable, Mapping
from typing import Final

from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.model.ordinals import ORDINAL_LABEL
from springtide.replicas.wire.workload_schema import ServiceManifest

_LABELS_OF_ONE_POD: Final = ("statefulset.kubernetes.io/pod-name", ORDINAL_LABEL)


def unchanged_services(services: Iterable[ServiceManifest], labels: Mapping[str, str]) -> list[str]:
    """Return the Services that keep sending work to a draining pod with these labels.

    A Service that is headless, or selects one pod, is taken to be for peers. Once one selects the
    Target label, the others are taken to be for metrics, or for sessions that exist.
    """
    serving = {key: value for key, value in labels.items() if key not in _LABELS_OF_ONE_POD}
    serving |= {TARGET_LABEL: "1", READY_LABEL: "1"}
    own = [
        service
        for service in services
        if service.spec.selector and service.spec.selector.items() <= serving.items()
    ]
    if any(TARGET_LABEL in service.spec.selector for service in own):
        return []
    return sorted(service.metadata.name for service in own if service.spec.cluster_ip != "None")


SELECTOR_IN_MANIFEST: Final = (
    f'With Helm or a server-side apply, add {TARGET_LABEL}: "1" and {READY_LABEL}: "1" to its '
    "selector in your chart or manifest."
)
"""After `patch_command`, their next apply would fail with a conflict."""


def patch_command(service: str, namespace: str) -> str:
    """Return the command that makes a Service select the two labels. The names must be valid."""
    patch = {"spec": {"selector": {TARGET_LABEL: "1", READY_LABEL: "1"}}}
    scope = f" -n {namespace}" if namespace else ""
    return f"kubectl patch service {service}{scope} -p '{json.dumps(patch, separators=(',', ':'))}'"
