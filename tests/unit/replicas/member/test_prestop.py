"""The preStop hook of a member whose start delay and period are a minute each."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from springtide.edge.cluster.errors import ForbiddenError
from springtide.edge.serving import HttpRequest
from springtide.replicas.member.pod_client import PodClient
from springtide.replicas.member.prestop import DRAINED, NOT_DELETED, TIMED_OUT, UNKNOWN, PreStopHook
from springtide.replicas.member.shutdown import drain, run_with_hook
from tests.support.fakes.sidecar_pod import FakePod, set_later
from tests.support.harness.members import fleet, seconds_until

pytestmark = pytest.mark.virtual_time
SERVING, MOVING, OUT = (True, True), (False, True), (False, False)
DENIED = ForbiddenError("No.")


@asynccontextmanager
async def serving(*, is_in_pod=True, is_loaded=True):
    async with fleet(1) as members:
        member, pod = members.members["chat-0"], FakePod()
        member.is_loaded = is_loaded
        client = PodClient(pod.connect, name="chat", namespace="ml", log=member.log)
        read_pod = client.read_for_hook if is_in_pod else None
        await seconds_until(lambda: member.labels == (True, is_loaded))
        yield member, pod, PreStopHook(member.controller, read_pod, log=member.log)


async def call(hook, *, seconds="300", address="10.0.0.1", is_admin=False, **query):
    """Return the response and the seconds that it took."""
    loop = asyncio.get_running_loop()
    start_s = loop.time()
    query |= {"timeout": seconds, "exit": "true"}
    request = HttpRequest(path="", address=address, query={key: [query[key]] for key in query})
    response = await hook.answer(request, is_admin=is_admin)
    return response, pytest.approx(loop.time() - start_s, abs=1.5)


@pytest.mark.parametrize("address", ["10.0.0.1", "127.0.0.1", "::1", ""])
async def test_pod_that_stays_is_not_drained(address):
    async with serving() as (member, _, hook):
        assert await call(hook, address=address) == (NOT_DELETED, 0)
        await asyncio.sleep(130)
        assert member.labels == SERVING
        assert not hook.exit_requested.is_set()


@pytest.mark.parametrize("query", [{}, {"until": "proxies"}])
async def test_delay_holds_for_a_pod_that_is_not_deleted_and_drains_nothing(query):
    async with serving() as (member, _, hook):
        results = await asyncio.gather(call(hook, delay="25", **query), call(hook, **query))
        assert list(results) == [(NOT_DELETED, 25), (NOT_DELETED, 0)]
        await asyncio.sleep(130)
        assert member.labels == SERVING


async def test_time_in_which_the_pod_could_not_be_read_counts_towards_the_delay():
    async with serving() as (_, pod, hook):
        pod.error = DENIED
        set_later(10, pod, error=None)
        assert await call(hook, delay="25") == (NOT_DELETED, 25)


async def test_call_with_a_credential_drains_a_pod_that_stays_on_the_round_schedule():
    async with serving() as (member, _, hook):
        member.holds_state = False
        assert await call(hook, seconds="0", is_admin=True) == (TIMED_OUT, 0)
        assert await seconds_until(lambda: member.labels == OUT) == pytest.approx(120, abs=1)
        assert hook.exit_requested.is_set()


async def test_deleted_pod_without_state_waits_only_for_proxies_even_after_sigterm():
    async with serving() as (member, pod, hook):
        member.holds_state, pod.is_deleted = False, True
        assert await call(hook) == (DRAINED, 5)
        assert await drain(member.controller, timeout_s=0.5)
        await asyncio.sleep(60)
        assert (member.labels, member.controller.snapshot().floor) == (OUT, 0)


async def test_deleted_pod_loses_target_at_once_and_goes_when_its_state_has_moved():
    async with serving() as (member, pod, hook):
        pod.is_deleted = True
        assert await call(hook, seconds="0.5") == (TIMED_OUT, 0.5)
        assert member.labels == MOVING
        set_later(20, member, holds_state=False)
        assert await call(hook) == (DRAINED, 20)


async def test_deleted_pod_without_a_stateful_check_keeps_its_period():
    async with serving() as (member, pod, hook):
        member.controller.set_stateful_check(None)
        pod.is_deleted = True
        assert await call(hook) == (DRAINED, 60)


async def test_deleted_pod_waits_for_state_from_before_its_member_started():
    async with serving(is_loaded=False) as (member, pod, hook):
        pod.is_deleted = True
        set_later(20, member, holds_state=False)
        assert await call(hook) == (DRAINED, 20)


@pytest.mark.parametrize(
    ("is_deleted", "result", "labels"),
    [(False, (NOT_DELETED, 50), SERVING), (True, (TIMED_OUT, 60), MOVING)],
)
async def test_unreadable_pod_serves_and_holds_the_hook_until_the_api_server_says(
    is_deleted, result, labels
):
    async with serving() as (member, pod, hook):
        pod.is_deleted, pod.error = is_deleted, DENIED
        set_later(49, pod, error=None)
        calling = asyncio.create_task(call(hook, seconds="60"))
        await asyncio.sleep(45)
        assert member.labels == SERVING
        assert await calling == result
        await asyncio.sleep(1)
        assert (member.labels, member.controller.snapshot().is_stopping) == (labels, is_deleted)


@pytest.mark.parametrize("is_in_pod", [True, False])
@pytest.mark.parametrize(
    ("holds_state", "query", "result"),
    [
        (True, {}, (TIMED_OUT, 40)),
        (False, {}, (UNKNOWN, 5)),
        (False, {"delay": "20"}, (UNKNOWN, 20)),
        (True, {"until": "proxies"}, (UNKNOWN, 5)),
        (True, {"own": "true"}, (UNKNOWN, 0)),
    ],
)
async def test_no_request_drains_an_unreadable_pod(is_in_pod, holds_state, query, result):
    async with serving(is_in_pod=is_in_pod) as (member, pod, hook):
        member.holds_state, pod.error = holds_state, DENIED
        calling = asyncio.create_task(call(hook, seconds="40", address="127.0.0.1", **query))
        for _ in range(130):
            await asyncio.sleep(1)
            assert (member.labels, hook.is_draining) == (SERVING, False)
        assert await calling == result
        assert not hook.exit_requested.is_set()


async def test_unreadable_pod_without_a_stateful_check_holds_the_hook_for_its_period():
    async with serving(is_in_pod=False) as (member, _, hook):
        member.controller.set_stateful_check(None)
        assert await call(hook) == (UNKNOWN, 65)


def stopped(member, hook, **options):
    """Start what follows a SIGTERM."""
    sigterm = asyncio.Event()
    sigterm.set()
    return asyncio.create_task(run_with_hook(member.controller, hook, stop=sigterm, **options))


@pytest.mark.parametrize("fault", [{"error": DENIED}, {"delay_s": 600}], ids=["down", "slow"])
async def test_sigterm_after_the_own_hook_drains_an_unreadable_pod(fault):
    async with serving() as (member, pod, hook):
        vars(pod).update(fault)
        application = asyncio.create_task(call(hook))
        await call(hook, own="true")
        stopping = stopped(member, hook)

        assert await seconds_until(lambda: member.labels == MOVING) < 5
        await asyncio.sleep(20)
        assert not application.done()
        member.holds_state = False
        assert await seconds_until(lambda: application.done() and stopping.done()) < 3
        assert (application.result()[0], stopping.result()) == (DRAINED, True)


async def test_drain_on_sigterm_ends_with_the_grace_period():
    async with serving(is_in_pod=False) as (member, _, hook):
        await call(hook, own="true")
        stopping = stopped(member, hook, grace_s=20)
        assert await seconds_until(stopping.done) == pytest.approx(20, abs=1)
        assert not stopping.result()


@pytest.mark.parametrize(("after_s", "error"), [(31, DENIED), (1, None)], ids=["late", "stays"])
async def test_sigterm_with_another_cause_keeps_the_round_schedule(after_s, error):
    async with serving() as (member, pod, hook):
        member.holds_state, pod.error = False, DENIED
        await call(hook, own="true")
        await asyncio.sleep(after_s)
        pod.error = error
        assert await seconds_until(stopped(member, hook).done) >= 120


async def test_deletion_that_was_read_outlasts_the_api_server():
    async with serving() as (member, pod, hook):
        member.holds_state, pod.is_deleted = False, True
        await call(hook)
        pod.error = DENIED
        assert await call(hook, own="true") == (DRAINED, 5)


async def test_delay_waits_for_late_state_and_holds_back_no_other_hook():
    async with serving() as (member, pod, hook):
        member.holds_state, pod.is_deleted = False, True
        set_later(15, member, holds_state=True)
        set_later(30, member, holds_state=False)
        results = await asyncio.gather(call(hook, delay="20"), call(hook))
        assert list(results) == [(DRAINED, 30), (DRAINED, 5)]


async def test_hook_until_proxies_stops_the_member_and_leaves_its_state():
    async with serving() as (member, pod, hook):
        assert await call(hook, until="proxies") == (NOT_DELETED, 0)
        pod.is_deleted = True
        assert await call(hook, until="proxies") == (DRAINED, 5)
        assert (member.labels, member.controller.snapshot().is_stopping) == (MOVING, True)
