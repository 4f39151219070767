"""Informer events reproduce the server's state despite connection and server failures.

Applied in order, they must be consistent, and match the server at each sync and at the end.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Final, TypeAlias

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.edge.cluster import (
    ALL_OBJECTS,
    PODS,
    Added,
    Deleted,
    InformerEvent,
    Interrupted,
    Resumed,
    Skipped,
    Synced,
    TypedResource,
    Updated,
    WatchScope,
)
from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.machine import SeededRng
from springtide.runtime.virtual_time import LoopClock, run
from springtide.wire.errors import MalformedObjectError
from tests.support.fakes.kube_api import ApiReply, DirectTransport, KubeApi, status
from tests.support.fakes.object_store import (
    ApiStatusError,
    Object,
    ObjectChange,
    ObjectStore,
    matches,
)

PLACE: Final = ("", "pods")
PATH: Final = "/api/v1/pods"
NAMES: Final = ("a", "b", "c", "d", "e")
LONG_S: Final = 3600.0
View: TypeAlias = dict[str, tuple[str, str]]

GONE: Final = ApiStatusError(410, "Expired", "too old")
FAULTS: Final = (
    status(GONE),
    status(ApiStatusError(500, "InternalError", "no leader")),
    status(ApiStatusError(429, "TooManyRequests", "busy"), retry_after="7"),
    status(ApiStatusError(403, "Forbidden", "not yours")),
    ApiReply(aborts=True),
    ApiReply(hangs=True),
    ApiReply(status=200, body=b"<html>"),
)


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    uid: str
    resource_version: str
    labels: Mapping[str, str] = {}


class _Pod(msgspec.Struct, frozen=True):
    metadata: _Metadata


def versions(data: msgspec.Raw) -> tuple[str, str]:
    """Return uid and version of an object that can be read."""
    metadata = msgspec.json.decode(data, type=_Pod).metadata
    if "bad" in metadata.labels:
        raise MalformedObjectError("metadata.labels", "it is bad.")
    return metadata.uid, metadata.resource_version


class Server:
    """The server, with all that ever changed, and what may happen to it."""

    def __init__(self) -> None:
        self.store = ObjectStore()
        self.api = KubeApi(self.store, page_size=2)
        self.history: list[ObjectChange] = []
        self.store.listeners.append(self.history.append)

    def put(self, name: str, label: str) -> None:
        """Create an object or change it."""
        labels = {"l": label, label: "yes"}
        if ("t", name) in self.store.objects[PLACE]:
            labels_now: dict[str, str | None] = {"bad": None, "good": None, "other": None, **labels}
            self.store.merge(PLACE, "t", name, {"metadata": {"labels": labels_now}})
        else:
            self.store.create(PLACE, "t", {"metadata": {"name": name, "labels": labels}})

    def delete(self, name: str) -> None:
        """Delete an object, if it is there."""
        if ("t", name) in self.store.objects[PLACE]:
            self.store.delete(PLACE, "t", name, {})

    def repeat(self, back: int) -> None:
        """Redeliver an old event."""
        if self.history:
            self.api.send_duplicate(self.history[-1 - back % len(self.history)])

    def as_of(self, version: int, labels: str) -> dict[str, Object]:
        """Return the matching objects at this resource version."""
        objects: dict[str, Object] = {}
        for entry in self.history:
            if entry.version <= version:
                item = entry.after or entry.before
                assert item is not None
                key = f"t/{item['metadata']['name']}"
                objects.pop(key, None)
                if entry.after is not None and matches(labels, "", entry.after):
                    objects[key] = entry.after
        return objects


class InformerView:
    """Applies informer events and checks their consistency."""

    def __init__(self, server: Server, labels: str) -> None:
        self.view: View = {}
        self.synced = 0
        self._server = server
        self._labels = labels
        self._is_interrupted = False

    def apply(self, change: InformerEvent[tuple[str, str]]) -> None:
        """Apply one change."""
        match change:
            case Added():
                assert change.key not in self.view
                assert change.record == (change.uid, change.version)
                self.view[change.key] = change.record
            case Updated():
                uid, version = self.view[change.key]
                assert uid == change.uid
                assert int(version) < int(change.version)
                self.view[change.key] = change.record
            case Deleted():
                assert self.view.pop(change.key)[0] == change.uid
            case Synced():
                assert int(change.version) >= self.synced
                self.synced = int(change.version)
                self.check(self.synced)
            case Skipped():
                assert "bad" in change.why
            case Interrupted():
                self._is_interrupted = True
            case Resumed():
                assert self._is_interrupted
                self._is_interrupted = False

    def check(self, version: int) -> None:
        """Assert that the view is the server's of this version."""
        expected = self._server.as_of(version, self._labels)
        assert set(self.view) <= set(expected)
        for key, item in expected.items():
            metadata = item["metadata"]
            if "bad" not in metadata["labels"]:
                assert self.view[key] == (metadata["uid"], metadata["resourceVersion"])
            elif key in self.view:
                assert self.view[key][0] == metadata["uid"]


