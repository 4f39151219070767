"""The extender responds to arbitrary bodies, and later requests are unaffected."""

import asyncio
from typing import Any

import msgspec
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.apps.extender import (
    ExtenderClocks,
    ExtenderDeadlines,
    ExtenderServer,
    ExtenderSettings,
)
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import BodyBudget, HttpApplication
from springtide.wire.k8s import DecodeCache, decode_node
from tests.support.builders.records import card
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.extender import new_scheduler, node_object, pod_object
from tests.support.harness.loopback import CapturedLog
from tests.support.sampling import examples

PATHS = ("/filter", "/bind", "/webhook")
POD = {**pod_object("train", gpu=1), "metadata": {"name": "train", "namespace": "t", "uid": "u"}}
BODIES: tuple[Any, ...] = (
    {"Pod": POD, "Nodes": None, "NodeNames": ["a", "b"]},
    {"Pod": POD, "Nodes": {"metadata": {}, "items": [{"metadata": {"name": "a"}}]}},
    {"PodName": "train", "PodNamespace": "t", "PodUID": "u", "Node": "a"},
    {
        "apiVersion": "admission.k8s.io/v1",
        "kind": "AdmissionReview",
        "request": {"uid": "r", "namespace": "t", "operation": "CREATE", "object": POD},
    },
)
ODD = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(),
    st.floats(allow_nan=False, allow_infinity=False),
    st.text(max_size=20),
    st.lists(st.integers(), max_size=3),
    st.dictionaries(st.text(max_size=5), st.text(max_size=5), max_size=3),
)


def corrupt(draw: st.DrawFn, value: Any) -> Any:
    """Replace something in a value by something odd."""
    if isinstance(value, dict) and value and draw(st.booleans()):
        key = draw(st.sampled_from(sorted(value)))
        return {**value, key: corrupt(draw, value[key])}
    if isinstance(value, list) and value and draw(st.booleans()):
        return [corrupt(draw, value[0]), *value[1:]]
    return draw(ODD)


@st.composite
def bodies(draw: st.DrawFn) -> bytes:
    """Return bodies that were right once: with odd values, cut off, or with other bytes in them."""
    data = bytearray(msgspec.json.encode(corrupt(draw, draw(st.sampled_from(BODIES)))))
    for _ in range(draw(st.integers(0, 2))):
        if data:
            data[draw(st.integers(0, len(data) - 1))] = draw(st.integers(0, 255))
    return bytes(data[: draw(st.integers(0, len(data)))]) if draw(st.booleans()) else bytes(data)


async def post(application: HttpApplication, path: str, body: bytes) -> tuple[int, Any]:
    """Call an application without any socket."""
    sent: list[Any] = []

    async def receive() -> Any:
        return {"type": "http.request", "body": body, "more_body": False}

    async def send(message: Any) -> None:
        sent.append(message)

    scope: Any = {
        "type": "http",
        "method": "POST",
        "path": path,
        "query_string": b"",
        "headers": [(b"content-type", b"application/json")],
        "state": {},
    }
    await application(scope, receive, send)
    return sent[0]["status"], msgspec.json.decode(sent[1]["body"])


@settings(max_examples=examples(40))
@given(st.lists(st.tuples(st.sampled_from(PATHS), bodies()), min_size=1, max_size=4))
def test_arbitrary_bodies_get_200_and_do_not_affect_later_requests(
    calls: list[tuple[str, bytes]],
) -> None:
    log = CapturedLog()

    async def work() -> None:
        cluster = MemoryCluster(ObjectStore())
        cluster.store.create(("", "pods"), "t", POD)
        process = ExtenderServer(
            cluster,
            new_scheduler(),
            settings=ExtenderSettings(deadlines=ExtenderDeadlines(bind_s=0.01)),
            clocks=ExtenderClocks(MachineClock(), MachineWallClock()),
            log=log,
        )
        driver = process.driver
        driver.set_leading(is_leading=True)
        driver.ready.set()
        node = msgspec.json.encode(node_object("a", [card()]))
        driver.scheduler.update_node(decode_node(node, DecodeCache()), now_s=0.0)
        application = HttpApplication(
            process.handlers.routes(),
            budget=BodyBudget(1 << 20),
            log_exception=lambda path, bug: log("bug", where=path, message=repr(bug)),
        )
        async with process.writer:
            for path, body in calls:
                status, _ = await post(application, path, body)
                assert status == 200
            after = await post(application, "/filter", msgspec.json.encode(BODIES[0]))

        assert after[1]["NodeNames"] == ["a"]
        driver.scheduler.ledger.check()

    asyncio.run(work())
    assert not log.of("bug"), log.of("bug")
