"""Adds the sidecar's container to a pod template, so that the pod is admitted and scaled as before."""

import re
from collections.abc import Sequence
from copy import deepcopy
from itertools import count
from typing import Any, Final

from springtide.base.quantity import MalformedQuantityError, compare, from_json
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.apps.manifests.patch import PRESTOP
from springtide.replicas.wire.workload_schema import WorkloadContainer, WorkloadPodSpec
from springtide.wire.k8s.controllers.fields import merge, nest

NAME: Final = "springtide"
"""Of the container and its port. A chart's Service or PodMonitor may select a port named `metrics`."""
PORT: Final = 9399
_REQUESTS: Final = {"cpu": "10m", "memory": "64Mi"}
_LIMITS: Final = {"cpu": "250m", "memory": "256Mi"}
_RESTRICTED: Final[Document] = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "readOnlyRootFilesystem": True,
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
}
_IMAGE_USER: Final = 65532
_HOOK: Final = re.compile(rf"{PRESTOP}\?timeout=(\d{{1,9}})(&exit=true)?")


def container_name(pod: WorkloadPodSpec) -> str:
    if pod.sidecar is not None:
        return pod.sidecar.name
    taken = {container.name for container in (*pod.containers, *pod.init_containers)}
    return next(name for n in count() if (name := f"{NAME}{n or ''}") not in taken)


def taken_ports(pod: WorkloadPodSpec) -> set[int]:
    others = (container for container in pod.long_running if container is not pod.sidecar)
    return {port.container_port for container in others for port in container.ports}


def free_port(pod: WorkloadPodSpec) -> int:
    """A port that is only in a command or a variable may be taken too."""
    others = [container for container in pod.long_running if container is not pod.sidecar]
    text = str([(container.command_line, container.env) for container in others])
    taken = taken_ports(pod) | set(map(int, re.findall(r"\b\d{4}\b", text)))
    return next(port for port in count(PORT) if port not in taken)


def port_name(pod: WorkloadPodSpec, number: int) -> str:
    """A sidecar that was written by hand keeps the name of its port."""
    ports = pod.sidecar.ports if pod.sidecar else ()
    return next((port.name for port in ports if port.container_port == number), "") or NAME


def own_grace_s(pod: WorkloadPodSpec) -> int:
    """Return the time that the application has after SIGTERM: the grace period without our hook's."""
    hook_s = max((_hook_s(c.lifecycle.pre_stop) or 0 for c in pod.long_running), default=0)
    return max(pod.termination_grace_period_seconds - hook_s, 0)


def _hook_s(hook: Any) -> int | None:
    """Return the timeout of a preStop hook that calls the sidecar."""
    match hook:
        case {"httpGet": {"path": str(path)}} if found := _HOOK.fullmatch(path):
            return int(found[1])
        case _:
            return None


def add_container(
    workload: Document, pod: WorkloadPodSpec, container: Document, volumes: Sequence[Document]
) -> Document:
    """Return the workload with the sidecar, but without the hooks and grace of an earlier run.

    The sidecar is last, so that `kubectl logs` and `exec` still choose the application. One that is
    already there keeps its other fields.
    """
    if pod.sidecar is None:
        container = container | {"resources": _resources(pod), "securityContext": _security(pod)}
    patch: Document = {
        "initContainers" if pod.sidecar in pod.init_containers else "containers": [container],
        "terminationGracePeriodSeconds": own_grace_s(pod),
        **({"volumes": [*volumes]} if volumes else {}),
    }
    result: Document = deepcopy(merge(workload, nest("spec.template.spec", patch)))
    spec = result["spec"]["template"]["spec"]
    for entry in (*spec["containers"], *(spec.get("initContainers") or ())):
        if _hook_s((entry.get("lifecycle") or {}).get("preStop")) is not None:
            entry["lifecycle"]["preStop"] = None
    return result


def keep_restart_time(workload: Document, pod: WorkloadPodSpec) -> Document:
    """Without a grace period of its own, a failed probe would wait for the pod's longer one."""
    field = "terminationGracePeriodSeconds"
    containers = [
        {"name": container.name}
        | {
            name: {field: max(own_grace_s(pod), 1)}
            for name, probe in (
                ("livenessProbe", container.liveness_probe),
                ("startupProbe", container.startup_probe),
            )
            if probe and field not in probe
        }
        for container in pod.containers
    ]
    result: Document = merge(workload, nest("spec.template.spec.containers", containers))
    return result


def _resources(pod: WorkloadPodSpec) -> Document:
    """An HPA on CPU or memory fails if any container lacks the request."""
    if pod.resources.requests or pod.resources.limits:
        # The containers share those of the pod, and must not add up to more.
        return {}
    if all(map(_is_guaranteed, (*pod.containers, *pod.init_containers))):
        # Otherwise the pod would lose its class, and with it any pinned cores.
        return {"requests": dict(_LIMITS), "limits": dict(_LIMITS)}
    # A quota on CPU limits rejects a pod in which a container has none.
    has_limits = all("cpu" in container.resources.limits for container in pod.containers)
    return {
        "requests": dict(_REQUESTS),
        "limits": dict(_LIMITS) if has_limits else {"memory": _LIMITS["memory"]},
    }


def _is_guaranteed(container: WorkloadContainer) -> bool:
    limits = container.resources.limits
    requests = limits | container.resources.requests
    try:
        return all(
            name in limits and compare(from_json(requests[name]), from_json(limits[name])) == 0
            for name in _LIMITS
        )
    except MalformedQuantityError:
        return False


def _security(pod: WorkloadPodSpec) -> Document:
    """OpenShift rejects a fixed user, so one is set only where the pod's would be root."""
    is_root = pod.security_context.get("runAsUser") == 0
    return _RESTRICTED | ({"runAsUser": _IMAGE_USER} if is_root else {})
