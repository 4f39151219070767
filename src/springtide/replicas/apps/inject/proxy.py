"""Adds HAProxy to a pod template, as a native sidecar: it starts before the server and ends after it."""

import re
from copy import deepcopy
from typing import Final

from springtide.replicas.apps.inject.container import RESTRICTED
from springtide.replicas.apps.inject.port_moves import move_port
from springtide.replicas.apps.inject.port_names import move_name, restore_name
from springtide.replicas.apps.inject.proxy_ports import ProxiedPort
from springtide.replicas.apps.inject.request import InjectError, InjectRequest
from springtide.replicas.apps.inject.resources import PROXY_SIZES, sidecar_resources
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.haproxy import proxy_configuration
from springtide.replicas.wire.workload_schema import PROXY_CONTAINER
from springtide.wire.k8s.controllers.fields import merge, nest
from springtide.wire.validation import MapKey

_SHORT_IMAGE: Final = "haproxy:3.0"
"""In the output of 0.6.0. CRI-O refuses a name that more than one registry could have."""
IMAGE: Final = "docker.io/library/haproxy:3.0"
"""The last release with long support that buffers no HTTP/2 upload."""
CONFIGURATION: Final = "springtide.io/proxy-configuration"
"""On the pod template. A ConfigMap would change or vanish under the old pods of an update."""
PORTS: Final = "springtide.io/proxy-ports"
"""On the pod template: `v1/`, and `CONTAINER:ORIGINAL:PROXY:SERVER` for each port, with commas."""
SOCKET_FOLDER: Final = "/run/springtide-proxy"
CONFIGURATION_FOLDER: Final = "/etc/springtide-proxy"
SOCKET: Final = f"{SOCKET_FOLDER}/master.sock"
_SOCKET_VOLUME: Final = "springtide-proxy-socket"
_CONFIGURATION_VOLUME: Final = "springtide-proxy-config"
SOCKET_MOUNT: Final = {"name": _SOCKET_VOLUME, "mountPath": SOCKET_FOLDER}
_PORT: Final = r"[^:,]+(:\d{1,5}){3}"
_IMAGE_USER: Final = 99
_LOWEST_PORT: Final = "net.ipv4.ip_unprivileged_port_start"
_UNPRIVILEGED_PORT_MIN: Final = 1024
# The image's stop signal is SIGUSR1, after which HAProxy waits for every open connection. The
# server has ended by then, and one silent client would keep its device for the grace period.
SCRIPT: Final = f"""trap 'kill $!; exit 0' TERM USR1
if [ -e /proc/net/if_inet6 ]; then export HAS_IPV6=1; fi
haproxy -W -db -S {SOCKET},mode,666 -f {CONFIGURATION_FOLDER}/haproxy.cfg &
wait $!
"""


def restore_ports(workload: Document, chart: Chart, request: InjectRequest) -> Document:
    """Undo an earlier run's changes to the ports, so that this run derives the same."""
    if chart.pod.proxy is None:
        return workload
    if not request.has_proxy:
        raise InjectError(
            f"{chart.name} has the proxy: pass --proxy, or to remove it, pass the original manifests."
        )
    for port in _earlier_ports(chart):
        workload = _change_port(workload, chart, port, port.without_proxy())
    return workload


