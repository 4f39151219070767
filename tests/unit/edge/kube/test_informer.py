"""Informer recovery from individual server failures, in virtual time."""

import asyncio
from collections.abc import Callable, Coroutine
from itertools import pairwise
from typing import Any

import msgspec
import pytest

from springtide.edge.cluster import (
    ALL_OBJECTS,
    PODS,
    Added,
    ApiServerError,
    ClusterUnreachableError,
    Deleted,
    ForbiddenError,
    GoneError,
    InformerEvent,
    Interrupted,
    MalformedApiResponseError,
    NotServedError,
    Resumed,
    Skipped,
    Synced,
    ThrottledError,
    TypedResource,
    Updated,
    WatchScope,
    WatchStalledError,
)
from springtide.edge.cluster.kinds import LEASES
from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.kube.informer import (
    RETRY_AFTER_S_MAX,
    SILENCE_S_MAX,
    WATCH_FAILURES_MAX,
    WATCH_S_MIN,
)
from springtide.edge.kube.pagination import RESTARTS_MAX
from springtide.edge.timeouts import SLACK_S_MAX
from springtide.runtime.virtual_time import LoopClock, run
from springtide.wire.k8s.api_resources import ApiResource
from tests.support.fakes.clock import FirstRng
from tests.support.fakes.kube_api import ApiReply, DirectTransport, KubeApi, ReceivedRequest, status
from tests.support.fakes.object_store import ApiStatusError, ObjectStore

PATH = "/api/v1/pods"
POD_RESOURCE = ("", "pods")


class _Metadata(msgspec.Struct, frozen=True):
    name: str


class _Named(msgspec.Struct, frozen=True):
    metadata: _Metadata


def name_of(data: msgspec.Raw) -> str:
    return msgspec.json.decode(data, type=_Named).metadata.name


NAMES = TypedResource(PODS, name_of)


class Harness:
    """A pod informer, its server and its timestamped events."""

    def __init__(self, *, bookmark_s: float = 60.0) -> None:
        self.store = ObjectStore()
        self.api = KubeApi(self.store, page_size=2, bookmark_s=bookmark_s)
        self.inbox: asyncio.Queue[tuple[float, InformerEvent[str]]] = asyncio.Queue(100)

    def put(self, *names: str) -> None:
        """Create pods."""
        for name in names:
            self.store.create(POD_RESOURCE, "t", {"metadata": {"name": name}})

    def fail(self, *replies: ApiReply) -> None:
        """Have the next requests fail."""
        self.api.scripted += [(PATH, reply) for reply in replies]

    async def deliver(self, change: InformerEvent[str]) -> None:
        """Take a change."""
        await self.inbox.put((asyncio.get_running_loop().time(), change))

    async def next(self) -> InformerEvent[str]:
        """Return the next change."""
        return (await self.inbox.get())[1]

    async def timed(self) -> tuple[float, InformerEvent[str]]:
        """Return the next event and its time."""
        return await self.inbox.get()

    async def until(self, kind: type[Any]) -> list[InformerEvent[str]]:
        """Return the changes up to one of this kind."""
        events = [await self.next()]
        while not isinstance(events[-1], kind):
            events.append(await self.next())
        return events

    @property
    def watches(self) -> list[ReceivedRequest]:
        return [request for request in self.api.requests if "watch" in request.query]

    @property
    def lists(self) -> list[ReceivedRequest]:
        return [request for request in self.api.requests if "watch" not in request.query]


def run_informer(
    harness: Harness,
    scenario: Callable[[], Coroutine[Any, Any, None]],
    *,
    kind: TypedResource[str] = NAMES,
    scope: WatchScope = ALL_OBJECTS,
) -> None:
    """Run an informer for the duration of a scenario."""

    async def main() -> None:
        timing = InformerTiming(clock=LoopClock(), rng=FirstRng(), pause=asyncio.sleep)
        cluster = KubeCluster(DirectTransport(harness.api), timing=timing)
        task = asyncio.create_task(cluster.follow(kind, harness.deliver, scope=scope))
        running = asyncio.ensure_future(scenario())
        await asyncio.wait([task, running], return_when=asyncio.FIRST_COMPLETED)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        await running

    run(main())


