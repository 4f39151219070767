"""What a process may do that changes nothing: follow objects, and ask whose a bearer token is.

It is all that such a process is given. A TokenReview is posted, but nothing is stored of it.
"""

from collections.abc import Sequence
from typing import Final, Never, TypeVar

import msgspec

from springtide.edge.cluster.errors import MalformedApiResponseError
from springtide.edge.cluster.kinds import ALL_OBJECTS, TypedResource, WatchScope
from springtide.edge.cluster.port import EventHandler
from springtide.edge.kube.informer import Informer, InformerTiming
from springtide.edge.kube.status_errors import object_error
from springtide.edge.kube.transport import ApiRequest, ApiTransport

T = TypeVar("T")

PATH: Final = "/apis/authentication.k8s.io/v1/tokenreviews"
WHAT: Final = "a TokenReview"
_SUCCESS: Final = range(200, 300)


class ReadOnlyWatcher:
    """Follows the objects of a cluster."""

    def __init__(self, transport: ApiTransport, *, waiting: InformerTiming) -> None:
        self._transport = transport
        self._waiting = waiting

    async def follow(
        self, kind: TypedResource[T], deliver: EventHandler[T], *, scope: WatchScope = ALL_OBJECTS
    ) -> Never:
        """Tell what there is and then what changes, until cancelled."""
        informer = Informer(self._transport, kind, deliver, scope=scope, waiting=self._waiting)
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
    """Asks the API server whose tokens are; they must be for one of the audiences, if there are any."""

    def __init__(self, transport: ApiTransport, *, audiences: Sequence[str] = ()) -> None:
        self._transport = transport
        self._audiences = tuple(audiences)

    async def user(self, token: str) -> str:
        """Return the name of the user, empty if the token is nobody's; or raise ClusterFault."""
        said = {"audiences": list(self._audiences)} if self._audiences else {}
        body = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": {"token": token, **said},
        }
        answer = await self._transport.send(ApiRequest(method="POST", path=PATH, body=body))
        if answer.status not in _SUCCESS:
            raise object_error(answer, WHAT)
        try:
            status = _REVIEW.decode(answer.body).status
        except msgspec.DecodeError as fault:
            raise MalformedApiResponseError(
                f"What came for {WHAT} is no answer to it ({fault})."
            ) from fault
        return status.user.username if self._counts(status) else ""

    def _counts(self, status: _Status) -> bool:
        """Return whether it is good, also where the server does not look at audiences."""
        is_meant = not self._audiences or not set(self._audiences).isdisjoint(status.audiences)
        return status.authenticated and is_meant
