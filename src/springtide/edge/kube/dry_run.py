"""Submits objects with `dryRun=All`: the API server runs admission and webhooks, and stores nothing."""

import asyncio
import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from springtide.edge.cluster.errors import ForbiddenError
from springtide.edge.kube.connection import ConnectionOptions, connect
from springtide.edge.kube.status_errors import object_error, read_status
from springtide.edge.kube.transport import APPLY_PATCH, MERGE_PATCH, ApiRequest, ApiTransport
from springtide.wire.k8s.admission_input import DryRunResult, WorkloadRequest

_QUERY: Final = (("dryRun", "All"),)
_STRICT: Final = (*_QUERY, ("fieldValidation", "Strict"))
_OK: Final = 200
_CREATED: Final = 201
_NOT_FOUND: Final = 404
_EXISTS: Final = 409
_REJECTED: Final = frozenset({400, 403, 404, 422})
# Authorization and admission both return 403 Forbidden; only the message tells them apart.
_NOT_AUTHORIZED: Final = 'cannot create resource "pods"'
_NO_PERMISSION: Final = re.compile(r'cannot (create|patch) resource "')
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
        return DryRunResult(json=response.body)
    message = read_status(response).message
    if _NOT_AUTHORIZED in message:
        raise ForbiddenError(
            f"You may not create pods in namespace {namespace}, which a dry run requires. Request "
            "that permission, or run without --server-dry-run."
        )
    if message and (response.status in _REJECTED or _WEBHOOK_DENIAL in message):
        return DryRunResult(rejection=message)
    raise object_error(response, f"a dry run in namespace {namespace}")


def dry_run_workloads(
    options: ConnectionOptions, requests: Mapping[str, WorkloadRequest]
) -> dict[str, DryRunResult]:
    """Return the result for each key. Raises `ClusterError` if the server gives no verdict."""

    async def submit_all() -> dict[str, DryRunResult]:
        async with await connect(options) as connection:
            return {
                key: await _dry_run_workload(connection, item) for key, item in requests.items()
            }

    return asyncio.run(submit_all())


async def _dry_run_workload(transport: ApiTransport, request: WorkloadRequest) -> DryRunResult:
    """Create the object, or update the one of its name."""
    create = ApiRequest(method="POST", path=request.path, query=_STRICT, body=request.json)
    response, patch = await transport.send(create), request.patch
    if response.status == _EXISTS and not patch:
        return DryRunResult()
    # A quota on the number of objects rejects the creation before the name is looked up.
    if patch and (response.status == _EXISTS or "exceeded quota" in read_status(response).message):
        manager = (("fieldManager", patch.manager), ("force", "true")) if patch.manager else ()
        update = ApiRequest(
            method="PATCH",
            path=f"{request.path}/{request.name}",
            query=(*_STRICT, *manager),
            body=patch.json or request.json,
            content_type=APPLY_PATCH if manager else MERGE_PATCH,
        )
        if request.name and (updated := await transport.send(update)).status != _NOT_FOUND:
            response = updated
    if response.status in {_OK, _CREATED}:
        return DryRunResult(json=response.body)
    message = read_status(response).message
    if _NO_PERMISSION.search(message):
        return DryRunResult(is_forbidden=True)
    if response.status in _REJECTED or _WEBHOOK_DENIAL in message:
        return DryRunResult(rejection=message or "this kind is not served")
    raise object_error(response, f"a dry run of {request.path}")
