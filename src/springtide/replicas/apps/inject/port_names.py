"""Leads the Services to a proxy that takes a port's name, while the server keeps the number.

A Service resolves a name for each pod, so it reaches the old pods of an update too.

kubectl's client-side apply and Helm 3 merge ports by number alone. Where TCP and UDP share one, a
change goes to the first of the two entries, and a removal deletes both.
"""

from collections.abc import Sequence
from typing import NamedTuple

from springtide.replicas.apps.inject.port_users import PortUse
from springtide.replicas.apps.manifests.chart import Chart, path_of
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import WorkloadContainer, is_tcp
from springtide.replicas.wire.workloads import Manifest


class NamedTarget(NamedTuple):
    """A Service's `targetPort` that gets a name in place of its number."""

    use: PortUse
    service: str
    name: str


def plan_names(
    chart: Chart, container: WorkloadContainer, number: int, uses: list[PortUse]
) -> tuple[list[NamedTarget], list[LintFinding]]:
    """Return the changes to the Services, and a finding for each use that would miss the proxy."""
    remedy = f"if {container.name} reads --port or PORT, set that, and the proxy takes the number"
    if not uses:
        reason = f"no Service in the input uses the port {number}; add that Service, or {remedy}."
        path = path_of(chart.pod, container)
        return [], [lint_error(chart.target.origin, LintRule.PROXY, path, reason)]
    targets, by_number, findings = [], [], []
    for use in uses:
        if target := _named_target(chart, container, use):
            targets.append(target)
        elif use.by_number:
            by_number.append(use)
    has_service = len(by_number) < len(uses)
    for use in by_number:
        reason = f"this uses the number of the port {number}, which would not lead to the proxy; {remedy}."
        if use.takes_name:
            reason += (
                " Or name the port in all these pods, roll that out, and then use the name here."
            )
        # Beside another Service, a headless one usually only gives the pods their names.
        finding = lint_warning if use.is_headless and has_service else lint_error
        findings.append(finding(use.origin, LintRule.PROXY, use.path, reason))
    first = next((port for port in container.ports if port.container_port == number), None)
    if (first and not is_tcp(first.protocol)) or any(each.use.follows_udp for each in targets):
        reason = (
            f"the port {number} is listed for UDP before TCP, so a client-side apply or Helm 3 would "
            "change the wrong entry of an existing object; use --server-side, first for the original "
            "manifests and then for these."
        )
        findings.append(chart.warning(LintRule.PROXY, path_of(chart.pod, container), reason))
    return targets, findings


def _named_target(chart: Chart, container: WorkloadContainer, use: PortUse) -> NamedTarget | None:
    """A NetworkPolicy keeps its number, because not every network plugin resolves a name."""
    service = next((each.value for each in chart.services if each.origin is use.origin), None)
    if service is None or not use.by_number or not use.takes_name:
        return None
    # The Service would drop the pods of another workload that lack the name.
    pods = [chart.pod]
    for workload in chart.objects.workloads:
        other = Chart(chart.objects, workload, "")
        is_other = workload.origin is not chart.target.origin
        is_selected = other.is_near(service.metadata) and other.has_labels(service.spec.selector)
        if is_other and is_selected:
            pods.append(other.pod)
    for name in container.port_names(use.number):
        if all(pod.port_number(name) == use.number for pod in pods):
            return NamedTarget(use, service.metadata.name, name)
    return None


def with_named_targets(manifest: Manifest, targets: Sequence[NamedTarget]) -> Document:
    """Return an object of the input, with the names if it is one of those Services."""
    names = {each.use.path: each.name for each in targets if each.use.origin is manifest.origin}
    if not names:
        return manifest.value
    spec = manifest.value["spec"]
    ports = []
    for index, port in enumerate(spec["ports"]):
        name = names.get(("spec", "ports", index, "targetPort"))
        ports.append(port | {"targetPort": name} if name else port)
    return manifest.value | {"spec": spec | {"ports": ports}}


def move_name(ports: list[Document], server: int, proxy: int) -> None:
    """Give a container's TCP port the proxy's number. Beside UDP, a bare entry keeps its place."""
    entries = _with_number(ports, server)
    tcp_entries = [port for port in entries if is_tcp(port.get("protocol"))]
    for port in tcp_entries:
        if len(tcp_entries) < len(entries):
            ports[ports.index(port)] = _bare_entry(server)
            ports.append(port)
        port["containerPort"] = proxy


def restore_name(ports: list[Document], server: int, proxy: int) -> None:
    """Undo `move_name`."""
    entries = _with_number(ports, proxy)
    for port in entries:
        if _bare_entry(server) in ports:
            ports.remove(port)
            ports[ports.index(_bare_entry(server))] = port
    for port in entries:
        port["containerPort"] = server


def _with_number(ports: list[Document], number: int) -> list[Document]:
    return [port for port in ports if port and port.get("containerPort") == number]


def _bare_entry(number: int) -> Document:
    return {"containerPort": number, "protocol": "TCP"}
