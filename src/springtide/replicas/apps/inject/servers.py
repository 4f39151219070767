"""The servers that `--server` knows, and how to find their metrics page in a pod template."""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from springtide.replicas.apps.inject.request import InjectError, InjectRequest
from springtide.replicas.apps.manifests.chart import POD, Chart
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule, lint_error
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import WorkloadContainer, WorkloadPodSpec


class KnownServer(msgspec.Struct, frozen=True, kw_only=True):
    """`program` and `image` are patterns. `metrics_on` has a flag, then its variable if any."""

    gauges: tuple[str, ...]
    program: str
    image: str
    port: int
    port_variable: str = ""
    metrics_on: tuple[str, ...] = ()
    metrics_off: str = ""
    key_settings: tuple[str, ...] = ()
    health: str = "/health"
    timeout: str = ""


SERVERS: Final = {
    "vllm": KnownServer(
        gauges=("vllm:num_requests_running", "vllm:num_requests_waiting"),
        program=r"\bvllm[\s\\]+serve\b|\bvllm\.entrypoints\.",
        image="vllm",
        port=8000,
        metrics_off="--disable-log-stats",
    ),
    "sglang": KnownServer(
        gauges=("sglang:num_running_reqs", "sglang:num_queue_reqs"),
        program=r"\bsglang[\s\\]+serve\b|\bsglang\.launch_server\b",
        image="sglang",
        port=30000,
        metrics_on=("--enable-metrics",),
        # Its health check takes up to 20 s during a long prefill.
        timeout="25s",
    ),
    "llama.cpp": KnownServer(
        gauges=("llamacpp:requests_processing", "llamacpp:requests_deferred"),
        program=r"\bllama-server\b",
        image=r"llama[.-]?(cpp|server)",
        port=8080,
        port_variable="LLAMA_ARG_PORT",
        metrics_on=("--metrics", "LLAMA_ARG_ENDPOINT_METRICS"),
        key_settings=("--api-key", "--api-key-file", "LLAMA_API_KEY"),
    ),
    "tgi": KnownServer(
        gauges=("tgi_batch_current_size", "tgi_queue_size"),
        program=r"\btext-generation-launcher\b",
        image=r"text-generation-inference|\btgi\b",
        port=80,
        port_variable="PORT",
        # Its health check fails while the queue is full, which would take the busiest pods out.
        health="",
    ),
}
_COMPANION: Final = re.compile("router|proxy|exporter|operator|gateway")


def running_server(pod: WorkloadPodSpec, server: KnownServer) -> list[WorkloadContainer]:
    """Return the containers that run it. A router or cache may use its image with another command."""
    return [
        container
        for container in pod.containers
        if re.search(server.program, container.command_line)
        or (not container.command and _is_image_of(container.image, server))
    ]


def _is_image_of(image: str, server: KnownServer) -> bool:
    name = image.rpartition("/")[2]
    return bool(re.search(server.image, name)) and not _COMPANION.search(name)


def derive_application(chart: Chart, request: InjectRequest) -> Document:
    """Return the fields of the `application` section that the options give."""
    requests: Document = {"url": [*request.metrics_urls], "gauges": [*request.gauges]}
    timeout = ""
    if server := SERVERS.get(request.server):
        requests["gauges"], timeout = [*(request.gauges or server.gauges)], server.timeout
        if not request.metrics_urls:
            roots = [_root_url(container, server) for container in _containers(chart, request)]
            requests["url"] = [f"{root}/metrics" for root in roots]
            requests["health"] = server.health and roots[0] + server.health
    return _given({"requests": _given(requests), "timeout": timeout, "drain": request.drain_url})


def _given(fields: Document) -> Document:
    return {name: value for name, value in fields.items() if value}


def _containers(chart: Chart, request: InjectRequest) -> list[WorkloadContainer]:
    if found := running_server(chart.pod, SERVERS[request.server]):
        return found
    others = [container for container in chart.pod.containers if container is not chart.pod.sidecar]
    if len(others) != 1:
        raise InjectError(
            f"No container of {chart.name} is known to run {request.server}: "
            "pass the server's page as --metrics-url."
        )
    for name, server in SERVERS.items():
        if running_server(chart.pod, server):
            raise InjectError(
                f"{chart.name} runs {name}, not {request.server}: pass --server {name}."
            )
    return others


