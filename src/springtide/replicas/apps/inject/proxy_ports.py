"""Chooses the ports that get the proxy, and a way in that works for old and new pods alike.

At best the proxy takes the port's number, and the server moves: no client notices that. Otherwise
it takes the port's name, which a Service resolves for each pod.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

import msgspec

from springtide.replicas.apps.inject.container import free_ports
from springtide.replicas.apps.inject.container_inputs import read_variables
from springtide.replicas.apps.inject.launch import Launch
from springtide.replicas.apps.inject.pages import find_port, probe_actions
from springtide.replicas.apps.inject.port_moves import move_port, runs
from springtide.replicas.apps.inject.port_names import NamedTarget, plan_names
from springtide.replicas.apps.inject.port_users import PortUse, port_uses, shares_number_with_udp
from springtide.replicas.apps.inject.server_container import recognized_servers
from springtide.replicas.apps.inject.servers import OLLAMA, TRITON, TRITON_PORTS
from springtide.replicas.apps.manifests.chart import POD, Chart, path_of
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.config.member import PORT_MAX
from springtide.replicas.wire.workload_schema import WorkloadContainer

FIRST_PORT: Final = 9410
_HTTP: Final = re.compile(r"\b(https?|http2|h2c|grpcs?|wss?|web|websocket|rest)\b", re.IGNORECASE)
_NO_REQUESTS: Final = re.compile(r"metric|prom(\b|etheus)|health|\bstats\b|\bdebug\b|pprof")
_TLS_NAME: Final = re.compile(r"\b(https|grpcs|wss|tls)\b", re.IGNORECASE)
_TLS_SETTING: Final = re.compile(
    r"--(ssl|tls)[-_.](cert|key|private)[\w-]*|--certfile|--grpc-use-ssl(?![\w-]*[= ](0|false))"
    r"|\b(LLAMA_ARG_|UVICORN_)SSL_KEY_?FILE|\bNIM_SSL_MODE=M?TLS"
)
_TLS_PORTS: Final = (443, 8443)


class ProxiedPort(NamedTuple):
    """The container's server listened on `original`, which is now `proxy` or still `server`."""

    container: str
    original: int
    proxy: int
    server: int

    def without_proxy(self) -> ProxiedPort:
        return self._replace(proxy=self.original, server=self.original)


class ProxyPlan(msgspec.Struct):
    ports: list[ProxiedPort] = []
    targets: list[NamedTarget] = []
    findings: list[LintFinding] = []
    notes: list[str] = []


def plan_proxy(chart: Chart) -> ProxyPlan:
    if chart.pod.host_network:
        reason = "the proxy would need further ports of the node; turn this off, or omit --proxy."
        raise chart.target.origin.error((*POD, "hostNetwork"), reason)
    plan, uses = ProxyPlan(), [*port_uses(chart)]
    taken = {use.number for use in uses}
    free = (number for number in free_ports(chart.pod, FIRST_PORT) if number not in taken)
    for number in _choose_ports(chart, uses, plan):
        _plan_port(chart, number, next(free), [use for use in uses if use.number == number], plan)
    return plan


def _plan_port(chart: Chart, number: int, free: int, uses: list[PortUse], plan: ProxyPlan) -> None:
    container = _owner(chart, number)
    plan.findings += _check_tls(chart, container, number, uses)
    move = move_port(chart, container, number, free)
    targets, findings = plan_names(chart, container, number, uses)
    if move and shares_number_with_udp(chart, container, number):
        if any(finding.is_fault for finding in findings):
            plan.findings.append(_check_udp(chart, container, number))
        else:
            move = {}
            plan.notes.append(f"{container.name} stays on {number}, where it also serves UDP.")
    if move:
        setting = move["env"][0]["name"] if "env" in move else "its flag"
        plan.ports.append(ProxiedPort(container.name, number, proxy=number, server=free))
        plan.notes.append(
            f"The proxy takes the port {number}, and {setting} moves {container.name} to {free}."
        )
        return
    plan.ports.append(ProxiedPort(container.name, number, proxy=free, server=number))
    plan.targets += targets
    plan.findings += findings
    plan.notes.append(f"The name of the port {number} now leads to the proxy, on {free}.")
    for target in targets:
        plan.notes.append(
            f"The Service {target.service} now targets the name {target.name}, which running pods must have."
        )
    plan.notes.append(f"A router that calls the pods on {number} is neither counted nor drained.")


def _check_udp(chart: Chart, container: WorkloadContainer, number: int) -> LintFinding:
    """UDP moves too if the number stands in just one setting. Otherwise it may have its own."""
    settings = " ".join((Launch(chart, container).text, *read_variables(chart, container).values()))
    is_only_setting = len(re.findall(rf"\b{number}\b", settings)) == 1
    reason = (
        f"{container.name} would move off {number}, where it also serves UDP, which the proxy does "
        "not forward; give UDP a setting of its own, or name the TCP port, roll that out, and reach "
        "it only by that name."
    )
    finding = lint_error if is_only_setting else lint_warning
    return finding(chart.target.origin, LintRule.PROXY, path_of(chart.pod, container), reason)