Step: TypeAlias = Callable[[Server], None]


def named(name: str, step: Step) -> Step:
    """Return the step with a name to be found by in a failure."""
    step.__name__ = step.__qualname__ = name
    return step


PUTS = st.builds(
    lambda name, label: named(f"put_{name}_{label}", lambda server: server.put(name, label)),
    st.sampled_from(NAMES),
    st.sampled_from(("good", "good", "other", "bad")),
)
DELETES = st.builds(
    lambda name: named(f"delete_{name}", lambda server: server.delete(name)), st.sampled_from(NAMES)
)
REPEATS = st.builds(
    lambda back: named(f"repeat_{back}", lambda server: server.repeat(back)), st.integers(0, 9)
)
FAILS = st.builds(
    lambda reply: named(
        f"fail_{reply.status}", lambda server: server.api.scripted.append((PATH, reply))
    ),
    st.sampled_from(FAULTS),
)
ORDERS = st.sampled_from(
    [
        named("end", lambda server: server.api.fail_watches("end")),
        named("cut", lambda server: server.api.fail_watches("cut")),
        named("silence", lambda server: server.api.fail_watches("silence")),
        named("bookmark", lambda server: server.api.bookmark()),
        named("forget", lambda server: server.store.compact()),
        named("expire", lambda server: server.api.expire_pages()),
        named("gone", lambda server: setattr(server.api, "reports_gone_in_stream", True)),
    ]
)
STEPS = st.lists(
    st.tuples(
        st.sampled_from((0.0, 0.0, 0.001, 0.4, 7.0, 100.0)),
        st.one_of(PUTS, PUTS, DELETES, ORDERS, FAILS, REPEATS),
    ),
    max_size=40,
)


async def run_scenario(
    server: Server, steps: Sequence[tuple[float, Step]], *, scope: WatchScope, pace_s: float
) -> InformerView:
    """Run the scenario and return the events after it has settled."""
    inbox: asyncio.Queue[InformerEvent[tuple[str, str]]] = asyncio.Queue(2)
    timing = InformerTiming(clock=LoopClock(), rng=SeededRng(1), pause=asyncio.sleep)
    cluster = KubeCluster(DirectTransport(server.api, latency_s=0.3), timing=timing)
    watch = asyncio.create_task(
        cluster.follow(TypedResource(PODS, versions), inbox.put, scope=scope)
    )
    applied = InformerView(server, scope.labels)

    async def apply() -> None:
        while True:
            applied.apply(await inbox.get())
            await asyncio.sleep(pace_s)

    consumer = asyncio.create_task(apply())
    for wait_s, step in steps:
        await asyncio.sleep(wait_s)
        step(server)
    await asyncio.wait([watch, consumer], timeout=LONG_S, return_when=asyncio.FIRST_COMPLETED)
    for task in (watch, consumer):
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
    return applied


@given(
    STEPS,
    st.sampled_from((ALL_OBJECTS, WatchScope(labels="good=yes"))),
    st.sampled_from((0.0, 0.2)),
)
def test_view_converges_to_the_server_despite_failures(
    steps: list[tuple[float, Step]], scope: WatchScope, pace_s: float
) -> None:
    server = Server()

    applied = run(run_scenario(server, steps, scope=scope, pace_s=pace_s))

    assert applied.synced == server.store.version
    applied.check(server.store.version)
