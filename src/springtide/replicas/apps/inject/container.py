"""Adds the sidecar's container to a pod template, so that the pod is admitted and scaled as before."""

import re
from collections.abc import Iterator, Sequence
from itertools import count
from typing import Final

from springtide.replicas.apps.inject.resources import sidecar_resources
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import WorkloadPodSpec
from springtide.wire.k8s.controllers.fields import merge, nest

NAME: Final = "springtide"
"""Of the container and its port. A chart's Service or PodMonitor may select a port named `metrics`."""
PORT: Final = 9399
RESTRICTED: Final[Document] = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "readOnlyRootFilesystem": True,
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
}
_IMAGE_USER: Final = 65532


def container_name(pod: WorkloadPodSpec) -> str:
    if pod.sidecar is not None:
        return pod.sidecar.name
    taken = {container.name for container in (*pod.containers, *pod.init_containers)}
    return next(name for n in count() if (name := f"{NAME}{n or ''}") not in taken)


def taken_ports(pod: WorkloadPodSpec) -> set[int]:
    others = (container for container in pod.long_running if container is not pod.sidecar)
    return {port.container_port for container in others for port in container.ports}


def free_port(pod: WorkloadPodSpec) -> int:
    return next(free_ports(pod, PORT))


def free_ports(pod: WorkloadPodSpec, first: int) -> Iterator[int]:
    """A port that is only in a command or a variable may be taken too."""
    others = [container for container in pod.long_running if container is not pod.sidecar]
    text = str([(container.command_line, container.env) for container in others])
    taken = taken_ports(pod) | set(map(int, re.findall(r"\b\d{4}\b", text)))
    return (port for port in count(first) if port not in taken)


def port_name(pod: WorkloadPodSpec, number: int) -> str:
    """A sidecar that was written by hand keeps the name of its port."""
    ports = pod.sidecar.ports if pod.sidecar else ()
    return next((port.name for port in ports if port.container_port == number), "") or NAME


def add_container(
    workload: Document, chart: Chart, container: Document, volumes: Sequence[Document]
) -> Document:
    """Return the workload with the sidecar.

    The sidecar is last, so that `kubectl logs` and `exec` still choose the application. One that is
    already there keeps its other fields.
    """
    pod = chart.pod
    if pod.sidecar is None:
        container = container | {
            "resources": sidecar_resources(chart),
            "securityContext": _security(pod),
        }
    patch: Document = {
        "initContainers" if pod.sidecar in pod.init_containers else "containers": [container],
        **({"volumes": [*volumes]} if volumes else {}),
    }
    result: Document = merge(workload, nest("spec.template.spec", patch))
    return result


def _security(pod: WorkloadPodSpec) -> Document:
    """OpenShift rejects a fixed user, so one is set only where the pod's would be root."""
    is_root = pod.security_context.get("runAsUser") == 0
    return RESTRICTED | ({"runAsUser": _IMAGE_USER} if is_root else {})
