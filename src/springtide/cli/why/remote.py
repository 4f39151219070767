"""Queries a running extender's `/v1/why` instead of reading the whole cluster.

The extender is found by the Service label of HAMi's chart and ours, or given by `--server`. If
discovery fails, the caller reads the cluster; if `--server` fails, so does the command.
"""

from typing import Final

import msgspec

from springtide.apps.why import WhyReport
from springtide.apps.why.pod_selection import PodSelection
from springtide.base.verbosity import LogLevel
from springtide.cli.exit_codes import UNREACHABLE, USAGE, CommandError
from springtide.cli.options import ClusterOptions
from springtide.state.reporter import Reporter

SELECTOR: Final = "app.kubernetes.io/component=hami-scheduler"
PATH: Final = "/v1/why"
_OK: Final = 200
_CLIENT_ERRORS: Final = (400, 404)


class _ErrorBody(msgspec.Struct, frozen=True):
    error: str


_REPORT: Final = msgspec.json.Decoder(WhyReport)
_ERROR: Final = msgspec.json.Decoder(_ErrorBody)


class ExtenderAddress(msgspec.Struct, frozen=True, kw_only=True):
    url: str
    skips_verification: bool = False


class RemoteWhyQuery(msgspec.Struct, frozen=True, kw_only=True):
    """The pods to explain. `tells_all_nodes` reports every node separately."""

    names: PodSelection
    tells_all_nodes: bool = False

    @property
    def query(self) -> list[tuple[str, str]]:
        """Return the URL query parameters."""
        query = [("pod", each) for each in self.names.pods]
        if self.names.namespace:
            query.append(("namespace", self.names.namespace))
        if self.tells_all_nodes:
            query.append(("allNodes", "true"))
        return query


def query_cluster(
    cluster: ClusterOptions, asked: RemoteWhyQuery, *, onlooker: Reporter
) -> WhyReport | None:
    """Query the cluster's extender; return None if none responds."""
    # Imported late: the Kubernetes client is slow to load.
    from springtide.edge import kube  # noqa: PLC0415
    from springtide.wire.config.extender import WHY_ACCOUNT  # noqa: PLC0415

    onlooker.progress.begin("Querying the cluster's extender")
    access = kube.ConnectionOptions(
        kubeconfig=cluster.kubeconfig, context=cluster.context, timeout_s=cluster.timeout_s
    )
    request = kube.ServiceProxyRequest(
        selector=SELECTOR, path=PATH, query=asked.query, account=WHY_ACCOUNT
    )
    try:
        response = kube.get_via_proxy(
            access, request, accepts=lambda each: _is_final(each.status, each.body)
        )
    except (kube.ClusterError, msgspec.MsgspecError) as error:
        onlooker.tell(LogLevel.DECISION, "extender_not_asked", why=str(error))
        return None
    if response is None:
        onlooker.tell(
            LogLevel.DECISION, "extender_not_asked", why="No extender in the cluster responded."
        )
        return None
    return _decode_report(response.status, response.body)


def query_server(server: ExtenderAddress, asked: RemoteWhyQuery, *, timeout_s: float) -> WhyReport:
    """Query one extender by URL. Raises `CommandError`."""
    from springtide.edge import http  # noqa: PLC0415 - slow to import
    from springtide.model.scheduler_config import ExtenderTLSConfig  # noqa: PLC0415

    tls = http.client_context(ExtenderTLSConfig(insecure=server.skips_verification))
    url = f"{server.url.rstrip('/')}{PATH}"
    try:
        found = http.http_get(url, asked.query, tls=tls, timeout_s=timeout_s or None)
    except http.HttpConfigError as error:
        raise CommandError(f"--server: {error}", USAGE) from error
    except http.HttpError as error:
        raise CommandError(
            f"{error}. Check the address and that the extender is running.", UNREACHABLE
        ) from error
    if not _is_final(found.status, found.body):
        message = _error_message(found.body) or (
            f"{url} returned an unexpected response with status {found.status}. Check that "
            "it is a Springtide extender."
        )
        raise CommandError(message, UNREACHABLE)
    return _decode_report(found.status, found.body)


def _is_final(status: int, body: bytes) -> bool:
    """Return whether the response is a report or a definitive client error."""
    if status == _OK:
        return _is_report(body)
    return status in _CLIENT_ERRORS and bool(_error_message(body))


def _is_report(body: bytes) -> bool:
    try:
        _REPORT.decode(body)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return False
    return True


def _error_message(body: bytes) -> str:
    try:
        return _ERROR.decode(body).error
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return ""


def _decode_report(status: int, body: bytes) -> WhyReport:
    if status != _OK:
        raise CommandError(_error_message(body), USAGE)
    return _REPORT.decode(body)
