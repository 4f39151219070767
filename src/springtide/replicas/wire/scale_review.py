"""Decodes AdmissionReviews for workloads, their scale subresource, and HPAs."""

from functools import partial
from typing import Final

import msgspec

from springtide.wire.admission.review import PodReview, decode_review_request
from springtide.wire.errors import MalformedObjectError
from springtide.wire.extender import go_json
from springtide.wire.k8s.decode_cache import decode_typed

KINDS: Final = {"statefulsets": "StatefulSet", "deployments": "Deployment"}
"""The reviewed resources of the `apps` group, and their kinds."""
_AUTOSCALERS: Final = "horizontalpodautoscalers"
_DELETE: Final = "DELETE"


class ScaledWorkloadRef(msgspec.Struct, frozen=True, kw_only=True):
    kind: str
    namespace: str
    name: str

    @property
    def resource(self) -> str:
        return next(resource for resource, kind in KINDS.items() if kind == self.kind)


class ScaleReview(msgspec.Struct, frozen=True, kw_only=True):
    """A requested replica change.

    `workload` is None for unrelated requests. If `autoscaler` is set, the counts are that HPA's
    `maxReplicas`, and `before` is None if it did not target this workload.
    """

    review: PodReview
    user: str
    groups: tuple[str, ...] = ()
    workload: ScaledWorkloadRef | None = None
    autoscaler: str = ""
    before: int | None = None
    after: int = 0


class _Resource(msgspec.Struct, frozen=True):
    group: str = ""
    resource: str = ""


class _User(msgspec.Struct, frozen=True):
    username: str = ""
    groups: tuple[str, ...] | None = ()


class _Request(msgspec.Struct, frozen=True, rename="camel"):
    uid: str = ""
    namespace: str = ""
    name: str = ""
    operation: str = ""
    resource: _Resource = _Resource()
    sub_resource: str = ""
    user_info: _User = _User()
    object: msgspec.Raw = msgspec.Raw(b"null")
    old_object: msgspec.Raw = msgspec.Raw(b"null")


class _Replicas(msgspec.Struct, frozen=True):
    replicas: int | None = None


class _Scaled(msgspec.Struct, frozen=True):
    spec: _Replicas = _Replicas()


class _Reference(msgspec.Struct, frozen=True, rename="camel"):
    kind: str = ""
    name: str = ""
    api_version: str = ""


class _AutoscalerSpec(msgspec.Struct, frozen=True, rename="camel"):
    scale_target_ref: _Reference = _Reference()
    max_replicas: int = 0


class _Metadata(msgspec.Struct, frozen=True):
    name: str = ""


class _Autoscaler(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _AutoscalerSpec = _AutoscalerSpec()


_SCALED: Final = msgspec.json.Decoder(_Scaled)
_AUTOSCALER: Final = msgspec.json.Decoder(_Autoscaler)


def read_scale_review(data: bytes) -> ScaleReview:
    """Decode a review, or raise an error if it or its object is malformed."""
    version, request = decode_review_request(data, _Request)
    review = PodReview(
        version=version, uid=request.uid, namespace=request.namespace, raw=request.object
    )
    user = request.user_info
    build = partial(ScaleReview, review=review, user=user.username, groups=user.groups or ())
    if request.operation == _DELETE or go_json.is_null(request.object):
        return build()
    resource = request.resource
    if resource.group == "apps" and resource.resource in KINDS:
        if go_json.is_null(request.old_object):
            return build()
        return build(
            workload=ScaledWorkloadRef(
                kind=KINDS[resource.resource], namespace=request.namespace, name=request.name
            ),
            before=_replicas(request.old_object, request),
            after=_replicas(request.object, request),
        )
    if resource.resource == _AUTOSCALERS and not request.sub_resource:
        new = decode_typed(request.object, _AUTOSCALER)
        return build(
            workload=_target(new, request),
            autoscaler=request.name or new.metadata.name or "without a name",
            before=_maximum(request, new.spec.scale_target_ref),
            after=new.spec.max_replicas,
        )
    return build()


def _replicas(raw: msgspec.Raw, request: _Request) -> int:
    """Return `spec.replicas`, which defaults to 0 in a Scale and to 1 in a workload."""
    replicas = decode_typed(raw, _SCALED).spec.replicas
    if replicas is not None:
        return replicas
    return 0 if request.sub_resource == "scale" else 1


def _target(autoscaler: _Autoscaler, request: _Request) -> ScaledWorkloadRef | None:
    reference = autoscaler.spec.scale_target_ref
    if reference.kind not in KINDS.values() or not reference.api_version.startswith("apps/"):
        return None
    if not reference.name:
        raise MalformedObjectError("request.object", "its scaleTargetRef has no name.")
    return ScaledWorkloadRef(kind=reference.kind, namespace=request.namespace, name=reference.name)


def _maximum(request: _Request, target: _Reference) -> int | None:
    """Return the previous `maxReplicas`, if the HPA had the same target."""
    if go_json.is_null(request.old_object):
        return None
    old = decode_typed(request.old_object, _AUTOSCALER).spec
    is_same = (old.scale_target_ref.kind, old.scale_target_ref.name) == (target.kind, target.name)
    return old.max_replicas if is_same else None
