"""Members that are lost, only appear lost, or have lost their application."""

import asyncio

import pytest
from msgspec.structs import replace

from springtide.edge.http import HttpUnreachableError
from springtide.replicas import MemberLost
from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.wire.config.member import ApplicationEntry
from tests.support.harness.members import fleet

pytestmark = pytest.mark.virtual_time


def losses(member):
    return [event.index for event in member.events if isinstance(event, MemberLost)]


async def test_a_record_that_arrives_before_its_member_is_no_loss():
    async with fleet(1, load=90) as group:
        await asyncio.sleep(80)
        group.backend.record(2, replace(group.backend.records[1], member="chat-1", boot="new"))
        await asyncio.sleep(0.3)
        group.backend.register(
            replace(group.backend.members[0], name="chat-1", index=2, boot="new")
        )
        await asyncio.sleep(5)

        assert losses(group.members["chat-0"]) == []


@pytest.mark.exhaustive
async def test_after_an_outage_only_members_that_stay_away_are_lost():
    async with fleet(3, load=250) as group:
        await asyncio.sleep(80)
        first, slow, dead = group.members.values()
        first.store.is_partitioned = slow.store.is_partitioned = dead.store.is_partitioned = True
        await asyncio.sleep(30)
        first.store.is_partitioned = False
        await asyncio.sleep(10)
        slow.store.is_partitioned = False
        await asyncio.sleep(40)

        assert losses(first) == losses(slow) == [3]


async def test_releasing_a_running_member_is_rejected_with_a_remedy():
    async with fleet(2, load=150) as group:
        await asyncio.sleep(80)
        with pytest.raises(ValueError, match=r"chat-1 is still.*stateful check return false"):
            await group.members["chat-0"].controller.overrides.release(2, operator="ada")


class FakeApplication:
    response = True

    async def get_boolean(self, url):
        if self.response is None:
            raise HttpUnreachableError(url, "Connection refused")
        return self.response


async def test_a_dead_application_loses_target_and_keeps_its_floor():
    async with fleet(2, load=170) as group:
        member, fake = group.members["chat-1"], FakeApplication()
        application = ApplicationClient(ApplicationEntry(ready="/ready"), fake, log=member.log)
        probing = asyncio.create_task(application.probe(member.controller))
        await asyncio.sleep(80)
        for response, seconds, is_target in (
            (None, 4, True),
            (False, 12, True),
            (None, 12, False),
            (False, 12, False),
            (True, 5, True),
        ):
            fake.response = response
            await asyncio.sleep(seconds)
            assert member.labels == (is_target, True)
            assert set(group.backend.records) == {1, 2}
        probing.cancel()

        (problem,) = member.log.named("complaint")
        assert "unreachable" in problem["message"]
