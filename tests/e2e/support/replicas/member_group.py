"""Runs all members of a workload as processes."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from itertools import pairwise
from typing import Final

from tests.e2e.support.replicas.backends import SharedBackends
from tests.e2e.support.replicas.member_process import LIMIT_S, Object, SidecarProcess, document
from tests.e2e.support.replicas.stub_application import application
from tests.support.harness.polling import eventually

LEASE_S: Final = 3.0
FAIL_OVER_S: Final = LEASE_S + 5.0
ROUND_S: Final = 3.0
STATUS_AGE_S: Final = 6.0
DATA_AGE_S: Final = 4.0
STEADY: Final = 70
"""Rooms per member that keep the replica count stable; scale-down starts at 60."""
CALM: Final = 20


class MemberGroup:
    def __init__(self, meeting: SharedBackends, name: str, members: list[SidecarProcess]) -> None:
        self.meeting = meeting
        self.name = name
        self.members = members
        self._begun = 0
        self.key = f"/atapp/hpa/default/StatefulSet/apps/v1/{name}"

    def __getitem__(self, number: int) -> SidecarProcess:
        """Return a member by index, starting at 1."""
        return self.members[number - 1]

    def begin(self) -> None:
        """Start all, and wait for them."""
        self.start()
        self.wait()

    def start(self) -> None:
        for each in self.members:
            each.start()

    def wait(self) -> None:
        """Wait until all members serve, a count is decided and the metrics are valid."""
        self.until(is_serving)
        self.until_expected(len(self.members))
        self.until(lambda seen: not seen["inputs"][0]["downUnknown"], self.leader())
        self._begun = len(self.meeting.history(self.key)) - 1

    def leader(self, *, but: SidecarProcess | None = None) -> SidecarProcess:
        """Wait for an active leader."""

        def look() -> list[SidecarProcess]:
            others = [each for each in self.members if each is not but and each.is_running]
            return [each for each in others if each.status().get("isLeader")]

        return eventually(look, lambda found: len(found) == 1, limit_s=LIMIT_S)[0]

    def load(self, rooms: int) -> None:
        """Set every application's room count."""
        for each in self.members:
            each.application.rooms = rooms

    def until(
        self, is_so: Callable[[Object], bool], *members: SidecarProcess, limit_s: float = LIMIT_S
    ) -> None:
        """Wait for a status condition on these members, by default on all."""
        for each in members or self.members:
            eventually(each.status, lambda seen: bool(seen) and is_so(seen), limit_s=limit_s)

    def until_expected(
        self, count: int, *members: SidecarProcess, limit_s: float = LIMIT_S
    ) -> None:
        """Wait until the round to `count` replicas is done."""
        self.until(lambda seen: is_done(seen, count), *members, limit_s=limit_s)

    def history(self) -> list[Object]:
        """Return every status since start-up completed."""
        return self.meeting.history(self.key)[self._begun :]

    def generations(self) -> list[int]:
        """Return the generation history without consecutive duplicates."""
        found = [int(each["generation"]) for each in self.history()]
        return [each for at, each in enumerate(found) if at == 0 or found[at - 1] != each]

    def records(self) -> list[int]:
        """Return the indexes that have a protection record."""
        kept = self.meeting.keys(f"{self.key}/.ready/")
        return sorted(int(each.rpartition("/")[2]) for each in kept)

    def order(self, replicas: int) -> None:
        """Send a manual override to the leader."""
        self.leader().ask("/v1/replicas", {"replicas": replicas, "force": True})


def is_done(seen: Object, count: int) -> bool:
    """Return whether the status shows a finished round with `count` replicas."""
    found = seen.get("round") or {}
    return found.get("phase") == "Done" and found.get("current") == found.get("expect") == count


def is_serving(seen: Object) -> bool:
    """Return whether a member is Target and Ready."""
    return bool(seen["isTarget"] and seen["isReady"])


def is_consecutive(generations: list[int]) -> bool:
    return all(after == before + 1 for before, after in pairwise(generations))


@contextmanager
def member_group(
    meeting: SharedBackends,
    name: str,
    count: int = 3,
    *,
    begins: bool = True,
    parts: Object | None = None,
) -> Iterator[MemberGroup]:
    """Run `count` members; by default, wait until they are stable."""
    with ExitStack() as stack:
        members = []
        for number in range(1, count + 1):
            rooms = application(name, f"{name}-{number - 1}", rooms=STEADY)
            members.append(SidecarProcess(meeting, name, number, stack.enter_context(rooms)))
        found = MemberGroup(meeting, name, members)
        stack.callback(_end, found)
        meeting.scrape(name, [each for member in members for each in member.targets])
        for each in members:
            each.configure(document(name, parts or {}))
        if begins:
            found.begin()
        yield found
        for each in members:
            assert not each.is_running or each.logged("bug") == []


@contextmanager
def member_groups(
    meeting: SharedBackends, wanted: Mapping[str, Object]
) -> Iterator[dict[str, MemberGroup]]:
    """Run several workloads, each with its own configuration."""
    with ExitStack() as stack:
        found = {
            name: stack.enter_context(member_group(meeting, name, begins=False, parts=parts))
            for name, parts in wanted.items()
        }
        for each in found.values():
            each.start()
        for each in found.values():
            each.wait()
        yield found


def _end(found: MemberGroup) -> None:
    for each in found.members:
        if each.is_running:
            each.kill()
    found.meeting.forget(found.name)
