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
STEADY_ROOMS: Final = 70
"""Rooms per member that keep the replica count stable; scale-down starts at 60."""
LOW_ROOMS: Final = 20


class MemberGroup:
    def __init__(self, backends: SharedBackends, name: str, members: list[SidecarProcess]) -> None:
        self.backends = backends
        self.name = name
        self.members = members
        self._history_start = 0
        self.key = f"/atapp/hpa/default/StatefulSet/apps/v1/{name}"

    def __getitem__(self, index: int) -> SidecarProcess:
        """Return a member by index, starting at 1."""
        return self.members[index - 1]

    def start_and_wait(self) -> None:
        self.start()
        self.wait()

    def start(self) -> None:
        for member in self.members:
            member.start()

    def wait(self) -> None:
        """Wait until all members serve, a count is decided and the metrics are valid."""
        self.wait_for(is_serving)
        self.wait_for_count(len(self.members))
        self.wait_for(lambda status: not status["inputs"][0]["downUnknown"], self.leader())
        self._history_start = len(self.backends.history(self.key)) - 1

    def leader(self, *, excluding: SidecarProcess | None = None) -> SidecarProcess:
        """Wait for an active leader."""

        def poll() -> list[SidecarProcess]:
            others = [
                member for member in self.members if member is not excluding and member.is_running
            ]
            return [member for member in others if member.status().get("isLeader")]

        return eventually(poll, lambda leaders: len(leaders) == 1, timeout_s=LIMIT_S)[0]

    def set_load(self, rooms: int) -> None:
        """Set every application's room count."""
        for member in self.members:
            member.application.rooms = rooms

    def wait_for(
        self,
        predicate: Callable[[Object], bool],
        *members: SidecarProcess,
        limit_s: float = LIMIT_S,
    ) -> None:
        """Wait for a status condition on these members, by default on all."""
        for member in members or self.members:
            eventually(
                member.status, lambda status: bool(status) and predicate(status), timeout_s=limit_s
            )

    def wait_for_count(
        self, count: int, *members: SidecarProcess, limit_s: float = LIMIT_S
    ) -> None:
        """Wait until the round to `count` replicas is done."""
        self.wait_for(lambda status: is_done(status, count), *members, limit_s=limit_s)

    def history(self) -> list[Object]:
        """Return every status since start-up completed."""
        return self.backends.history(self.key)[self._history_start :]

    def generations(self) -> list[int]:
        """Return the generation history without consecutive duplicates."""
        values = [int(status["generation"]) for status in self.history()]
        return [
            value for index, value in enumerate(values) if index == 0 or values[index - 1] != value
        ]

    def records(self) -> list[int]:
        """Return the indexes that have a protection record."""
        keys = self.backends.keys(f"{self.key}/.ready/")
        return sorted(int(key.rpartition("/")[2]) for key in keys)

    def override_replicas(self, replicas: int) -> None:
        """Send a manual override to the leader."""
        self.leader().request("/v1/replicas", {"replicas": replicas, "force": True})


def is_done(status: Object, count: int) -> bool:
    """Return whether the status shows a finished round with `count` replicas."""
    current = status.get("round") or {}
    return (
        current.get("phase") == "Done" and current.get("current") == current.get("expect") == count
    )


def is_serving(status: Object) -> bool:
    """Return whether a member is Target and Ready."""
    return bool(status["isTarget"] and status["isReady"])


def is_consecutive(generations: list[int]) -> bool:
    return all(after == before + 1 for before, after in pairwise(generations))


@contextmanager
def member_group(
    backends: SharedBackends,
    name: str,
    count: int = 3,
    *,
    autostart: bool = True,
    overrides: Object | None = None,
) -> Iterator[MemberGroup]:
    """Run `count` members; by default, wait until they are stable."""
    with ExitStack() as stack:
        members = []
        for index in range(1, count + 1):
            app = application(name, f"{name}-{index - 1}", rooms=STEADY_ROOMS)
            members.append(SidecarProcess(backends, name, index, stack.enter_context(app)))
        group = MemberGroup(backends, name, members)
        stack.callback(_stop_group, group)
        backends.scrape(name, [target for member in members for target in member.targets])
        for member in members:
            member.configure(document(name, overrides or {}))
        if autostart:
            group.start_and_wait()
        yield group
        for member in members:
            assert not member.is_running or member.log_entries("bug") == []


@contextmanager
def member_groups(
    backends: SharedBackends, configs: Mapping[str, Object]
) -> Iterator[dict[str, MemberGroup]]:
    """Run several workloads, each with its own configuration."""
    with ExitStack() as stack:
        groups = {
            name: stack.enter_context(
                member_group(backends, name, autostart=False, overrides=overrides)
            )
            for name, overrides in configs.items()
        }
        for group in groups.values():
            group.start()
        for group in groups.values():
            group.wait()
        yield groups


def _stop_group(group: MemberGroup) -> None:
    for member in group.members:
        if member.is_running:
            member.kill()
    group.backends.remove_targets(group.name)