def test_list_is_paginated_and_watch_starts_at_its_version() -> None:
    pods = Harness()
    pods.put("a", "b", "c")

    async def scenario() -> None:
        events = await pods.until(Synced)
        await pods.api.wait_for_watch()

        assert [event.record for event in events if isinstance(event, Added)] == ["a", "b", "c"]
        assert events[-1] == Synced("103")
        assert [request.query.get("continue") for request in pods.lists] == [None, "1:2"]
        (watch,) = pods.watches
        assert watch.query["resourceVersion"] == "103"
        assert watch.query["allowWatchBookmarks"] == "true"
        assert WATCH_S_MIN <= int(watch.query["timeoutSeconds"]) < SILENCE_S_MAX < 45

    run_informer(pods, scenario)


def test_requests_carry_selectors_and_namespace() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()

        for request in pods.api.requests:
            assert request.path == "/api/v1/namespaces/t/pods"
            assert request.query["labelSelector"] == "a=b"
            assert request.query["fieldSelector"] == "spec.nodeName="

    run_informer(
        pods, scenario, scope=WatchScope(namespace="t", labels="a=b", fields="spec.nodeName=")
    )


def test_expired_list_restarts_without_duplicate_events() -> None:
    pods = Harness()
    pods.put("a", "b", "c")

    async def scenario() -> None:
        first = [await pods.next()]
        pods.api.expire_pages()
        rest = await pods.until(Synced)

        names = [event.record for event in (*first, *rest) if isinstance(event, Added)]
        assert names == ["a", "b", "c"]
        assert [request.query.get("continue") for request in pods.lists] == [
            None,
            "1:2",
            None,
            "2:2",
        ]

    pods.inbox = asyncio.Queue(1)
    run_informer(pods, scenario)


def test_repeatedly_expiring_list_falls_back_to_no_pagination() -> None:
    pods = Harness()
    pods.put("a", "b", "c")
    pods.fail(*[status(ApiStatusError(410, "Expired", "too old"))] * (1 + RESTARTS_MAX))

    async def scenario() -> None:
        events = await pods.until(Synced)

        assert len(events) == 4
        assert [request.query.get("limit") for request in pods.lists] == ["500", "500", "500", None]

    run_informer(pods, scenario)


def test_relist_emits_changes_missed_while_disconnected() -> None:
    pods = Harness()
    pods.put("a", "b", "c")

    async def scenario() -> None:
        before = {
            event.key: event.uid for event in await pods.until(Synced) if isinstance(event, Added)
        }
        await pods.api.wait_for_watch()
        pods.fail(status(ApiStatusError(410, "Expired", "too old")))
        pods.api.fail_watches("cut")
        await pods.until(Interrupted)
        for name in ("a", "b"):
            pods.store.delete(POD_RESOURCE, "t", name, {})
        pods.put("b", "d")
        pods.store.merge(POD_RESOURCE, "t", "c", {"metadata": {"labels": {"l": "1"}}})
        pods.store.compact()
        events = [
            event
            for event in await pods.until(Synced)
            if isinstance(event, Added | Updated | Deleted)
        ]

        assert [(type(event), event.key) for event in events] == [
            (Deleted, "t/b"),
            (Added, "t/b"),
            (Updated, "t/c"),
            (Added, "t/d"),
            (Deleted, "t/a"),
        ]
        assert events[0].uid == before["t/b"] != events[1].uid

    run_informer(pods, scenario)


@pytest.mark.parametrize("in_watch", [False, True])
def test_expired_resource_version_triggers_a_relist(*, in_watch: bool) -> None:
    pods = Harness()
    pods.put("a")
    pods.api.reports_gone_in_stream = in_watch

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.api.fail_watches("cut")
        await asyncio.sleep(0.01)
        pods.put("b")
        pods.store.compact()
        events = await pods.until(Synced)

        errors = [event.fault for event in events if isinstance(event, Interrupted)]
        assert isinstance(errors[-1], GoneError)
        assert [event.record for event in events if isinstance(event, Added)] == ["b"]

    run_informer(pods, scenario)


