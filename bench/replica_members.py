"""Resource usage of idle members, label propagation time and leader failover time.

Members are real processes with a real etcd and Prometheus and production intervals. Idle members
are followers that are scraped every 15 s.
"""

import os
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from bench.figure import Figure
from tests.e2e.support.replicas.backends import SharedBackends, shared_backends
from tests.e2e.support.replicas.member_group import MemberGroup, member_group
from tests.e2e.support.replicas.member_process import LIMIT_S, Object, SidecarProcess

MEMBERS: Final = 4
SETTLE_S: Final = 5.0
IDLE_S: Final = 60.0
CHANGES: Final = 5
AS_DEPLOYED: Final[Object] = {
    "controller": {"enabled": True, "leaseTtl": "15s"},
    "metrics": {
        "enabled": True,
        "pullInterval": "20s",
        "pullRetryInterval": "5s",
        "exportInterval": "10s",
        "scrapeInterval": "1s",
        "statusMaxAge": "60s",
    },
    "schedule": {"startDelay": "0s", "period": "0s", "scalingDelay": "0s"},
    "store": {"etcd": {"memberTtl": "15s", "confirmInterval": "20s"}},
}


def measure() -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder:
        try:
            with shared_backends(Path(folder)) as place:
                yield from _measured(place)
        except pytest.skip.Exception as missing:
            print(missing)


def _measured(place: SharedBackends) -> Iterator[Figure]:
    with member_group(place, "idle", MEMBERS, parts=AS_DEPLOYED) as fleet:
        targets = [each for one in fleet.members for each in one.targets]
        place.scrape(fleet.name, targets, every="15s")
        yield from _idle(fleet)
        yield _labels(fleet)
        yield _fail_over(fleet)


def _idle(fleet: MemberGroup) -> Iterator[Figure]:
    leader = fleet.leader()
    followers = [each for each in fleet.members if each is not leader]
    time.sleep(SETTLE_S)
    begun_s, asked = time.monotonic(), _etcd_requests(followers)
    took_s = {each.name: _cpu_s(each) for each in fleet.members}
    time.sleep(IDLE_S)
    for_s = time.monotonic() - begun_s
    shares = {each.name: (_cpu_s(each) - took_s[each.name]) / for_s * 100 for each in fleet.members}
    idle = sum(shares[each.name] for each in followers) / len(followers)
    rate = (_etcd_requests(followers) - asked) / for_s / len(followers)
    yield Figure("CPU of an idle member", idle, "% of a core", f"the mean over {for_s:.0f} s")
    yield Figure("CPU of a leader", shares[leader.name], "% of a core", "one metric every 20 s")
    yield Figure("requests of an idle member", rate, "/s", "to etcd")
    yield Figure("memory of a member", max(map(_rss_mib, followers)), "MiB", "resident")


def _labels(fleet: MemberGroup) -> Figure:
    """Measure the time from a manual override to the application's Target notification."""
    last, took_s = fleet[MEMBERS], []
    leader = fleet.leader()
    if leader is last:
        last.ask("/v1/shutdown", {"inSeconds": 0})
        leader = fleet.leader(but=last)
    for number in range(CHANGES):
        wanted = MEMBERS - 1 if number % 2 == 0 else MEMBERS
        before = len(last.application.news("target_changed"))
        leader.ask("/v1/replicas", {"replicas": wanted, "force": True})
        begun_s = time.monotonic()
        while len(last.application.news("target_changed")) == before:
            assert time.monotonic() - begun_s < LIMIT_S, "no label moved"
            time.sleep(0.01)
        took_s.append(last.application.news("target_changed")[-1].at_s - begun_s)
    return Figure(
        "label propagation", max(took_s), "s", f"from a manual override, the slowest of {CHANGES}"
    )


def _fail_over(fleet: MemberGroup) -> Figure:
    """Measure the time from killing the leader to the next election."""
    killed = fleet.leader()
    killed.kill()
    begun_s = time.monotonic()
    fleet.leader(but=killed)
    return Figure(
        "leader failover", time.monotonic() - begun_s, "s", "after a kill, with a lease of 15 s"
    )


def _etcd_requests(members: list[SidecarProcess]) -> int:
    return sum(each.lines.etcd.requests for each in members)


def _cpu_s(member: SidecarProcess) -> float:
    fields = Path(f"/proc/{member.process_id}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _rss_mib(member: SidecarProcess) -> float:
    pages = int(Path(f"/proc/{member.process_id}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / (1 << 20)
