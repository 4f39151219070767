"""Decodes AdmissionReview requests.

A new pod is not stored yet, so it may have only `generateName` and the namespace of the request.
"""

from collections.abc import Mapping
from functools import partial
from typing import Final, Protocol

import msgspec
from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.wire.delegation.reviews import ReviewedUser, UserInfo
from springtide.wire.errors import DocumentError, MalformedObjectError
from springtide.wire.extender import go_json
from springtide.wire.k8s import DecodeCache, schema
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.pods import to_pod

GROUP: Final = "admission.k8s.io"
VERSIONS: Final = (f"{GROUP}/v1", f"{GROUP}/v1beta1")
KIND: Final = "AdmissionReview"
UNNAMED: Final = "pod"
"""The placeholder for a pod with neither `name` nor `generateName`."""

_BODY: Final = "the body"
_POD: Final = msgspec.json.Decoder(schema.Pod)


class MalformedReviewError(DocumentError):
    """An AdmissionReview cannot be decoded."""


class PodReview(msgspec.Struct, frozen=True, kw_only=True):
    """An admission request; the response echoes `version` and `uid`. `raw` is the pod."""

    version: str
    uid: str
    namespace: str
    raw: msgspec.Raw
    is_creation: bool = True
    is_update: bool = False
    old_raw: msgspec.Raw = schema.ABSENT
    user_raw: msgspec.Raw = schema.ABSENT


class PodUpdate(msgspec.Struct, frozen=True, kw_only=True):
    """Who changes a stored pod, and its annotations before and after."""

    user: UserInfo
    before: Mapping[str, str]
    after: Mapping[str, str]


class PodCreation(msgspec.Struct, frozen=True, kw_only=True):
    """A pod being created, with the extra fields that admission checks.

    `scheduler_name` is not defaulted. `privileged` is the name of the first privileged container,
    checking init containers first.
    """

    pod: Pod
    scheduler_name: str
    privileged: str
    has_runtime_class: bool


class HasUid(Protocol):
    """Any admission request."""

    @property
    def uid(self) -> str:
        """The UID that the response must echo."""


class _Kind(msgspec.Struct, frozen=True):
    group: str = ""
    kind: str = ""


class _Request(msgspec.Struct, frozen=True):
    uid: str = ""
    namespace: str = ""
    operation: str = ""
    kind: _Kind = _Kind()
    object: msgspec.Raw = schema.ABSENT
    old_object: msgspec.Raw = msgspec.field(name="oldObject", default=schema.ABSENT)
    user: msgspec.Raw = msgspec.field(name="userInfo", default=schema.ABSENT)


class _Annotations(msgspec.Struct, frozen=True):
    annotations: dict[str, str] | None = None


class _Annotated(msgspec.Struct, frozen=True):
    metadata: _Annotations = _Annotations()


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    generate_name: str = ""


class _Security(msgspec.Struct, frozen=True):
    privileged: bool | None = None


class _Container(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    security_context: _Security | None = None

    @property
    def is_privileged(self) -> bool:
        return self.security_context is not None and bool(self.security_context.privileged)


class _Spec(msgspec.Struct, frozen=True, rename="camel"):
    scheduler_name: str = ""
    runtime_class_name: str | None = None
    init_containers: tuple[_Container, ...] | None = ()
    containers: tuple[_Container, ...] | None = ()


class _AdmissionFields(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Spec = _Spec()


_value: Final = partial(go_json.decode_member, make_error=MalformedReviewError)


def read_review(data: bytes) -> PodReview:
    """Decode a pod review, or raise MalformedReviewError."""
    version, request = decode_review_request(data, _Request)
    return PodReview(
        version=version,
        uid=request.uid,
        namespace=request.namespace,
        raw=request.object,
        is_creation=request.operation in ("", "CREATE") and request.kind.kind in ("", "Pod"),
        is_update=request.operation == "UPDATE" and request.kind.kind in ("", "Pod"),
        old_raw=request.old_object,
        user_raw=request.user,
    )


def decode_review_request[R: HasUid](data: bytes, request_type: type[R]) -> tuple[str, R]:
    """Return the API version and typed request, or raise MalformedReviewError."""
    first = go_json.first_value(data, _BODY, make_error=MalformedReviewError)
    members = go_json.decode_object(first, _BODY, make_error=MalformedReviewError)
    version, kind = _value(members, "apiVersion", str) or "", _value(members, "kind", str) or ""
    if version not in VERSIONS or kind != KIND:
        actual = f"{version or 'no version'} {kind or 'no kind'}"
        raise MalformedReviewError(f"expected an {KIND} of {' or '.join(VERSIONS)}, got {actual}")
    request = go_json.decode_member(
        members, "request", request_type, make_error=MalformedReviewError
    )
    if request is None or not request.uid:
        raise MalformedReviewError("the review has no request with a uid")
    return version, request


def read_creation(review: PodReview, parts: DecodeCache) -> PodCreation:
    """Decode the pod being created, or raise MalformedObjectError."""
    if not bytes(review.raw) or go_json.is_null(review.raw):
        raise MalformedObjectError("request.object", "the pod is missing.")
    pod, extra = decode_typed(review.raw, _POD), decode_typed(review.raw, _ADMISSION_FIELDS)
    metadata = replace(
        pod.metadata,
        name=extra.metadata.name or extra.metadata.generate_name or UNNAMED,
        namespace=pod.metadata.namespace or review.namespace,
    )
    containers = (*(extra.spec.init_containers or ()), *(extra.spec.containers or ()))
    return PodCreation(
        pod=to_pod(replace(pod, metadata=metadata), parts),
        scheduler_name=extra.spec.scheduler_name,
        privileged=next((entry.name for entry in containers if entry.is_privileged), ""),
        has_runtime_class=bool(extra.spec.runtime_class_name),
    )


def read_update(review: PodReview) -> PodUpdate:
    """Decode an update, or raise MalformedObjectError."""
    parts = {"object": review.raw, "oldObject": review.old_raw, "userInfo": review.user_raw}
    for name, raw in parts.items():
        if not bytes(raw) or go_json.is_null(raw):
            raise MalformedObjectError(f"request.{name}", "an update needs this field.")
    return PodUpdate(
        user=decode_typed(review.user_raw, _USER).to_user(),
        before=decode_typed(review.old_raw, _ANNOTATED).metadata.annotations or {},
        after=decode_typed(review.raw, _ANNOTATED).metadata.annotations or {},
    )


_ADMISSION_FIELDS: Final = msgspec.json.Decoder(_AdmissionFields)
_ANNOTATED: Final = msgspec.json.Decoder(_Annotated)
_USER: Final = msgspec.json.Decoder(ReviewedUser)
