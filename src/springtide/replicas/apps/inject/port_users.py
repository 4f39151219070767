"""Finds the objects of the input that refer to a port of the workload's pods."""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from springtide.replicas.apps.manifests.chart import Chart, may_share_namespace, path_of
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import WorkloadContainer, is_tcp
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

_ROUTER_PORT: Final = re.compile(r"--(?:k8s|service-discovery)-port[=\s\"']+(\d{1,5})\b")
"""The routers of vLLM's production stack and of SGLang, which find the pods themselves."""


class PortUse(msgspec.Struct, frozen=True, kw_only=True):
    """`name` and `protocol` are those of a Service's port. `takes_name` is about the field.

    It `follows_udp` if an earlier entry of its Service has the same `port` for UDP.
    """

    number: int
    origin: Origin
    path: FieldPath
    by_number: bool = True
    takes_name: bool = False
    brings_requests: bool = False
    is_headless: bool = False
    follows_udp: bool = False
    name: str = ""
    protocol: str = ""


def port_uses(chart: Chart) -> Iterator[PortUse]:
    yield from _services(chart)
    yield from _inference_pools(chart)
    yield from _routers(chart)
    yield from _network_policies(chart)


def shares_number_with_udp(chart: Chart, container: WorkloadContainer, number: int) -> bool:
    """Return whether the container also serves UDP or SCTP there, which the proxy cannot forward."""
    for other in chart.pod.long_running:
        for port in other.ports:
            if port.container_port == number and not is_tcp(port.protocol):
                return other is container
    for service in chart.services:
        for _, entry in _entries(service.value.spec.ports):
            if _target(entry) == number and not is_tcp(entry.get("protocol")):
                return True
    return False


def _target(port: Document) -> object:
    return port.get("targetPort") or port.get("port")


def _services(chart: Chart) -> Iterator[PortUse]:
    for service in chart.services:
        # Its clients get the pods' addresses, and bring the port themselves.
        is_headless = service.value.spec.cluster_ip == "None"
        udp_ports = []
        for index, port in _entries(service.value.spec.ports):
            if not is_tcp(port.get("protocol")):
                udp_ports.append(port.get("port"))
                continue
            target = _target(port)
            number = target if isinstance(target, int) else chart.pod.port_number(str(target))
            if number is None:
                continue
            yield PortUse(
                number=number,
                origin=service.origin,
                path=("spec", "clusterIP")
                if is_headless
                else ("spec", "ports", index, "targetPort"),
                by_number=is_headless or target == number,
                takes_name=not is_headless,
                brings_requests=True,
                is_headless=is_headless,
                follows_udp=port.get("port") in udp_ports,
                name=str(port.get("name") or ""),
                protocol=str(port.get("appProtocol") or ""),
            )


def _inference_pools(chart: Chart) -> Iterator[PortUse]:
    for pool in chart.objects.manifests:
        match pool.value:
            case {"kind": "InferencePool", "spec": {"selector": dict(selector), **spec}}:
                # Before v1, the selector is the labels, and there is one port.
                labels = selector.get("matchLabels", selector)
                numbers = [port.get("number") for _, port in _entries(spec.get("targetPorts"))]
            case _:
                continue
        is_near = may_share_namespace(pool.value["metadata"].get("namespace"), chart.namespace)
        if not is_near or not isinstance(labels, dict) or not chart.has_labels(labels):
            continue
        for number in (*numbers, spec.get("targetPortNumber")):
            if isinstance(number, int):
                yield PortUse(
                    number=number,
                    origin=pool.origin,
                    path=("spec",),
                    brings_requests=True,
                    protocol="http",
                )


def _routers(chart: Chart) -> Iterator[PortUse]:
    for workload in chart.objects.workloads:
        if workload.origin is chart.target.origin:
            continue
        pod = workload.value.spec.template.spec
        for container in pod.containers:
            for number in _ROUTER_PORT.findall(container.command_line):
                yield PortUse(
                    number=int(number), origin=workload.origin, path=path_of(pod, container)
                )


def _network_policies(chart: Chart) -> Iterator[PortUse]:
    """A client's egress rule has the port of the server's pod too."""
    for policy in chart.objects.network_policies:
        spec = policy.value.spec
        is_own = chart.is_near(policy.value.metadata) and chart.may_be_selected(spec.pod_selector)
        rules = {"ingress": spec.ingress if is_own else ()}
        # A policy with the pods' own selector limits only what they call.
        if spec.pod_selector != chart.target.value.spec.selector:
            rules["egress"] = spec.egress
        for direction, entries in rules.items():
            for index, rule in enumerate(entries):
                for _, port in _entries(rule.get("ports")):
                    number = port.get("port")
                    if isinstance(number, int) and is_tcp(port.get("protocol")):
                        path = ("spec", direction, index, "ports")
                        yield PortUse(
                            number=number, origin=policy.origin, path=path, takes_name=True
                        )


def _entries(value: object) -> list[tuple[int, Document]]:
    if not isinstance(value, list):
        return []
    return [(index, entry) for index, entry in enumerate(value) if isinstance(entry, dict)]
