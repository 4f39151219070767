"""Derives a server's metrics page from its settings, probes, ports and Services together."""

import re
from typing import NamedTuple

from springtide.replicas.apps.inject.request import InjectError, InjectRequest
from springtide.replicas.apps.inject.server_container import ServerContainer, find_servers
from springtide.replicas.apps.inject.servers import SERVERS
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import WorkloadContainer


class ServerPort(NamedTuple):
    """`doubt` says what speaks against the number, if anything does."""

    number: str
    doubt: str = ""


def derive_application(chart: Chart, request: InjectRequest) -> Document:
    """Return the fields of the `application` section that the options give."""
    requests: Document = {"url": [*request.metrics_urls], "gauges": [*request.gauges]}
    timeout = ""
    if known := SERVERS.get(request.server):
        requests["gauges"], timeout = [*(request.gauges or known.gauges)], known.timeout
        if not request.metrics_urls:
            servers = find_servers(chart, request.server)
            if not servers:
                raise InjectError(
                    f"No container of {chart.name} is known to run {request.server}: "
                    "pass the server's page as --metrics-url."
                )
            requests["url"] = [url for server in servers for url in _page_urls(server)]
            requests["health"] = known.health and _health_url(servers[0])
    return _given({"requests": _given(requests), "timeout": timeout, "drain": request.drain_url})


def _given(fields: Document) -> Document:
    return {name: value for name, value in fields.items() if value}


def _health_url(server: ServerContainer) -> str:
    port = server.supervisor_port or "".join(server.values(server.known.health_port))
    return (
        f"http://127.0.0.1:{port if port.isdecimal() else _plain_port(server)}{server.known.health}"
    )


def _page_urls(server: ServerContainer) -> list[str]:
    first, count, page = int(_plain_port(server)), server.rank_count, server.known.page
    if count is None:
        raise InjectError(
            f"{server.container.name} has a port for each rank, and their number is unknown: pass "
            f"--metrics-url http://127.0.0.1:PORT{page} for each, from {first} upwards."
        )
    return [f"http://127.0.0.1:{port}{page}" for port in range(first, first + count)]


def _plain_port(server: ServerContainer) -> str:
    """Return the server's port. Raises `InjectError` unless it is known, and serves plain HTTP."""
    container = server.container
    has_tls = " --ssl-" in f" {container.command_line}" or "TLS" in str(
        server.values("NIM_SSL_MODE")
    )
    if has_tls or any(
        action.get("scheme") == "HTTPS" for action in probe_actions(container, "httpGet")
    ):
        raise InjectError(
            f"{container.name} uses HTTPS, and its certificate is unknown: pass a plain HTTP page "
            "as --metrics-url, or an HTTPS one with --config and its application.tls."
        )
    port = find_port(server).number
    if not port.isdecimal():
        raise InjectError(
            f"The port of {container.name} is unknown: pass --metrics-url "
            f"http://127.0.0.1:PORT{server.known.page} for each server in it."
        )
    return port


def probe_actions(container: WorkloadContainer, *kinds: str) -> list[Document]:
    probes = (container.readiness_probe, container.startup_probe, container.liveness_probe)
    actions = (probe.get(kind) for probe in probes if probe for kind in kinds)
    return [action for action in actions if isinstance(action, dict)]


def find_port(server: ServerContainer) -> ServerPort:
    """The number is empty if the input does not tell it."""
    container = server.container
    named = {port.name: str(port.container_port) for port in container.ports}
    actions = probe_actions(container, "httpGet", "tcpSocket")
    probed = [named.get(port, port) for port in (str(action.get("port")) for action in actions)]
    declared = {str(port.container_port) for port in container.ports}
    targeted = {named.get(port, port) for port in _service_targets(server.chart)}
    pod = server.chart.pod
    if sum(other not in (pod.sidecar, pod.proxy) for other in pod.long_running) > 1:
        # The Service may lead to a proxy, which need not declare its port.
        targeted &= declared
    if server.has_rank_ports:
        return _first_rank_port(server, {*filter(str.isdecimal, (*probed, *targeted))})
    number = _choose_port(server, probed, {*filter(str.isdecimal, targeted)}, declared)
    # A declared port is only a comment, but a wrong probe or Service would have been noticed.
    used = sorted(filter(str.isdecimal, {*probed, *targeted} - _other_ports(server)))
    return ServerPort(number, _doubt(server, number, used))