def test_dropped_watch_resumes_without_a_relist() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.put("a")
        await pods.next()
        pods.api.fail_watches("cut")
        interrupted = await pods.next()
        pods.put("b")
        resumed, added = await pods.next(), await pods.next()

        assert isinstance(interrupted, Interrupted)
        assert isinstance(interrupted.fault, ClusterUnreachableError)
        assert isinstance(resumed, Resumed)
        assert isinstance(added, Added)
        assert [watch.query["resourceVersion"] for watch in pods.watches] == ["100", "101"]
        assert len(pods.lists) == 1

    run_informer(pods, scenario)


def test_server_side_watch_timeout_is_not_a_failure() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await asyncio.sleep(WATCH_S_MIN + 1)

        assert len(pods.watches) == 2
        assert len(pods.lists) == 1
        while not pods.inbox.empty():
            assert isinstance(await pods.next(), Synced)

    run_informer(pods, scenario)


def test_watch_closed_immediately_is_a_failure() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.api.fail_watches("end")
        (interrupted,) = await pods.until(Interrupted)

        assert isinstance(interrupted, Interrupted)
        assert "closed the watch of /api/v1/pods immediately" in str(interrupted.fault)

    run_informer(pods, scenario)


def test_silent_watch_is_reported_as_stalled() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.api.fail_watches("silence")
        pods.put("a")
        started_s = asyncio.get_running_loop().time()
        when_s, interrupted = await pods.timed()
        events = await pods.until(Added)

        assert isinstance(interrupted, Interrupted)
        assert isinstance(interrupted.fault, WatchStalledError)
        assert when_s == started_s + SILENCE_S_MAX + SLACK_S_MAX
        assert isinstance(events[-1], Added)

    run_informer(pods, scenario)


def test_bookmarks_keep_a_quiet_watch_alive_and_advance_its_version() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.store.create(("", "nodes"), "", {"metadata": {"name": "n"}})
        (synced,) = await pods.until(Synced)
        await asyncio.sleep(2 * SILENCE_S_MAX)
        pods.api.fail_watches("cut")
        await pods.until(Resumed)

        assert synced == Synced("101")
        first, *later = (watch.query["resourceVersion"] for watch in pods.watches)
        assert (first, set(later)) == ("100", {"101"})

    run_informer(pods, scenario)


def test_a_quiet_watch_without_bookmarks_is_no_failure() -> None:
    pods = Harness(bookmark_s=float("inf"))

    async def scenario() -> None:
        await pods.until(Synced)
        await asyncio.sleep(10 * SILENCE_S_MAX)

        assert pods.inbox.empty()
        assert {request.query["limit"] for request in pods.lists[1:]} == {"1"}

    run_informer(pods, scenario)


def test_backoff_doubles_and_resets_after_a_success() -> None:
    pods = Harness()
    pods.fail(*[status(ApiStatusError(403, "Forbidden", "not yours"))] * 9)

    async def scenario() -> None:
        events = [await pods.timed() for _ in range(9)]
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.put("a")
        pods.api.fail_watches("cut")
        after_success = (await pods.until(Interrupted))[-1]

        gaps = [round(after - before, 2) for (before, _), (after, _) in pairwise(events)]
        assert gaps == [0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0, 15.0]
        failures = [event.failures for _, event in events if isinstance(event, Interrupted)]
        assert failures == list(range(1, 10))
        assert isinstance(after_success, Interrupted)
        assert after_success.failures == 1
        assert all(
            isinstance(event.fault, ForbiddenError)
            for _, event in events
            if isinstance(event, Interrupted)
        )

    run_informer(pods, scenario)


