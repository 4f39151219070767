"""The request and error mapping of each cluster operation."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from springtide.edge.cluster import (
    PODS,
    AlreadyExistsError,
    ApiServerError,
    ClusterError,
    ClusterTimeoutError,
    ClusterUnreachableError,
    ConflictError,
    EvictionBlockedError,
    ForbiddenError,
    GoneError,
    InvalidObjectError,
    MalformedApiResponseError,
    MetadataPatch,
    NotFoundError,
    NotServedError,
    ObjectRef,
    ThrottledError,
    TypedResource,
    UnauthorizedError,
    node_ref,
    pod_ref,
    raw,
)
from springtide.edge.cluster.kinds import RESOURCE_CLAIMS
from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.model.lease import Lease
from springtide.runtime.virtual_time import LoopClock, run
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.decoders import decode_pod
from tests.support.fakes.clock import FirstRng
from tests.support.fakes.kube_api import ApiReply, DirectTransport, KubeApi, ReceivedRequest, status
from tests.support.fakes.object_store import ApiStatusError, ObjectStore

POD = pod_ref("t", "p", uid="u", version="7")
CLAIM = ObjectRef(resource=RESOURCE_CLAIMS, namespace="t", name="c")


class Harness:
    """A cluster, and what it was sent."""

    def __init__(self, *replies: ApiReply) -> None:
        self.api = KubeApi(ObjectStore())
        self.api.scripted = [("/", reply) for reply in replies]
        timing = InformerTiming(clock=LoopClock(), rng=FirstRng(), pause=asyncio.sleep)
        self.cluster = KubeCluster(DirectTransport(self.api), timing=timing)

    def call(self, operation: Callable[[KubeCluster], Awaitable[Any]]) -> Any:
        """Run an operation on the cluster and return its result."""

        async def main() -> Any:
            return await operation(self.cluster)

        return run(main())

    @property
    def sent(self) -> ReceivedRequest:
        """Return the one request."""
        (request,) = self.api.requests
        return request


def error_reply(code: int, reason: str = "", *, cause: str = "", retry_after: str = "") -> ApiReply:
    return status(ApiStatusError(code, reason, "so it is.", cause=cause), retry_after=retry_after)


def test_patch_carries_uid_and_resource_version() -> None:
    harness = Harness(ApiReply(body=b'{"metadata":{"name":"p","resourceVersion":"8"}}'))
    change = MetadataPatch(annotations={"a": "1", "b": None}, labels={"l": "2"})

    version = harness.call(lambda cluster: cluster.patch(POD, change))

    assert version == "8"
    assert (harness.sent.method, harness.sent.path) == ("PATCH", "/api/v1/namespaces/t/pods/p")
    assert harness.sent.body == {
        "metadata": {
            "annotations": {"a": "1", "b": None},
            "labels": {"l": "2"},
            "uid": "u",
            "resourceVersion": "7",
        }
    }


def test_patch_omits_unset_fields() -> None:
    harness = Harness(ApiReply(body=b"{}"))

    harness.call(
        lambda cluster: cluster.patch(node_ref("n"), MetadataPatch(annotations={"a": "1"}))
    )

    assert harness.sent.path == "/api/v1/nodes/n"
    assert harness.sent.body == {"metadata": {"annotations": {"a": "1"}}}


def test_binding_and_eviction_carry_the_pod_uid() -> None:
    binding, eviction = Harness(ApiReply(status=201)), Harness(ApiReply(status=201))

    binding.call(lambda cluster: cluster.bind(POD, "n"))
    eviction.call(lambda cluster: cluster.evict(POD))

    assert (binding.sent.method, binding.sent.path) == (
        "POST",
        "/api/v1/namespaces/t/pods/p/binding",
    )
    assert binding.sent.body["target"]["name"] == "n"
    assert binding.sent.body["metadata"]["uid"] == "u"
    assert eviction.sent.path == "/api/v1/namespaces/t/pods/p/eviction"
    assert eviction.sent.body["deleteOptions"]["preconditions"] == {
        "uid": "u",
        "resourceVersion": "7",
    }


def test_delete_sends_the_optional_grace_period() -> None:
    graceful, forced = Harness(ApiReply()), Harness(ApiReply())

    graceful.call(lambda cluster: cluster.delete(POD))
    forced.call(lambda cluster: cluster.delete(POD, grace_s=0))

    assert "gracePeriodSeconds" not in graceful.sent.body
    assert forced.sent.body["gracePeriodSeconds"] == 0
    assert forced.sent.body["preconditions"] == {"uid": "u", "resourceVersion": "7"}


@pytest.mark.parametrize(
    ("reply", "error", "message"),
    [
        (error_reply(400, "BadRequest"), InvalidObjectError, "Pod t/p: so it is. Check its admission"),
        (error_reply(401, "Unauthorized"), UnauthorizedError, "Authentication to the API server failed: so it is. Log in again"),
        (error_reply(403, "Forbidden"), ForbiddenError, "denied access to Pod t/p: so it is"),
        (error_reply(404, "NotFound"), NotFoundError, "Cannot find Pod t/p: so it is. Check that"),
        (error_reply(409, "Conflict"), ConflictError, "Pod t/p was modified: so it is. Read it again"),
        (error_reply(409, "AlreadyExists"), AlreadyExistsError, "Pod t/p already exists: so it is"),
        (error_reply(410, "Gone"), GoneError, "Pod t/p no longer exists"),
        (error_reply(418), MalformedApiResponseError, "Unexpected status code 418 for Pod t/p: so it is"),
        (error_reply(422, "Invalid"), InvalidObjectError, "Pod t/p: so it is"),
        (error_reply(429, "TooManyRequests"), ThrottledError, "throttling requests: so it is"),
        (error_reply(429, "TooManyRequests", cause="DisruptionBudget"), EvictionBlockedError, "Pod t/p cannot be evicted"),
        (error_reply(500, "InternalError"), ApiServerError, "Pod t/p with code 500: so it is"),
        (error_reply(503), ApiServerError, "with code 503"),
        (ApiReply(aborts=True), ClusterUnreachableError, "cut"),
        (ApiReply(hangs=True), ClusterTimeoutError, "Nothing came"),
        (ApiReply(status=502, body=b"<html>"), ApiServerError, "with code 502. Check its health"),
    ],
)  # fmt: skip
def test_error_replies_raise_errors_that_name_object_and_remedy(
    reply: ApiReply, error: type[ClusterError], message: str
) -> None:
    harness = Harness(reply)

    with pytest.raises(error, match=message.replace(".", r"\.")) as caught:
        harness.call(lambda cluster: cluster.evict(POD))

    assert type(caught.value) is error or error is ClusterUnreachableError
    assert len(harness.api.requests) == 1


@pytest.mark.parametrize(("header", "seconds"), [("7", 7.0), ("", None), ("tomorrow", None)])
def test_retry_after_is_read_from_the_header(header: str, seconds: float | None) -> None:
    harness = Harness(error_reply(429, retry_after=header))

    with pytest.raises(ThrottledError) as caught:
        harness.call(lambda cluster: cluster.bind(POD, "n"))

    assert caught.value.retry_after_s == seconds


def test_retry_after_is_read_from_the_body() -> None:
    body = b'{"message":"wait","details":{"retryAfterSeconds":3}}'
    harness = Harness(ApiReply(status=429, body=body))

    with pytest.raises(ThrottledError) as caught:
        harness.call(lambda cluster: cluster.bind(POD, "n"))

    assert caught.value.retry_after_s == 3.0


@pytest.mark.parametrize("body", [b"", b"<html>", b"[]", b'{"metadata":7}'])
def test_non_object_response_is_malformed(body: bytes) -> None:
    harness = Harness(ApiReply(body=body))

    with pytest.raises(
        MalformedApiResponseError, match="The response for Pod t/p is not a Kubernetes object"
    ):
        harness.call(lambda cluster: cluster.patch(POD, MetadataPatch(labels={"a": "b"})))


def test_read_returns_a_decoded_or_raw_object() -> None:
    text = b'{"metadata":{"name":"p","namespace":"t","uid":"u"}}'
    harness = Harness(ApiReply(body=text), ApiReply(body=text))
    cache = DecodeCache()

    decoded = harness.call(
        lambda cluster: cluster.read(
            TypedResource(PODS, lambda data: decode_pod(data, cache)), "p", namespace="t"
        )
    )
    undecoded = harness.call(
        lambda cluster: cluster.read(TypedResource(PODS, raw), "p", namespace="t")
    )

    assert decoded.key == "t/p"
    assert undecoded == text


def test_replace_lease_requires_a_resource_version() -> None:
    harness = Harness()

    with pytest.raises(AssertionError, match="requires a resource version"):
        harness.call(lambda cluster: cluster.replace_lease(Lease(namespace="t", name="l")))


def discovery(*versions: str) -> ApiReply:
    group = {"name": "resource.k8s.io", "versions": [{"version": item} for item in versions]}
    return ApiReply(body=json.dumps({"groups": [group]}).encode())


@pytest.mark.parametrize(
    ("served", "used"),
    [
        (("v1beta1", "v1"), "v1"),
        (("v1beta1", "v1beta2"), "v1beta2"),
        (("v1alpha3", "v1beta1"), "v1beta1"),
    ],
)
def test_requests_use_the_best_served_version_which_is_asked_for_once(
    served: tuple[str, ...], used: str
) -> None:
    harness = Harness(discovery(*served), ApiReply(body=b"{}"), ApiReply(body=b"{}"))
    exactly = {"deviceClassName": "gpu"}
    spec = {"devices": {"requests": [{"name": "a", "exactly": exactly}]}}

    async def write(cluster: KubeCluster) -> None:
        await cluster.create_claim("t", {"metadata": {"name": "c"}, "spec": spec})
        await cluster.patch_status(CLAIM, {})

    harness.call(write)

    _, create, patch = harness.api.requests
    claims = f"/apis/resource.k8s.io/{used}/namespaces/t/resourceclaims"
    assert (create.path, patch.path) == (claims, f"{claims}/c/status")
    fields = exactly if used == "v1beta1" else {"exactly": exactly}
    assert create.body["spec"]["devices"]["requests"] == [{"name": "a", **fields}]


def test_a_version_that_an_upgrade_removes_is_replaced_and_its_objects_are_not_missing() -> None:
    missing = ApiReply(status=404, body=b'{"details":{"name":"c"}}')
    harness = Harness(discovery("v1beta1"), ApiReply(status=404), discovery("v1"), missing)

    async def delete_twice(cluster: KubeCluster) -> None:
        with pytest.raises(NotServedError):
            await cluster.delete(CLAIM)
        with pytest.raises(NotFoundError):
            await cluster.delete(CLAIM)

    harness.call(delete_twice)

    assert harness.api.requests[-1].path.startswith("/apis/resource.k8s.io/v1/")