def _root_url(container: WorkloadContainer, server: KnownServer) -> str:
    probes = (container.readiness_probe, container.startup_probe, container.liveness_probe)
    actions = [
        action
        for probe in probes
        if probe and isinstance(action := probe.get("httpGet") or probe.get("tcpSocket"), dict)
    ]
    if " --ssl-" in f" {container.command_line}" or any(
        a.get("scheme") == "HTTPS" for a in actions
    ):
        raise InjectError(
            f"{container.name} uses HTTPS, and its certificate is unknown: pass a plain HTTP page "
            "as --metrics-url, or an HTTPS one with --config and its application.tls."
        )
    ports = _ports(container, server, [str(action.get("port")) for action in actions])
    if len(ports) != 1 or not (port := ports.pop()).isdecimal():
        raise InjectError(
            f"The port of {container.name} is unknown: pass --metrics-url "
            "http://127.0.0.1:PORT/metrics for each server in it."
        )
    return f"http://127.0.0.1:{port}"


def _ports(container: WorkloadContainer, server: KnownServer, probed: list[str]) -> set[str]:
    """Return the candidates from the most reliable source that has any."""
    settings = {*(_settings(container, "--port") or _settings(container, server.port_variable))}
    if len(settings) > 1 or any(setting.isdecimal() for setting in settings):
        return settings
    if probed:
        named = {port.name: str(port.container_port) for port in container.ports}
        return {named.get(probed[0], probed[0])}
    declared = {port.container_port for port in container.ports}
    may_be_set_elsewhere = declared or (server.port_variable and container.env_from)
    is_default = not settings and (server.port in declared or not may_be_set_elsewhere)
    return {str(server.port)} if is_default else set()


def _settings(container: WorkloadContainer, name: str) -> list[str]:
    """Return the values of a flag or variable. A flag may have underscores, as in vLLM."""
    variables = {variable.name: variable.value for variable in container.env}
    if not name.startswith("--"):
        return [variables[name]] if name in variables else []
    flag = name.replace("-", "[-_]")
    values = re.findall(
        rf"""(?<![\w-]){flag}(?![\w-])[=\s"']*([^\s"';]*)""", container.command_line
    )
    return [variables.get(value.strip("$(){}")) or value for value in values]


def check_server(chart: Chart, request: InjectRequest) -> Iterator[LintFinding]:
    """Name the settings that keep the sidecar from reading the server's page."""
    server = SERVERS.get(request.server)
    if server is None or request.metrics_urls:
        return
    for container in _containers(chart, request):
        path = (*POD, "containers", chart.pod.containers.index(container))
        if _has_any(container, (server.metrics_off,)):
            reason = (
                f"{request.server} exports no gauges with {server.metrics_off}; remove that flag."
            )
            yield lint_error(chart.target.origin, LintRule.SERVER, path, reason)
        if not running_server(chart.pod, server):
            reason = (
                f"neither the image nor the command shows {request.server}. Without its gauges, each "
                "deletion waits for the whole timeout; check that, and confirm with --metrics-url."
            )
            yield chart.warning(LintRule.SERVER, path, reason)
        for reason in _doubts(container, server, request):
            yield chart.warning(LintRule.SERVER, path, reason)


def _doubts(
    container: WorkloadContainer, server: KnownServer, request: InjectRequest
) -> Iterator[str]:
    """A file or a script that is not in the template may set these right."""
    if server.metrics_on and not _has_any(container, server.metrics_on):
        yield f"{request.server} has no metrics page without {server.metrics_on[0]}; add that flag."
    if request.config is None and _has_any(container, server.key_settings):
        yield (
            "the metrics page needs the API key, which the light mode cannot send; pass --config, "
            "with application.tokenFile."
        )
    for host in _settings(container, "--host"):
        if "$" in host:
            yield f"the sidecar calls 127.0.0.1; unless {host} includes it, use --host 0.0.0.0."


def _has_any(container: WorkloadContainer, names: tuple[str, ...]) -> bool:
    return any(name and _settings(container, name) for name in names)
