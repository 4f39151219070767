"""TokenReview and SubjectAccessReview. A missing status or user name means denial."""

from typing import Any, Final

import msgspec

from springtide.wire.errors import MalformedObjectError

MASTERS: Final = "system:masters"
"""Members of this group bypass authorization."""
AUTHENTICATED: Final = "system:authenticated"
ANONYMOUS: Final = "system:anonymous"
_AUTHENTICATION_GROUPS: Final = frozenset({AUTHENTICATED, "system:unauthenticated"})

TOKEN_REVIEWS_PATH: Final = "/apis/authentication.k8s.io/v1/tokenreviews"  # noqa: S105 - no secret
ACCESS_REVIEWS_PATH: Final = "/apis/authorization.k8s.io/v1/subjectaccessreviews"


class UserInfo(msgspec.Struct, frozen=True, kw_only=True):
    """A hashable Kubernetes user identity."""

    name: str
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: tuple[tuple[str, tuple[str, ...]], ...] = ()

    def as_authenticated(self) -> UserInfo:
        """Add the `system:authenticated` group, which a front proxy may omit.

        The aggregator requests OpenAPI documents as a user without groups.
        """
        if self.name == ANONYMOUS or not _AUTHENTICATION_GROUPS.isdisjoint(self.groups):
            return self
        return msgspec.structs.replace(self, groups=(*self.groups, AUTHENTICATED))


class AccessAttributes(msgspec.Struct, frozen=True, kw_only=True):
    """The action to authorize: a verb on a resource, or on a non-resource `path`."""

    verb: str
    path: str = ""
    group: str = ""
    version: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""


class AccessDecision(msgspec.Struct, frozen=True, kw_only=True):
    """An authorization result; `why` is the authorizer's reason."""

    is_allowed: bool
    why: str = ""


class ReviewedUser(msgspec.Struct, frozen=True):
    """A user as a TokenReview or an AdmissionReview describes it."""

    username: str = ""
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: dict[str, tuple[str, ...]] = {}

    def to_user(self) -> UserInfo:
        extra = tuple(sorted(self.extra.items()))
        return UserInfo(name=self.username, uid=self.uid, groups=self.groups, extra=extra)


class _TokenStatus(msgspec.Struct, frozen=True):
    authenticated: bool = False
    user: ReviewedUser = ReviewedUser()


class _TokenReview(msgspec.Struct, frozen=True):
    status: _TokenStatus = _TokenStatus()


class _AccessStatus(msgspec.Struct, frozen=True):
    allowed: bool = False
    denied: bool = False
    reason: str = ""


class _AccessReview(msgspec.Struct, frozen=True):
    status: _AccessStatus = _AccessStatus()


def token_review(token: str) -> dict[str, Any]:
    return {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenReview",
        "spec": {"token": token},
    }


def read_token_review(body: bytes) -> UserInfo | None:
    """Return the user, or None if unauthenticated; raises MalformedObjectError."""
    status: _TokenStatus = _decode(body, _TokenReview).status
    if not status.authenticated or not status.user.username:
        return None
    return status.user.to_user()


def access_review(user: UserInfo, attributes: AccessAttributes) -> dict[str, Any]:
    """Return a SubjectAccessReview request."""
    spec: dict[str, Any] = {"user": user.name, "groups": list(user.groups)}
    if user.uid:
        spec["uid"] = user.uid
    if user.extra:
        spec["extra"] = {key: list(values) for key, values in user.extra}
    if attributes.path:
        action = {"path": attributes.path, "verb": attributes.verb}
        spec["nonResourceAttributes"] = action
    else:
        fields = msgspec.structs.asdict(attributes)
        spec["resourceAttributes"] = {key: value for key, value in fields.items() if value}
    return {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": spec,
    }


def read_access_review(body: bytes) -> AccessDecision:
    """Decode a SubjectAccessReview response, or raise MalformedObjectError."""
    status = _decode(body, _AccessReview).status
    return AccessDecision(is_allowed=status.allowed and not status.denied, why=status.reason)


def _decode(body: bytes, schema: Any) -> Any:
    try:
        return msgspec.json.decode(body, type=schema)
    except msgspec.DecodeError as error:
        raise MalformedObjectError("status", f"the review cannot be read: {error}") from error
