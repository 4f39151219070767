"""Clients for processes that must not modify a cluster: watches and TokenReviews.

A TokenReview is a POST, but the server stores nothing.
"""

from collections.abc import Sequence
from typing import Final, Never

import msgspec

from springtide.edge.cluster.errors import MalformedApiResponseError
from springtide.edge.cluster.kinds import ALL_OBJECTS, TypedResource, WatchScope
from springtide.edge.cluster.port import EventHandler
from springtide.edge.kube.informer import Informer, InformerTiming
from springtide.edge.kube.status_errors import object_error
from springtide.edge.kube.transport import ApiRequest, ApiTransport

PATH: Final = "/apis/authentication.k8s.io/v1/tokenreviews"
SUBJECT: Final = "a TokenReview"
_SUCCESS: Final = range(200, 300)


class ReadOnlyWatcher:
    def __init__(self, transport: ApiTransport, *, timing: InformerTiming) -> None:
        self._transport = transport
        self._timing = timing

    async def follow[T](
        self, kind: TypedResource[T], deliver: EventHandler[T], *, scope: WatchScope = ALL_OBJECTS
    ) -> Never:
        """List and watch until cancelled."""
        informer = Informer(self._transport, kind, deliver, scope=scope, timing=self._timing)
        await informer.run()


class _User(msgspec.Struct, frozen=True):
    username: str = ""


class _Status(msgspec.Struct, frozen=True):
    authenticated: bool = False
    user: _User = _User()
    audiences: tuple[str, ...] = ()


class _Review(msgspec.Struct, frozen=True):
    status: _Status = _Status()


_REVIEW: Final = msgspec.json.Decoder(_Review)


class TokenReviews:
    """Authenticates bearer tokens, requiring one of `audiences` if any are set."""

    def __init__(self, transport: ApiTransport, *, audiences: Sequence[str] = ()) -> None:
        self._transport = transport
        self._audiences = tuple(audiences)

    async def user(self, token: str) -> str:
        """Return the token's user, or an empty string if invalid. Raises `ClusterError`."""
        audiences = {"audiences": list(self._audiences)} if self._audiences else {}
        body = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": {"token": token, **audiences},
        }
        response = await self._transport.send(ApiRequest(method="POST", path=PATH, body=body))
        if response.status not in _SUCCESS:
            raise object_error(response, SUBJECT)
        try:
            status = _REVIEW.decode(response.body).status
        except msgspec.DecodeError as error:
            raise MalformedApiResponseError(f"Invalid response to {SUBJECT} ({error}).") from error
        return status.user.username if self._is_accepted(status) else ""

    def _is_accepted(self, status: _Status) -> bool:
        """Check the audience here too, because some authenticators ignore it."""
        has_audience = not self._audiences or not set(self._audiences).isdisjoint(status.audiences)
        return status.authenticated and has_audience
