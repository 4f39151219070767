"""Application-defined discoveries: lookup, suggestions and reconfiguration."""

import asyncio
from collections.abc import Callable
from typing import Final

import pytest
from msgspec.structs import replace

from springtide.replicas import Callback, Discovery
from springtide.replicas.engine.suggestions import ReplicaSuggestion
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.values import ValueFolder, ValueKey
from tests.support.harness.members import (
    ROOMS,
    SETTINGS,
    MemberFleet,
    RecordingListener,
    fleet,
    seconds_until,
)

pytestmark = pytest.mark.virtual_time

MATCHES: Final = ValueFolder(name="matches")
SESSIONS: Final = replace(ROOMS, name="sessions", up_per_replica=10, down_per_replica=5)


class DoublingProvider:
    """A provider that doubles the scale-up suggestion."""

    def up(self, replicas: int | None) -> int | None:
        return None if replicas is None else 2 * replicas

    def down(self, replicas: int | None) -> int | None:
        return replicas


def with_policy(policy: MetricPolicy = SESSIONS) -> Callable[[Discovery], None]:
    """Return a setup that adds one policy."""

    def setup(discovery: Discovery) -> None:
        discovery.reset()
        discovery.add_policy(policy)

    return setup


def empty_setup(discovery: Discovery) -> None:
    """Set nothing up: there are only values."""
    discovery.reset()


def values_at(group: MemberFleet, folder: ValueFolder = MATCHES) -> dict[str, str]:
    """Return the values in the store."""
    return group.backend.values(folder)


# -- by name


async def test_discoveries_are_found_by_the_name_that_they_were_made_with() -> None:
    async with fleet(1) as group:
        controller = group.members["chat-0"].controller
        matches = controller.create_discovery("matches", empty_setup)
        ranks = controller.create_discovery("ranks", empty_setup)
        await matches.set_value("m").durable()
        await ranks.set_value("r").durable()

        assert controller.find_discovery("matches") is matches
        assert controller.find_discovery("ranks") is ranks
        assert controller.find_discovery("rank") is None
        assert values_at(group) == {"": "m"}


async def test_removed_discovery_is_not_found_and_notifies_no_listener() -> None:
    async with fleet(1) as group:
        listener = RecordingListener()
        controller = group.members["chat-0"].controller
        discovery = controller.create_discovery("matches", with_policy())
        discovery.on_changed(None, listener)
        await asyncio.sleep(1)

        assert controller.remove_discovery("matches")
        assert not controller.remove_discovery("matches")
        assert controller.find_discovery("matches") is None
        group.backend.put_value(ValueKey(MATCHES), "8")
        await asyncio.sleep(1)
        assert listener.calls == []


@pytest.mark.parametrize("name", ["", "a/b", ".leader", "x" * 100])
async def test_name_that_is_not_a_valid_path_is_rejected(name: str) -> None:
    async with fleet(1) as group:
        controller = group.members["chat-0"].controller

        with pytest.raises(ValueError, match=r"must be non-empty|shorten"):
            controller.create_discovery(name, empty_setup)
        assert controller.find_discovery(name) is None


# -- the suggestion


async def test_suggestion_uses_the_policies_and_providers_of_the_discovery() -> None:
    async with fleet(3, load=45) as group:
        controller = group.members["chat-1"].controller
        discovery = controller.create_discovery("matches", with_policy())
        plain = await discovery.suggestion()
        remove = discovery.add_provider("double", DoublingProvider())
        doubled = await discovery.suggestion()
        remove()

        assert plain == ReplicaSuggestion(5, 9)
        assert doubled == ReplicaSuggestion(10, 10)
        assert await discovery.suggestion() == plain


@pytest.mark.exhaustive
async def test_policies_are_polled_only_on_demand_or_with_an_active_callback() -> None:
    async with fleet(2, load=45) as group:
        await asyncio.sleep(120)
        discovery = group.members["chat-1"].controller.create_discovery("matches", with_policy())
        pull = discovery.poller.pulls["sessions"]
        await asyncio.sleep(120)
        assert pull.last_poll is None

        await discovery.suggestion()
        first = pull.last_poll
        await asyncio.sleep(30)
        second = pull.last_poll
        await asyncio.sleep(60)
        third = pull.last_poll
        await asyncio.sleep(120)

        assert first is not None
        assert second is not first
        assert pull.last_poll is third

        remove = pull.on("instant", Callback(lambda _: None), is_active=True)
        await asyncio.sleep(60)
        assert pull.last_poll is not third
        remove()


async def test_ready_is_notified_after_the_first_poll_and_again_after_a_reload() -> None:
    async with fleet(1, load=45) as group:
        listener = RecordingListener()
        group.load.total = None
        controller = group.members["chat-0"].controller
        discovery = controller.create_discovery("matches", with_policy())
        assert not discovery.is_ready
        discovery.on_ready(listener)
        await seconds_until(lambda: bool(listener.calls))
        group.load.total = 45
        await asyncio.sleep(60)

        assert listener.calls == [()]
        await controller.reload(SETTINGS)
        await asyncio.sleep(30)
        assert listener.calls == [(), ()]


async def test_reload_reruns_setup_and_drops_earlier_callbacks() -> None:
    async with fleet(1, load=45) as group:
        calls: list[str] = []

        def setup(discovery: Discovery) -> None:
            discovery.reset()
            pull = discovery.add_policy(SESSIONS)
            pull.on("instant", Callback(lambda _: calls.append("instant")), is_active=True)

        controller = group.members["chat-0"].controller
        discovery = controller.create_discovery("matches", setup)
        await asyncio.sleep(5)
        calls.clear()
        await controller.reload(SETTINGS)
        await asyncio.sleep(5)

        assert calls == ["instant"]
        assert list(discovery.poller.pulls) == ["sessions"]


async def test_setup_failure_on_reload_keeps_the_earlier_policies() -> None:
    async with fleet(1, load=45) as group:
        is_broken = False

        def setup(discovery: Discovery) -> None:
            discovery.reset()
            if is_broken:
                raise RuntimeError("no")
            discovery.add_policy(SESSIONS)

        member = group.members["chat-0"]
        discovery = member.controller.create_discovery("matches", setup)
        is_broken = True
        await member.controller.reload(SETTINGS)

        assert list(discovery.poller.pulls) == ["sessions"]
        assert any("matches" in str(entry) for entry in member.log.named("complaint"))
        with pytest.raises(RuntimeError):
            member.controller.create_discovery("ranks", setup)
        assert member.controller.find_discovery("ranks") is None