def test_retry_after_is_honoured_up_to_a_maximum() -> None:
    pods = Harness()
    busy = ApiStatusError(429, "TooManyRequests", "busy")
    pods.fail(status(busy, retry_after="60"), status(busy, retry_after="86400"))

    async def scenario() -> None:
        first_s, first = await pods.timed()
        second_s, _ = await pods.timed()
        third_s, third = await pods.timed()

        assert isinstance(first, Interrupted)
        assert isinstance(first.fault, ThrottledError)
        assert second_s - first_s == 60.0
        assert third_s - second_s == RETRY_AFTER_S_MAX
        assert isinstance(third, Resumed)

    run_informer(pods, scenario)


def test_a_watch_that_keeps_failing_is_listed_again() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        failure = status(ApiStatusError(504, "Timeout", "Too large resource version"))
        pods.fail(*[failure] * WATCH_FAILURES_MAX)
        pods.api.fail_watches("cut")
        events = await pods.until(Synced)

        assert (
            len([event for event in events if isinstance(event, Interrupted)])
            == WATCH_FAILURES_MAX + 1
        )
        assert len(pods.lists) == 2

    run_informer(pods, scenario)


def test_unreachable_server_does_not_trigger_a_relist() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.fail(*[ApiReply(aborts=True)] * 20)
        pods.api.fail_watches("cut")
        await pods.until(Resumed)

        assert len(pods.lists) == 1

    run_informer(pods, scenario)


def test_a_server_that_was_restored_from_a_backup_is_listed_again() -> None:
    pods = Harness()
    pods.put("a", "b")

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.store.restore(50)
        pods.put("c")
        pods.store.delete(POD_RESOURCE, "t", "a", {})
        pods.api.fail_watches("cut")
        events = [event for event in await pods.until(Synced) if isinstance(event, Added | Deleted)]

        assert [event.key for event in events] == ["t/c", "t/a"]
        stale_watches = [watch for watch in pods.watches if watch.query["resourceVersion"] == "102"]
        assert len(stale_watches) == 1 + WATCH_FAILURES_MAX

    run_informer(pods, scenario)


def test_nothing_is_read_while_a_delivery_waits() -> None:
    pods = Harness()
    pods.put(*"abcdef")
    pods.inbox = asyncio.Queue(1)

    async def scenario() -> None:
        await asyncio.sleep(WATCH_S_MIN)
        pages = len(pods.lists)
        events = await pods.until(Synced)

        assert pages == 1
        assert len(events) == 7
        assert len(pods.lists) == 3

    run_informer(pods, scenario)


def test_falls_back_to_the_next_served_api_version() -> None:
    pods = Harness()
    resource = ApiResource(kind="Pod", plural="pods", versions=("v2", "v1"))
    pods.api.scripted.append(("/api/v2", status(ApiStatusError(404, "NotFound", ""))))

    async def scenario() -> None:
        events = await pods.until(Synced)

        assert events == [Synced("100")]
        assert [request.path for request in pods.lists] == ["/api/v2/pods", PATH]

    run_informer(pods, scenario, kind=TypedResource(resource, name_of))


@pytest.mark.parametrize(
    ("line", "error"),
    [
        (b"<html>\n", MalformedApiResponseError),
        (
            b'{"type":"RENAMED","object":{"metadata":{"name":"a","resourceVersion":"200"}}}\n',
            MalformedApiResponseError,
        ),
        (b'{"type":"ERROR","object":{"code":500,"message":"no leader"}}\n', ApiServerError),
        (b'{"type":"ERROR","object":{"reason":"Expired"}}\n', GoneError),
    ],
)
def test_a_line_that_is_no_event_ends_the_watch(line: bytes, error: type[Exception]) -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        for watcher in pods.api.watchers:
            watcher.queue.put_nowait(line)
        (interrupted,) = await pods.until(Interrupted)

        assert isinstance(interrupted, Interrupted)
        assert isinstance(interrupted.fault, error)
        assert isinstance((await pods.until(Resumed))[-1], Resumed)

    run_informer(pods, scenario)


