"""The request and error mapping of each cluster operation."""

import asyncio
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
    ThrottledError,
    TypedResource,
    UnauthorizedError,
    node_ref,
    pod_ref,
    raw,
)
from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.model.lease import Lease
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.decoders import decode_pod
from tests.support.fakes.clock import FirstRng
from tests.support.fakes.kube_api import ApiReply, DirectTransport, KubeApi, ReceivedRequest, status
from tests.support.fakes.object_store import ApiStatusError, ObjectStore
from tests.support.fakes.virtual_time import LoopClock, run

POD = pod_ref("t", "p", uid="u", version="7")


class Sending:
    """A cluster, and what it was sent."""

    def __init__(self, *replies: ApiReply) -> None:
        self.api = KubeApi(ObjectStore())
        self.api.scripted = [("/", reply) for reply in replies]
        waiting = InformerTiming(clock=LoopClock(), rng=FirstRng(), pause=asyncio.sleep)
        self.cluster = KubeCluster(DirectTransport(self.api), waiting=waiting)

    def ask(self, act: Callable[[KubeCluster], Awaitable[Any]]) -> Any:
        """Have something done, and return what came of it."""

        async def whole() -> Any:
            return await act(self.cluster)

        return run(whole())

    @property
    def sent(self) -> ReceivedRequest:
        """Return the one request."""
        (asked,) = self.api.asked
        return asked


def refusal(code: int, reason: str = "", *, cause: str = "", retry_after: str = "") -> ApiReply:
    return status(ApiStatusError(code, reason, "so it is.", cause=cause), retry_after=retry_after)


def test_a_patch_names_what_it_may_be_applied_to() -> None:
    sending = Sending(ApiReply(body=b'{"metadata":{"name":"p","resourceVersion":"8"}}'))
    change = MetadataPatch(annotations={"a": "1", "b": None}, labels={"l": "2"})

    version = sending.ask(lambda cluster: cluster.patch(POD, change))

    assert version == "8"
    assert (sending.sent.method, sending.sent.path) == ("PATCH", "/api/v1/namespaces/t/pods/p")
    assert sending.sent.body == {
        "metadata": {
            "annotations": {"a": "1", "b": None},
            "labels": {"l": "2"},
            "uid": "u",
            "resourceVersion": "7",
        }
    }


def test_what_is_not_said_is_not_patched() -> None:
    sending = Sending(ApiReply(body=b"{}"))

    sending.ask(lambda cluster: cluster.patch(node_ref("n"), MetadataPatch(annotations={"a": "1"})))

    assert sending.sent.path == "/api/v1/nodes/n"
    assert sending.sent.body == {"metadata": {"annotations": {"a": "1"}}}


def test_a_binding_and_an_eviction_are_for_one_pod() -> None:
    binding, eviction = Sending(ApiReply(status=201)), Sending(ApiReply(status=201))

    binding.ask(lambda cluster: cluster.bind(POD, "n"))
    eviction.ask(lambda cluster: cluster.evict(POD))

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


def test_a_deletion_may_say_how_much_time_there_is() -> None:
    gentle, hard = Sending(ApiReply()), Sending(ApiReply())

    gentle.ask(lambda cluster: cluster.delete(POD))
    hard.ask(lambda cluster: cluster.delete(POD, grace_s=0))

    assert "gracePeriodSeconds" not in gentle.sent.body
    assert hard.sent.body["gracePeriodSeconds"] == 0
    assert hard.sent.body["preconditions"] == {"uid": "u", "resourceVersion": "7"}


