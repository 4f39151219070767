"""Endpoint definitions of the executor."""

from typing import Final

import msgspec
from prometheus_client import CONTENT_TYPE_LATEST

from springtide.replicas.apps.executor.driver import ActionRecord
from springtide.replicas.model.execution import MemberInstance
from springtide.wire.openapi import TEXT, Content, Endpoint, Parameter


class DesiredStateResponse(msgspec.Struct, frozen=True, kw_only=True):
    """The desired state. Unknown fields are null, and `why` gives the reason."""

    generation: int | None
    expect: int | None
    floor: int | None
    ready: list[int] | None
    spoken: int | None
    why: str


class ExecutorStatusResponse(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The executor's state and the explanation of its last decision."""

    workload: str
    executor: str
    phase: str
    why: str
    desired: int | None
    observed: int | None
    generation: int
    wish: DesiredStateResponse
    members: list[MemberInstance]
    orders: list[ActionRecord]


_PROBE: Final = {
    200: Content(media_type=TEXT),
    503: Content(media_type=TEXT, description="The failed check and its reason."),
}
_VERBOSE: Final = (
    Parameter(name="verbose", description="List the individual checks.", is_flag=True),
)


def _public_endpoint(path: str, summary: str, content: Content) -> Endpoint:
    return Endpoint(
        method="GET", path=path, summary=summary, responses={200: content}, is_public=True
    )


def _probe(path: str, summary: str) -> Endpoint:
    return Endpoint(
        method="GET",
        path=path,
        summary=summary,
        responses=_PROBE,
        parameters=_VERBOSE,
        is_public=True,
    )


HEALTHZ: Final = _probe("/healthz", "Check liveness")
READYZ: Final = _probe("/readyz", "Check that members can be observed")
METRICS: Final = _public_endpoint(
    "/metrics", "Get Prometheus metrics", Content(media_type=CONTENT_TYPE_LATEST)
)
STATUS: Final = _public_endpoint(
    "/v1/status", "Explain the last decision", Content(body_type=ExecutorStatusResponse)
)
