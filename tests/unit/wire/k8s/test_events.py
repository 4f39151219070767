"""Event encoding."""

import msgspec

from springtide.model.event import KubeEvent, ObjectReference
from springtide.wire.k8s.events import MESSAGE_BYTES_MAX, event_object, event_patch

EVENT = KubeEvent(
    name="p.1",
    namespace="t",
    regarding=ObjectReference(kind="Pod", namespace="t", name="p", uid="u"),
    reason="FilteringFailed",
    message="Nothing fits.",
    component="springtide",
    first_timestamp="2026-11-30T20:00:00Z",
    last_timestamp="2026-11-30T20:01:00Z",
    count=2,
)


def test_event_references_its_involved_object() -> None:
    event = event_object(EVENT)

    assert event["involvedObject"] == {
        "apiVersion": "v1",
        "kind": "Pod",
        "name": "p",
        "namespace": "t",
        "uid": "u",
    }
    assert (event["type"], event["count"]) == ("Normal", 2)
    assert (event["firstTimestamp"], event["lastTimestamp"]) == (
        EVENT.first_timestamp,
        EVENT.last_timestamp,
    )


def test_message_is_truncated_to_the_api_limit() -> None:
    exact = msgspec.structs.replace(EVENT, message="x" * MESSAGE_BYTES_MAX)
    long = msgspec.structs.replace(EVENT, message="ü" * MESSAGE_BYTES_MAX)

    short = event_patch(long)["message"]

    assert event_patch(exact)["message"] == exact.message
    assert MESSAGE_BYTES_MAX - 1 <= len(short.encode()) <= MESSAGE_BYTES_MAX
    assert short == "ü" * (len(short) - 1) + "…"
