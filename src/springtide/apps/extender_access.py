"""The extender's restricted access mode: which client may call which endpoint.

An endpoint that is not named here is treated as a scheduling call, so new ones are protected by default.
Token clients are authorized as the simulation service does it; that service imports `apps.extender`, so this
module stays outside both.
"""

from http import HTTPStatus
from typing import Final

from msgspec.structs import replace

from springtide.apps.extender import endpoints
from springtide.apps.simulation.access import (
    AccessControl,
    ReviewToken,
    SimulationClocks,
    is_expired,
)
from springtide.apps.simulation.settings import AccessPolicy
from springtide.edge.kube.service_proxy import TOKEN_HEADER
from springtide.edge.serving import HttpRequest, HttpResponse, Route, text_response
from springtide.runtime.health import OPENAPI, PROBES, VERSION
from springtide.wire.config.extender import AccessEntry

LOOPBACK: Final = frozenset({"127.0.0.1", "::1", "::ffff:127.0.0.1"})
"""Not all of 127.0.0.0/8: service mesh sidecars forward remote traffic from addresses such as 127.0.0.6."""
_PUBLIC: Final = frozenset(endpoint.path for endpoint in (*PROBES, VERSION, OPENAPI))


class RestrictedAccess:
    """The request guard of `access.mode: restricted`."""

    def __init__(
        self, config: AccessEntry, clocks: SimulationClocks, *, review: ReviewToken
    ) -> None:
        self._config = config
        self._wall_clock = clocks.wall_clock
        readers = AccessPolicy(
            identities=frozenset(config.why_identities), field="access.whyIdentities"
        )
        self._readers = AccessControl(
            readers, clocks, review=review if readers.identities else None
        )

    async def __call__(self, route: Route, request: HttpRequest) -> str | HttpResponse:
        """Return the client's name (empty if it has none), or the rejection."""
        path = route.endpoint.path
        if route.endpoint is endpoints.WHY:
            return await self._authorize_why(route, request)
        if route.endpoint is endpoints.WEBHOOK:
            is_allowed = not self._config.webhook_client_certificate or self._has_certificate(
                request
            )
            remedy = "requires a client certificate signed by tls.clientCAFile"
        else:
            is_allowed = path in _PUBLIC or self._is_trusted(request)
            loopback = "a loopback connection or " if self._config.trust_loopback else ""
            remedy = f"requires {loopback}a client certificate signed by tls.clientCAFile"
        return "" if is_allowed else text_response(f"{path} {remedy}.", HTTPStatus.FORBIDDEN)

    def _is_trusted(self, request: HttpRequest) -> bool:
        is_local = self._config.trust_loopback and request.address in LOOPBACK
        return is_local or self._has_certificate(request)

    def _has_certificate(self, request: HttpRequest) -> bool:
        return request.peer is not None and not is_expired(request.peer, self._wall_clock.unix_s())

    async def _authorize_why(self, route: Route, request: HttpRequest) -> str | HttpResponse:
        if not self._config.why_enabled:
            message = "/v1/why is disabled by access.whyEnabled. Use 'springtide why -A' instead."
            return route.refuse(message, HTTPStatus.FORBIDDEN)
        if self._is_trusted(request):
            return ""
        if proxied := request.header(TOKEN_HEADER):
            request = replace(request, headers=((b"authorization", proxied.encode("latin-1")),))
        return await self._readers.authorize(route, request)