def test_invalid_objects_are_skipped_in_lists_and_watches() -> None:
    pods = Harness()
    body = b'{"kind":"PodList","metadata":{"resourceVersion":"100"},"items":[7,{"metadata":{"name":"a"}}]}'
    pods.fail(ApiReply(body=body))

    async def scenario() -> None:
        listed = await pods.until(Synced)
        await pods.api.wait_for_watch()
        for watcher in pods.api.watchers:
            watcher.queue.put_nowait(b'{"type":"ADDED","object":{"metadata":[]}}\n')
        skipped = await pods.next()

        assert [type(event) for event in listed] == [Skipped, Added, Synced]
        assert isinstance(skipped, Skipped)

    run_informer(pods, scenario)


def test_an_empty_list_may_be_null() -> None:
    pods = Harness()
    pods.fail(
        ApiReply(body=b'{"kind":"PodList","metadata":{"resourceVersion":"100"},"items":null}')
    )

    async def scenario() -> None:
        assert await pods.until(Synced) == [Synced("100")]

    run_informer(pods, scenario)


@pytest.mark.parametrize("items", [b"7", b'{"a":1}'])
def test_list_with_non_array_items_is_malformed(items: bytes) -> None:
    pods = Harness()
    body = b'{"kind":"PodList","metadata":{"resourceVersion":"100"},"items":' + items + b"}"
    pods.fail(ApiReply(body=body))

    async def scenario() -> None:
        events = await pods.until(Synced)

        assert [type(event) for event in events] == [Interrupted, Resumed, Synced]
        assert isinstance(events[0], Interrupted)
        assert isinstance(events[0].fault, MalformedApiResponseError)

    run_informer(pods, scenario)


def test_watch_cut_inside_an_object_resumes_from_the_last_version() -> None:
    pods = Harness()

    async def scenario() -> None:
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        for watcher in pods.api.watchers:
            watcher.queue.put_nowait(b'{"type":"ADDED","object":{"metadata":{"na')
            watcher.queue.put_nowait("end")
        events = [await pods.next(), await pods.next()]

        assert isinstance(events[0], Interrupted)
        assert "in the middle of an object" in str(events[0].fault)
        assert [watch.query["resourceVersion"] for watch in pods.watches] == ["100", "100"]

    run_informer(pods, scenario)


def test_resource_without_a_served_version_is_retried() -> None:
    leases = Harness()
    leases.api.scripted.append(("/apis/coordination", status(ApiStatusError(404, "NotFound", ""))))

    async def scenario() -> None:
        events = await leases.until(Synced)

        assert [type(event) for event in events] == [Interrupted, Resumed, Synced]

    run_informer(leases, scenario, kind=TypedResource(LEASES, name_of))


@pytest.mark.parametrize(
    ("group", "plural", "expected"),
    [
        ("example.io", "queues", ForbiddenError),
        ("example.io", "others", NotServedError),
        ("other.io", "queues", NotServedError),
        (None, None, ForbiddenError),
    ],
)
def test_discovery_separates_forbidden_kinds_from_uninstalled_ones(group, plural, expected):
    queues = Harness()
    resource = ApiResource(kind="Queue", plural="queues", group="example.io", is_optional=True)
    denied = status(ApiStatusError(403, "Forbidden", "denied"))
    groups = {"groups": [{"name": group, "versions": [{"version": "v1"}]}]}
    resources = {"resources": [{"name": plural}]}
    queues.api.scripted += [
        (resource.path("v1"), denied),
        ("/apis/example.io/v1", ApiReply(body=msgspec.json.encode(resources))),
        ("/apis", ApiReply(body=msgspec.json.encode(groups)) if group else denied),
    ]

    async def scenario():
        assert type((await queues.next()).fault) is expected

    run_informer(queues, scenario, kind=TypedResource(resource, name_of))


def test_a_relist_is_interrupted_until_its_last_page():
    pods = Harness()

    async def scenario():
        await pods.until(Synced)
        await pods.api.wait_for_watch()
        pods.fail(*[status(ApiStatusError(500, "InternalError", "down"))] * WATCH_FAILURES_MAX)
        pods.api.fail_watches("cut")
        await pods.until(Interrupted)
        pods.put("a", "b", "c")

        events = [type(event) for event in await pods.until(Synced)]

        assert events[-6:] == [Interrupted, Added, Added, Added, Resumed, Synced]

    run_informer(pods, scenario)