@pytest.mark.parametrize(
    ("reply", "fault", "words"),
    [
        (refusal(400, "BadRequest"), InvalidObjectError, "Pod t/p: so it is. Check its admission"),
        (refusal(401, "Unauthorized"), UnauthorizedError, "Authentication to the API server failed: so it is. Log in again"),
        (refusal(403, "Forbidden"), ForbiddenError, "denied access to Pod t/p: so it is"),
        (refusal(404, "NotFound"), NotFoundError, "Cannot find Pod t/p: so it is. Check that"),
        (refusal(409, "Conflict"), ConflictError, "Pod t/p was modified: so it is. Read it again"),
        (refusal(409, "AlreadyExists"), AlreadyExistsError, "Pod t/p already exists: so it is"),
        (refusal(410, "Gone"), GoneError, "Pod t/p no longer exists"),
        (refusal(418), MalformedApiResponseError, "Unexpected status code 418 for Pod t/p: so it is"),
        (refusal(422, "Invalid"), InvalidObjectError, "Pod t/p: so it is"),
        (refusal(429, "TooManyRequests"), ThrottledError, "throttling requests: so it is"),
        (refusal(429, "TooManyRequests", cause="DisruptionBudget"), EvictionBlockedError, "Pod t/p cannot be evicted"),
        (refusal(500, "InternalError"), ApiServerError, "Pod t/p with code 500: so it is"),
        (refusal(503), ApiServerError, "with code 503"),
        (ApiReply(cuts=True), ClusterUnreachableError, "cut"),
        (ApiReply(hangs=True), ClusterTimeoutError, "Nothing came"),
        (ApiReply(status=502, body=b"<html>"), ApiServerError, "with code 502. Check its health"),
    ],
)  # fmt: skip
def test_each_refusal_is_a_fault_that_names_object_and_remedy(
    reply: ApiReply, fault: type[ClusterError], words: str
) -> None:
    sending = Sending(reply)

    with pytest.raises(fault, match=words.replace(".", r"\.")) as caught:
        sending.ask(lambda cluster: cluster.evict(POD))

    assert type(caught.value) is fault or fault is ClusterUnreachableError
    assert len(sending.api.asked) == 1


@pytest.mark.parametrize(("header", "seconds"), [("7", 7.0), ("", None), ("tomorrow", None)])
def test_when_to_come_back_is_told(header: str, seconds: float | None) -> None:
    sending = Sending(refusal(429, retry_after=header))

    with pytest.raises(ThrottledError) as caught:
        sending.ask(lambda cluster: cluster.bind(POD, "n"))

    assert caught.value.retry_after_s == seconds


def test_when_to_come_back_may_be_told_in_the_body() -> None:
    body = b'{"message":"wait","details":{"retryAfterSeconds":3}}'
    sending = Sending(ApiReply(status=429, body=body))

    with pytest.raises(ThrottledError) as caught:
        sending.ask(lambda cluster: cluster.bind(POD, "n"))

    assert caught.value.retry_after_s == 3.0


@pytest.mark.parametrize("body", [b"", b"<html>", b"[]", b'{"metadata":7}'])
def test_an_answer_that_is_no_object_is_malformed(body: bytes) -> None:
    sending = Sending(ApiReply(body=body))

    with pytest.raises(
        MalformedApiResponseError, match="The response for Pod t/p is not a Kubernetes object"
    ):
        sending.ask(lambda cluster: cluster.patch(POD, MetadataPatch(labels={"a": "b"})))


def test_one_object_is_decoded_or_left_as_it_is() -> None:
    text = b'{"metadata":{"name":"p","namespace":"t","uid":"u"}}'
    sending = Sending(ApiReply(body=text), ApiReply(body=text))
    parts = DecodeCache()

    decoded = sending.ask(
        lambda cluster: cluster.read(
            TypedResource(PODS, lambda data: decode_pod(data, parts)), "p", namespace="t"
        )
    )
    as_it_is = sending.ask(
        lambda cluster: cluster.read(TypedResource(PODS, raw), "p", namespace="t")
    )

    assert decoded.key == "t/p"
    assert as_it_is == text


def test_a_lease_without_version_replaces_nothing() -> None:
    sending = Sending()

    with pytest.raises(AssertionError, match="requires a resource version"):
        sending.ask(lambda cluster: cluster.replace_lease(Lease(namespace="t", name="l")))
