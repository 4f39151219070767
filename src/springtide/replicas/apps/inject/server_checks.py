"""Names what keeps the sidecar from reading a known server's gauges."""

from collections.abc import Iterator

from msgspec.structs import replace

from springtide.replicas.apps.inject.pages import derive_application, find_port, probe_actions
from springtide.replicas.apps.inject.request import InjectError, InjectRequest
from springtide.replicas.apps.inject.server_container import (
    ServerContainer,
    find_servers,
    recognized_servers,
)
from springtide.replicas.apps.inject.servers import OTHER_PROGRAM
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule, lint_error


def check_servers(chart: Chart, request: InjectRequest) -> Iterator[LintFinding]:
    """A page or a gauge that the user names is not doubted."""
    servers = find_servers(chart, request.server)
    for server in servers:
        if server.name == "nim" and not server.is_recognized and not server.container.command:
            reason = (
                "NIM's script may hold SIGTERM back, which keeps a drained pod for the grace period. "
                "That is mended only for a known model's image, as nim/PUBLISHER/MODEL; keep that "
                "path in a mirror, or lower --drain-timeout."
            )
            yield chart.warning(LintRule.SIGNAL, server.path, reason)
        if request.has_proxy:
            continue
        is_read = not request.names_page or len(servers) == 1
        errors = [*_gauge_errors(server)] if is_read and not request.names_gauges else []
        errors += [] if request.names_page else _page_errors(server, request)
        for reason in errors:
            yield lint_error(chart.target.origin, LintRule.SERVER, server.path, reason)
        if not errors and not request.names_page:
            for reason in _doubts(server, request):
                yield chart.warning(LintRule.SERVER, server.path, reason)


def has_sure_page(chart: Chart, request: InjectRequest) -> bool:
    """Return whether `--server` would give a page without the proxy, and without any doubt."""
    try:
        derive_application(chart, request)
    except InjectError:
        return False
    return not any(check_servers(chart, replace(request, has_proxy=False)))


def _gauge_errors(server: ServerContainer) -> Iterator[str]:
    if server.sure_values(flag := server.known.metrics_off):
        yield f"{server.name} exports no gauges with {flag}; remove that flag."


def _page_errors(server: ServerContainer, request: InjectRequest) -> Iterator[str]:
    container = server.container
    if not server.is_recognized and not request.names_gauges:
        program = str(container.command[0]) if container.command else container.image
        if others := recognized_servers(server.chart):
            yield f"this runs {others[0].name}, not {server.name}; pass --server {others[0].name}."
        elif other := OTHER_PROGRAM.search(program):
            yield (
                f"this runs {other[1]}, which lacks the gauges of {server.name}; pass its own with "
                "--metrics-url and --gauge, or count its requests with --proxy."
            )
    causes = [*filter(server.sure_values, server.known.http_off)]
    grpc_ports = {str(action.get("port")) for action in probe_actions(container, "grpc")}
    if (
        "entrypoints.grpc_server" in container.command_line
        or find_port(server).number in grpc_ports
    ):
        causes.append("gRPC")
    if causes:
        yield (
            f"with {causes[0]}, the port of {server.name} has no metrics page; pass --metrics-url "
            "if another port has one, or count its requests with --proxy."
        )


def _doubts(server: ServerContainer, request: InjectRequest) -> Iterator[str]:
    """A file or a script that is not in the template may set these right."""
    known, port = server.known, find_port(server)
    if not server.is_recognized:
        yield (
            f"neither the image nor the command shows {server.name}. Without its gauges, each "
            "deletion waits for the whole timeout; check that, and confirm with --metrics-url."
        )
    elif port.doubt:
        yield (
            f"{server.name} seems to listen on {port.number}, but {port.doubt}; confirm or correct "
            "that with --metrics-url."
        )
    if "vllm.entrypoints.api_server" in server.container.command_line:
        yield (
            "vLLM's demo server has no metrics page; use `vllm serve`, or confirm with "
            "--metrics-url that this build has one."
        )
    if not server.has_metrics_on:
        yield f"{server.name} has no metrics page without {known.metrics_on[-1]}; add that flag."
    for flag in filter(server.values, (known.metrics_off, *known.http_off)):
        yield f"a pod in which the script passes {flag} has no gauges, so it waits for the whole timeout."
    nodes = server.values("--nnodes") or server.values("--dist-init-addr")
    if {*nodes} - {"1"} or server.values("--disaggregation-mode"):
        yield (
            "a request spans several pods here, and the gauges of one may not show it; check them "
            "under load, and confirm with --metrics-url."
        )
    if server.has_any(known.key_settings):
        remedy = "pass --config, with application.tokenFile"
        if request.config is None:
            yield f"the metrics page needs the API key, which the light mode cannot send; {remedy}."
        elif request.leader_scales and not request.configures("application", "tokenFile"):
            yield f"the metrics page needs the API key; {remedy}."
    if any("$" in host for host in server.values("--host")):
        yield "the sidecar calls 127.0.0.1; unless the value of --host includes it, use --host 0.0.0.0."