def _first_rank_port(server: ServerContainer, used: set[str]) -> ServerPort:
    """Probes and Services may lead to any rank or to the supervisor, so only the setting counts."""
    settings = _port_settings(server)
    if not settings and server.has_unseen_settings:
        return ServerPort("")
    number = _only(settings) if settings else str(server.known.port)
    if not number.isdecimal():
        return ServerPort("")
    own = {str(int(number) + rank) for rank in range(server.rank_count or 1)}
    used = used - _other_ports(server)
    if used.isdisjoint({*own, server.supervisor_port}):
        return ServerPort(number, _doubt(server, number, sorted(used)))
    return ServerPort(number)


def _doubt(server: ServerContainer, number: str, used: list[str]) -> str:
    container, known, settings = server.container, server.known, _port_settings(server)
    if used and number not in used:
        return f"its probes and Services use {', '.join(used)}"
    if settings and len(server.commands) > 1 and not server.sure_values("--port"):
        return "only some of its commands say so"
    if settings or number in server.values(known.port_override):
        return ""
    # A client may be named after its server, as `chat-for-tgi` is.
    is_default = number == str(known.port)
    is_server = server.commands or re.match(known.image, container.image.rpartition("/")[2])
    if server.has_unseen_settings and (is_server or is_default):
        return "" if used or container.ports else "its configuration is not in the input"
    return (
        ""
        if is_default
        else f"nothing moves it from {known.port}, so that is wrong or another program's"
    )


def _choose_port(
    server: ServerContainer, probed: list[str], targeted: set[str], declared: set[str]
) -> str:
    """Return the server's port, or an empty string if the manifest leaves it open.

    The evidence is the ports that probes ask, that Services target and that the container declares.
    """
    default = str(server.known.port)
    settings = _port_settings(server)
    may_have_moved = bool(settings) or server.has_unseen_settings

    # 1. The server's own setting decides. Two of them belong to two servers.
    in_use = {*probed, *targeted} or declared
    overrides = in_use.intersection(server.values(server.known.port_override))
    if overrides and not in_use & settings:
        return overrides.pop()
    if len(settings) > 1 or any(setting.isdecimal() for setting in settings):
        return _only(settings)

    # 2. A probe must pass in a pod that works, but may have a port of its own or go through a proxy.
    if probed:
        port = probed[0]
        if may_have_moved:
            return port
        has_own_port = default in targeted and port not in targeted
        is_proxied = bool(server.commands) and port in _other_ports(server)
        if has_own_port or is_proxied:
            return default
        return port

    # 3. Nothing but a setting moves a server whose arguments are known.
    if not may_have_moved:
        has_known_arguments = server.commands or (server.container.args and not declared)
        if has_known_arguments or default in targeted or default in declared:
            return default

    # 4. An image's script or an unseen setting may have moved it to where its clients go.
    candidates = targeted & declared
    if not candidates:
        candidates = targeted
    if not candidates and may_have_moved:
        candidates = declared
    if default in candidates and not settings:
        return default
    if candidates:
        return _only(candidates)

    # 5. Without such a port, the default holds only if nothing speaks against it.
    if declared or settings:
        return ""
    return default


def _port_settings(server: ServerContainer) -> set[str]:
    return {*next(filter(None, map(server.values, server.known.port_settings)), [])}


def _service_targets(chart: Chart) -> set[str]:
    lists = (service.value.spec.ports for service in chart.services)
    return {
        str(port.get("targetPort") or port.get("port"))
        for ports in lists
        if isinstance(ports, list)
        for port in ports
        if isinstance(port, dict)
    }


def _other_ports(server: ServerContainer) -> set[str]:
    others = (c for c in server.chart.pod.long_running if c is not server.container)
    own = {port.container_port for port in server.container.ports}
    return {str(p.container_port) for c in others for p in c.ports if p.container_port not in own}


def _only(ports: set[str]) -> str:
    return next(iter(ports)) if len(ports) == 1 else ""
