"""Submits pods with `dryRun=All`: the API server runs admission and webhooks, and stores nothing."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, Final

from springtide.edge.cluster.errors import ForbiddenError
from springtide.edge.kube.connection import ConnectionOptions, connect
from springtide.edge.kube.status_errors import object_error, read_status
from springtide.edge.kube.transport import ApiRequest, ApiTransport
from springtide.wire.k8s.admission_input import DryRunResult

_QUERY: Final = (("dryRun", "All"),)
_CREATED: Final = 201
_REJECTED: Final = frozenset({400, 403, 404, 422})
# Authorization and admission both return 403 Forbidden; only the message tells them apart.
_NOT_AUTHORIZED: Final = 'cannot create resource "pods"'
# A webhook chooses its own status code.
_WEBHOOK_DENIAL: Final = "denied the request"


def dry_run_pods(
    options: ConnectionOptions, pods: Sequence[Mapping[str, Any]]
) -> list[DryRunResult]:
    """Return the result for each pod. Raises `ClusterError` if the server gives no verdict."""

    async def submit_all() -> list[DryRunResult]:
        async with await connect(options) as connection:
            return [await dry_run_pod(connection, pod) for pod in pods]

    return asyncio.run(submit_all())


async def dry_run_pod(transport: ApiTransport, pod: Mapping[str, Any]) -> DryRunResult:
    """Submit one pod, whose namespace is a valid name. Raises `ClusterError`."""
    namespace = pod["metadata"]["namespace"]
    path = f"/api/v1/namespaces/{namespace}/pods"
    response = await transport.send(ApiRequest(method="POST", path=path, query=_QUERY, body=pod))
    if response.status == _CREATED:
        return DryRunResult(pod=response.body)
    message = read_status(response).message
    if _NOT_AUTHORIZED in message:
        raise ForbiddenError(
            f"You may not create pods in namespace {namespace}, which a dry run requires. Request "
            "that permission, or run without --server-dry-run."
        )
    if message and (response.status in _REJECTED or _WEBHOOK_DENIAL in message):
        return DryRunResult(rejection=message)
    raise object_error(response, f"a dry run in namespace {namespace}")
