"""Endpoint definitions of the sidecar: status, manual overrides and the preStop hook."""

from typing import Any, Final

from msgspec.structs import replace

from springtide.replicas.wire.sidecar_api import (
    LOAD_PATH,
    LoadPage,
    MemberPage,
    OrderAsked,
    RecoveredAsked,
    ReleaseAsked,
    Said,
    ScheduleAsked,
    ShutdownAsked,
    StatusPage,
    ThawAsked,
)
from springtide.runtime import health
from springtide.wire.openapi import TEXT, ApiInfo, Content, Endpoint, Parameter, build_openapi

ABOUT: Final = ApiInfo(
    title="springtide replicas",
    version="v1",
    description=(
        "Status, manual overrides and the preStop hook of one member of a stateful service. Except "
        "on the sidecar's socket, overrides require the bearer token. If a token file is "
        "configured, so do the other calls; probes are exempt."
    ),
)


_UNAUTHORIZED: Final = {401: Content(media_type=TEXT, description="The token is missing or wrong.")}
_OVERRIDE_RESPONSES: Final = {
    200: Content(body_type=Said),
    400: Content(media_type=TEXT, description="The request is invalid."),
    409: Content(media_type=TEXT, description="This member is not the leader; the body names it."),
    503: Content(
        media_type=TEXT, description="The store operation failed; check the status and retry."
    ),
    **_UNAUTHORIZED,
}


def _override_endpoint(path: str, summary: str, schema: Any) -> Endpoint:
    return Endpoint(
        method="POST",
        path=path,
        summary=summary,
        body=Content(body_type=schema),
        responses=_OVERRIDE_RESPONSES,
    )


def _get_endpoint(path: str, summary: str, content: Content, *parameters: Parameter) -> Endpoint:
    return Endpoint(
        method="GET",
        path=path,
        summary=summary,
        responses={200: content, **_UNAUTHORIZED},
        parameters=parameters,
    )


STATUS: Final = _get_endpoint(
    "/v1/status", "Get labels, round and inputs", Content(body_type=StatusPage)
)
MEMBERS: Final = _get_endpoint(
    "/v1/members",
    "List the Ready or Target members",
    Content(body_type=list[MemberPage]),
    Parameter(name="service", description="Only members of this service."),
    Parameter(name="mode", description="ready (the default), target, or all."),
)
CONFIGURATION: Final = _get_endpoint(
    "/v1/configuration", "Get the active configuration", Content(body_type=dict[str, Any])
)
PRESTOP: Final = Endpoint(
    method="GET",
    path="/hpa/prestop",
    summary="Drain this member and wait for completion",
    responses={
        200: Content(media_type=TEXT, description="The member has drained, or its pod stays."),
        504: Content(media_type=TEXT, description="Timed out; the drain continues."),
        400: Content(media_type=TEXT, description="A parameter is invalid."),
        **_UNAUTHORIZED,
    },
    parameters=(
        Parameter(
            name="timeout",
            description="Timeout in seconds; defaults to 60, or a longer controller.stopGrace.",
        ),
        Parameter(
            name="delay", description="Least wait of a deleted pod in seconds, if longer than 5."
        ),
        Parameter(
            name="until",
            description="If proxies, return after the least wait, although work is left.",
        ),
        Parameter(
            name="own",
            description="If true, and the pod cannot be read, return at once and drain on SIGTERM.",
        ),
        Parameter(
            name="exit",
            description="If true, the process exits after a drain ordered with a credential.",
        ),
    ),
)
HARMLESS: Final = (STATUS, MEMBERS, CONFIGURATION, PRESTOP)
"""These need no credential, without which the hook drains only a deleted pod."""
STARTED: Final = Endpoint(
    method="GET",
    path="/hpa/started",
    summary="Readiness probe that keeps an update waiting for this member",
    responses={
        200: Content(media_type=TEXT, description="It has been Ready, or is not meant to serve."),
        503: Content(media_type=TEXT, description="It has not been Ready yet."),
    },
    is_public=True,
)
LOAD: Final = Endpoint(
    method="GET",
    path=LOAD_PATH,
    summary="Get this member's load, as a leader that sets the count does",
    responses={200: Content(body_type=LoadPage)},
    is_public=True,
)
REPLICAS: Final = _override_endpoint(
    "/v1/replicas", "Override the desired replica count", OrderAsked
)
SCHEDULE: Final = _override_endpoint("/v1/schedule", "Postpone the current round", ScheduleAsked)
SHUTDOWN: Final = _override_endpoint(
    "/v1/shutdown", "Schedule a drain of this member", ShutdownAsked
)
RELEASE: Final = _override_endpoint(
    "/v1/release-protection", "Remove scale-down protection from a member index", ReleaseAsked
)
THAW: Final = _override_endpoint(
    "/v1/thaw", "Resume scale-down after a serving pod was deleted", ThawAsked
)
RECOVERED: Final = _override_endpoint(
    "/v1/recovered", "Declare the result of state recovery", RecoveredAsked
)


def _as_released(endpoint: Endpoint, content: Content | None = None) -> Endpoint:
    """Describe an endpoint like a probe, because clients were generated from that description."""
    responses = {**health.HEALTHZ.responses, 200: content or endpoint.responses[200]}
    return replace(endpoint, responses=responses, parameters=health.HEALTHZ.parameters)


ENDPOINTS: Final = (
    STATUS,
    MEMBERS,
    CONFIGURATION,
    PRESTOP,
    STARTED,
    LOAD,
    REPLICAS,
    SCHEDULE,
    SHUTDOWN,
    RELEASE,
    THAW,
    RECOVERED,
    *health.PROBES,
    _as_released(health.VERSION),
    _as_released(health.METRICS, Content(media_type=TEXT)),
    _as_released(health.OPENAPI),
)


def openapi() -> dict[str, Any]:
    return build_openapi(ABOUT, ENDPOINTS)