def _choose_ports(chart: Chart, uses: list[PortUse], plan: ProxyPlan) -> list[int]:
    """The proxy would break any other protocol, so among several ports each must show its own."""
    known = _known_ports(chart)
    declared = [port.container_port for c in chart.pod.applications for port in c.tcp_ports]
    routed = [use.number for use in uses if use.brings_requests]
    numbers = _without_metrics(chart, routed, uses, known)
    numbers = numbers or _without_metrics(chart, declared, uses, known) or known
    chosen = []
    for number in numbers:
        labels = _labels(chart, number, uses)
        is_probed = any(_probes(c, number, "httpGet", "grpc") for c in chart.pod.applications)
        is_only = len(numbers) == 1 and not any(u.protocol for u in uses if u.number == number)
        if number in known or is_probed or any(map(_HTTP.search, labels)):
            chosen.append(number)
        elif is_only:
            chosen.append(number)
            reason = (
                f"nothing shows that the port {number} serves HTTP or gRPC, and the proxy would break "
                "any other protocol; confirm it in the port's name or its Service's appProtocol."
            )
            plan.findings.append(chart.warning(LintRule.PROXY, (*POD, "containers"), reason))
        else:
            reason = (
                f"the port {number} gets no proxy, so its work is not counted; if it serves HTTP or "
                "gRPC, say so in its name or in its Service's appProtocol."
            )
            plan.findings.append(chart.warning(LintRule.PROXY, (*POD, "containers"), reason))
    if not chosen:
        reason = "no port is known to serve HTTP; declare the server's, with the name http or grpc."
        raise chart.target.origin.error((*POD, "containers"), reason)
    return chosen


def _without_metrics(
    chart: Chart, numbers: list[int], uses: list[PortUse], known: list[int]
) -> list[int]:
    kept = []
    for number in dict.fromkeys(numbers):
        labels = [label for label in _labels(chart, number, uses, has_protocols=False) if label]
        is_metrics = bool(labels) and all(map(_NO_REQUESTS.search, labels))
        if 0 < number <= PORT_MAX and (number in known or not is_metrics):
            kept.append(number)
    return kept


def _labels(
    chart: Chart, number: int, uses: list[PortUse], *, has_protocols: bool = True
) -> list[str]:
    labels = [name for container in chart.pod.long_running for name in container.port_names(number)]
    for use in uses:
        if use.number == number:
            labels += (use.name, use.protocol) if has_protocols else (use.name,)
    return labels


def _known_ports(chart: Chart) -> list[int]:
    return [
        port for container in chart.pod.applications for port in _server_ports(chart, container)
    ]


def _server_ports(chart: Chart, container: WorkloadContainer) -> list[int]:
    launch = Launch(chart, container)
    if runs(launch, TRITON):
        return [*TRITON_PORTS]
    if runs(launch, OLLAMA):
        port = read_variables(chart, container).get("OLLAMA_HOST", "").rpartition(":")[2]
        return [int(port) if re.fullmatch(r"\d{1,5}", port) else OLLAMA.port]
    found = (find_port(s).number for s in recognized_servers(chart) if s.container is container)
    return [int(number) for number in found if number.isdecimal()]


def _owner(chart: Chart, number: int) -> WorkloadContainer:
    pod = chart.pod
    owners = [c for c in pod.long_running if any(p.container_port == number for p in c.tcp_ports)]
    owners = owners or [c for c in pod.applications if number in _server_ports(chart, c)]
    owners = owners or pod.applications
    if owners[0] not in pod.applications:
        reason = (
            f"the port {number} leads to the sidecar {owners[0].name}, not to a server; omit --proxy, "
            "and pass --server or a gauge."
        )
        raise chart.target.origin.error(path_of(pod, owners[0]), reason)
    if len(owners) > 1:
        reason = (
            f"the server on the port {number} must be one of these; declare the port in it alone."
        )
        raise chart.target.origin.error((*POD, "containers"), reason)
    return owners[0]


def _probes(container: WorkloadContainer, number: int, *kinds: str) -> list[Document]:
    ports = (number, *container.port_names(number))
    return [action for action in probe_actions(container, *kinds) if action.get("port") in ports]


def _check_tls(
    chart: Chart, container: WorkloadContainer, number: int, uses: list[PortUse]
) -> Iterator[LintFinding]:
    """A Service's own port and its name tell nothing, since a load balancer may end TLS."""
    schemes = [action.get("scheme") for action in _probes(container, number, "httpGet")]
    if schemes and "HTTPS" not in schemes:
        return
    variables = [f"{name}={value}" for name, value in read_variables(chart, container).items()]
    if schemes:
        sign = "its probe"
    elif found := _TLS_SETTING.search(" ".join((Launch(chart, container).text, *variables))):
        sign = found[0]
    elif any(
        map(_TLS_NAME.search, (*container.port_names(number), *(use.protocol for use in uses)))
    ):
        sign = "the port's name or protocol"
    elif number in _TLS_PORTS:
        sign = "that number"
    else:
        return
    reason = (
        f"{container.name} ends TLS on the port {number}, as {sign} shows, so the proxy could not "
        "read its requests; end TLS in your gateway or mesh, or omit --proxy."
    )
    yield lint_error(chart.target.origin, LintRule.PROXY, path_of(chart.pod, container), reason)
