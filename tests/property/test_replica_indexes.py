"""Live members never share an index, despite churn, crashes and partitions."""

import asyncio
from typing import Final

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.replicas.model.behavior import SAFE, IndexAllocation
from springtide.runtime.virtual_time import run
from tests.support.harness.members import SETTINGS, MemberFleet
from tests.support.sampling import examples

ALLOCATED: Final = replace(SETTINGS, knobs=replace(SAFE, allocation=IndexAllocation.ALLOCATED))
NAMES: Final = "abcdef"
SETTLED_S: Final = 3
STEPS: Final = st.lists(
    st.tuples(
        st.sampled_from(["come", "leave", "kill", "cut", "heal", "outage", "wipe"]),
        st.sampled_from(NAMES),
        st.integers(0, 25),
    ),
    max_size=20,
)


class CheckedFleet:
    """A fleet whose index assignments are checked as time passes."""

    def __init__(self) -> None:
        self.fleet = MemberFleet(ALLOCATED)
        self._indexes: dict[str, int] = {}

    async def apply(self, action: str, name: str) -> None:
        member = self.fleet.members.get(name)
        match action:
            case "come" if member is None:
                await self.fleet.add(None, name=name)
            case "leave" if member is not None:
                del self.fleet.members[name]
                await member.controller.close()
            case "kill" if member is not None:
                del self.fleet.members[name]
                await member.kill()
            case "cut" | "heal" if member is not None:
                member.store.is_partitioned = action == "cut"
            case "outage":
                self.fleet.backend.is_down = not self.fleet.backend.is_down
            case "wipe":
                self.fleet.backend.wipe()
                self._indexes = {}
            case _:
                pass

    async def wait(self, seconds: int) -> None:
        """Advance time, checking ten times per second."""
        for _ in range(10 * seconds):
            await asyncio.sleep(0.1)
            self.check()

    def check(self) -> None:
        """Check that live members keep their indexes."""
        holders = self.fleet.backend.numbers
        indexes = {name: index for index, name in holders.items()}
        assert len(indexes) == len(holders)
        live_names = {member.name for member in self.fleet.backend.members}
        assert indexes.keys() <= live_names
        for name, index in self._indexes.items():
            if name in indexes and self._is_connected(name):
                assert indexes[name] == index
        self._indexes = indexes

    def _is_connected(self, name: str) -> bool:
        """Return whether a member reaches the site."""
        member = self.fleet.members.get(name)
        return (
            member is not None
            and not member.store.is_partitioned
            and not self.fleet.backend.is_down
        )


@settings(max_examples=examples(60), deadline=None)
@given(STEPS)
def test_live_members_have_unique_and_stable_indexes(
    steps: list[tuple[str, str, int]],
) -> None:
    async def work() -> None:
        checked = CheckedFleet()
        for action, name, seconds in steps:
            await checked.apply(action, name)
            await checked.wait(seconds)
        checked.fleet.backend.is_down = False
        for member in checked.fleet.members.values():
            member.store.is_partitioned = False
        await checked.wait(40 + SETTLED_S)

        members = checked.fleet.members
        reported = {name: member.controller.snapshot().index for name, member in members.items()}
        stored = {
            name: index for index, name in checked.fleet.backend.numbers.items() if name in reported
        }
        assert reported == stored
        assert len(set(reported.values())) == len(reported)
        await checked.fleet.close()

    run(work())
