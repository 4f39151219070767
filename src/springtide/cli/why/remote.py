"""Queries a running extender's `/v1/why` instead of reading the whole cluster.

The extender is found by the Service label of HAMi's chart and ours, or given by `--server`. If
discovery fails, the caller reads the cluster; if `--server` fails, so does the command.
"""

from typing import TYPE_CHECKING, Final

import msgspec

from springtide.apps.why.report import WhyReport
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.base.annotations import SCHEDULER_ROLE
from springtide.base.verbosity import LogLevel
from springtide.cli.exit_codes import UNREACHABLE, USAGE, CommandError
from springtide.state.reporting.reporter import Reporter

if TYPE_CHECKING:
    from springtide.edge.kube import ClusterSession

SELECTOR: Final = "app.kubernetes.io/component=hami-scheduler"
PATH: Final = "/v1/why"
_OK: Final = 200
_NOT_FOUND: Final = 404
_CLIENT_ERRORS: Final = (400, _NOT_FOUND)


class _ErrorBody(msgspec.Struct, frozen=True):
    error: str


_REPORT: Final = msgspec.json.Decoder(WhyReport)
_ERROR: Final = msgspec.json.Decoder(_ErrorBody)


class ExtenderAddress(msgspec.Struct, frozen=True, kw_only=True):
    url: str
    skips_verification: bool = False


class RemoteWhyQuery(msgspec.Struct, frozen=True, kw_only=True):
    """The pods to explain. `shows_all_nodes` reports every node separately."""

    selection: PodSelection
    shows_all_nodes: bool = False

    @property
    def params(self) -> list[tuple[str, str]]:
        """Return the URL query parameters."""
        params = [("pod", name) for name in self.selection.pods]
        if self.selection.namespace:
            params.append(("namespace", self.selection.namespace))
        if self.shows_all_nodes:
            params.append(("allNodes", "true"))
        return params


def query_cluster(
    cluster: ClusterSession, query: RemoteWhyQuery, *, reporter: Reporter
) -> WhyReport | None:
    """Query the cluster's extender; return None if none responds, or if it lacks a pod."""
    # Imported late: the Kubernetes client is slow to load.
    from springtide.edge import kube  # noqa: PLC0415
    from springtide.edge.kube.service_proxy import WHY_ACCOUNT  # noqa: PLC0415

    reporter.progress.begin("Querying the cluster's extender")
    request = kube.ServiceProxyRequest(
        selector=SELECTOR,
        path=PATH,
        query=query.params,
        account=WHY_ACCOUNT,
        preferred=SCHEDULER_ROLE,
    )
    try:
        response = kube.get_via_proxy(
            cluster, request, accepts=lambda response: _is_final(response.status, response.body)
        )
    except (kube.ClusterError, msgspec.MsgspecError) as error:
        reporter.tell(LogLevel.DECISION, "extender_not_asked", why=str(error))
        return None
    if response is None:
        reporter.tell(
            LogLevel.DECISION, "extender_not_asked", why="No extender in the cluster responded."
        )
        return None
    if response.status == _NOT_FOUND:
        # The extender knows only pods, and the name may be a workload's.
        reporter.tell(LogLevel.DECISION, "extender_not_asked", why=_error_message(response.body))
        return None
    return _decode_report(response.status, response.body)


def query_server(server: ExtenderAddress, query: RemoteWhyQuery, *, timeout_s: float) -> WhyReport:
    """Query one extender by URL. Raises `CommandError`."""
    from springtide.edge import http  # noqa: PLC0415 - slow to import
    from springtide.edge.http.simple_get import http_get  # noqa: PLC0415
    from springtide.model.scheduler_config import ExtenderTLSConfig  # noqa: PLC0415

    tls = http.client_context(ExtenderTLSConfig(insecure=server.skips_verification))
    url = f"{server.url.rstrip('/')}{PATH}"
    try:
        response = http_get(url, query.params, tls=tls, timeout_s=timeout_s or None)
    except http.HttpConfigError as error:
        raise CommandError(f"--server: {error}", USAGE) from error
    except http.HttpError as error:
        raise CommandError(
            f"{error}. Check the address and that the extender is running.", UNREACHABLE
        ) from error
    if not _is_final(response.status, response.body):
        message = _error_message(response.body) or (
            f"{url} returned an unexpected response with status {response.status}. Check that "
            "it is a Springtide extender."
        )
        raise CommandError(message, UNREACHABLE)
    return _decode_report(response.status, response.body)


def _is_final(status: int, body: bytes) -> bool:
    """Return whether the response is a report or a definitive client error."""
    if status == _OK:
        return _is_report(body)
    return status in _CLIENT_ERRORS and bool(_error_message(body))


def _is_report(body: bytes) -> bool:
    try:
        _REPORT.decode(body)
    except msgspec.MsgspecError, UnicodeDecodeError:
        return False
    return True


def _error_message(body: bytes) -> str:
    try:
        return _ERROR.decode(body).error
    except msgspec.MsgspecError, UnicodeDecodeError:
        return ""


def _decode_report(status: int, body: bytes) -> WhyReport:
    if status != _OK:
        raise CommandError(_error_message(body), USAGE)
    return _REPORT.decode(body)