def add_proxy(workload: Document, chart: Chart, ports: list[ProxiedPort]) -> Document:
    for port in ports:
        workload = _change_port(workload, chart, port.without_proxy(), port)
    source = {"fieldPath": f"metadata.annotations['{CONFIGURATION}']"}
    pod: Document = {
        "initContainers": [_container(chart, ports[0].proxy)],
        "volumes": [
            # Node autoscalers evict no pod with an emptyDir on disk.
            {"name": _SOCKET_VOLUME, "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}},
            {
                "name": _CONFIGURATION_VOLUME,
                "downwardAPI": {"items": [{"path": "haproxy.cfg", "fieldRef": source}]},
            },
        ],
    }
    if any(port.proxy < _UNPRIVILEGED_PORT_MIN for port in ports):
        # The restricted Pod Security Standard allows this one.
        pod["securityContext"] = {"sysctls": [{"name": _LOWEST_PORT, "value": "0"}]}
    annotations = {
        CONFIGURATION: proxy_configuration({port.proxy: port.server for port in ports}),
        PORTS: "v1/" + ",".join(":".join(map(str, port)) for port in ports),
    }
    template = {"metadata": {"annotations": annotations}, "spec": pod}
    result: Document = merge(workload, nest("spec.template", template))
    return result


def _container(chart: Chart, port: int) -> Document:
    """It declares no port: before Kubernetes 1.33, a Service finds no name in a native sidecar."""
    configuration = {"name": _CONFIGURATION_VOLUME, "mountPath": CONFIGURATION_FOLDER}
    container: Document = {
        "name": PROXY_CONTAINER,
        "restartPolicy": "Always",
        "command": ["sh", "-c", SCRIPT],
        "startupProbe": {"tcpSocket": {"port": port}, "periodSeconds": 1, "failureThreshold": 60},
        "volumeMounts": [SOCKET_MOUNT, configuration],
    }
    if chart.pod.proxy is not None:
        if chart.pod.proxy.image == _SHORT_IMAGE:
            container["image"] = IMAGE
        # An earlier run may have patched the rest.
        return container
    security = dict(RESTRICTED)
    if not chart.pod.security_context.get("runAsUser"):
        # The image gives its user by name, which `runAsNonRoot` does not accept.
        security["runAsUser"] = _IMAGE_USER
    resources = sidecar_resources(chart, PROXY_SIZES)
    return container | {"image": IMAGE, "resources": resources, "securityContext": security}


def _earlier_ports(chart: Chart) -> list[ProxiedPort]:
    mark = chart.target.value.spec.template.metadata.annotations.get(PORTS, "")
    ports = []
    if re.fullmatch(rf"v1/{_PORT}(,{_PORT})*", mark):
        for entry in mark.removeprefix("v1/").split(","):
            name, *numbers = entry.split(":")
            ports.append(ProxiedPort(name, *map(int, numbers)))
    names = {container.name for container in chart.pod.containers}
    if not ports or any(port.container not in names for port in ports):
        path = ("spec", "template", "metadata", "annotations", MapKey(PORTS))
        reason = "this does not tell the proxy's ports; pass the original manifests."
        raise chart.target.origin.error(path, reason)
    return ports


def _change_port(workload: Document, chart: Chart, old: ProxiedPort, new: ProxiedPort) -> Document:
    """Move the server, and let the declared port follow the proxy."""
    chart, workload = chart.with_workload(workload), deepcopy(workload)
    index = [container.name for container in chart.pod.containers].index(old.container)
    container, entries = (
        chart.pod.containers[index],
        workload["spec"]["template"]["spec"]["containers"],
    )
    if old.server != new.server:
        fields = move_port(chart, container, old.server, new.server)
        if not fields:
            raise InjectError(
                f"{old.container} no longer sets the port {old.server}: pass the original manifests."
            )
        for variable in fields.pop("env", ()):
            _set_variable(entries[index], variable)
        entries[index] |= fields
    declared = entries[index].get("ports") or []
    if old.proxy != old.original:
        restore_name(declared, old.original, old.proxy)
    if new.proxy != new.original:
        move_name(declared, new.original, new.proxy)
    _point_probes(entries[index], container.port_names(old.proxy), old, new)
    return workload


def _point_probes(entry: Document, names: list[str], old: ProxiedPort, new: ProxiedPort) -> None:
    """Probes call the server: the proxy accepts any connection, and its crash must restart no model."""
    for field in ("readinessProbe", "livenessProbe", "startupProbe"):
        for kind, action in (entry.get(field) or {}).items():
            is_http_readiness = (field, kind) == ("readinessProbe", "httpGet")
            match action:
                case {"port": port} if is_http_readiness and not _sets_user_agent(action):
                    # GKE's Ingress copies this probe only from the port that its Service targets.
                    if port in (old.proxy, old.server):
                        action["port"] = new.proxy
                case {"port": port} if port in (old.server, *names):
                    action["port"] = new.server
                case {"command": [*words]}:
                    number = re.compile(rf"\b{old.server}\b")
                    action["command"] = [number.sub(str(new.server), str(word)) for word in words]
                case _:
                    pass


def _sets_user_agent(action: Document) -> bool:
    """The proxy knows a probe by the kubelet's User-Agent, and would count any other as work."""
    return "user-agent" in str(action.get("httpHeaders")).lower()


def _set_variable(entry: Document, variable: Document) -> None:
    """It keeps its place, because later variables may refer to it."""
    variables = entry["env"] = entry.get("env") or []
    existing = [old for old in variables if old and old.get("name") == variable["name"]]
    for old in existing:
        old.pop("valueFrom", None)
        old.update(variable)
    if not existing:
        variables.append(variable)
