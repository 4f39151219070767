"""What an idle sidecar of a stateful workload costs, and how quickly the sidecars react.

In the full mode, four sidecars, the *members*, run as processes with a real etcd, a real Prometheus
and production intervals. One member is the leader. The other three are idle for a minute, while
Prometheus scrapes them every 15 s. Then the number of replicas is overridden five times, and
*label propagation* is the time until a member's application is told. At last the leader is killed,
and *failover* is the time until another member leads. The leader's lease lasts 15 s.

In the light mode, one sidecar runs for a minute on a real API server, and is scraped every 15 s
too. Its application's metrics page has one line.

A leader that sets the count itself runs for a minute on a real API server too. It asks 100 peers
for their loads every 5 s, and one stand-in server answers for them all.
"""

import json
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from bench.figure import Figure
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, assets, control_plane
from tests.e2e.support.replicas.backends import SharedBackends, shared_backends
from tests.e2e.support.replicas.leader_process import leader_process
from tests.e2e.support.replicas.light_process import (
    USER,
    USERS,
    create_pod,
    grant_pods,
    light_process,
)
from tests.e2e.support.replicas.member_group import MemberGroup, member_group
from tests.e2e.support.replicas.member_process import LIMIT_S, Object, SidecarProcess

MEMBERS: Final = 4
SETTLE_S: Final = 5.0
IDLE_S: Final = 60.0
SCRAPES: Final = 4
PEERS: Final = 100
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
            with shared_backends(Path(folder)) as backends:
                yield from _measure(backends)
            yield from _light(Path(folder, "light"))
            yield _scaling_leader(Path(folder, "leader"))
        except pytest.skip.Exception as error:
            sys.exit(f"replica_members: {error}")


def _measure(backends: SharedBackends) -> Iterator[Figure]:
    with member_group(backends, "idle", MEMBERS, autostart=False, overrides=AS_DEPLOYED) as fleet:
        # The first member must lead, because the labels are measured on a follower, the last one.
        fleet[1].start()
        fleet.leader()
        for member in fleet.members[1:]:
            member.start()
        fleet.wait()
        targets = [target for member in fleet.members for target in member.targets]
        backends.scrape(fleet.name, targets, interval="15s")
        yield from _idle(fleet)
        yield _labels(fleet)
        yield _fail_over(fleet)


def _idle(fleet: MemberGroup) -> Iterator[Figure]:
    leader = fleet.leader()
    followers = [member for member in fleet.members if member is not leader]
    time.sleep(SETTLE_S)
    started_s, requests = time.monotonic(), _etcd_requests(followers)
    took_s = {member.name: _cpu_s(member.process_id) for member in fleet.members}
    time.sleep(IDLE_S)
    elapsed_s = time.monotonic() - started_s
    shares = {
        item.name: (_cpu_s(item.process_id) - took_s[item.name]) / elapsed_s * 100
        for item in fleet.members
    }
    idle = sum(shares[item.name] for item in followers) / len(followers)
    rate = (_etcd_requests(followers) - requests) / elapsed_s / len(followers)
    yield Figure("CPU of an idle member", idle, "% of a core", f"the mean over {elapsed_s:.0f} s")
    yield Figure("CPU of a leader", shares[leader.name], "% of a core", "one metric every 20 s")
    yield Figure("requests of an idle member", rate, "/s", "to etcd")
    memory_mib = max(_rss_mib(member.process_id) for member in followers)
    yield Figure("memory of a member", memory_mib, "MiB", "resident")


def _light(folder: Path) -> Iterator[Figure]:
    programs = assets()
    if programs is None:
        pytest.skip(MISSING)
    folder.mkdir()
    policy, audit = folder / "audit.json", folder / "audit.log"
    rule = {"level": "Metadata", "users": [USER], "omitStages": ["RequestReceived"]}
    policy.write_text(
        json.dumps({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]})
    )
    flags = [f"--audit-policy-file={policy}", f"--audit-log-path={audit}"]
    with control_plane(programs, folder, PlaneOptions(users=USERS, api_flags=flags)) as plane:
        create_pod(plane, "chat")
        grant_pods(plane)
        with light_process("chat", plane.kubeconfig(USER), folder) as sidecar:
            time.sleep(SETTLE_S)
            process_id, requests = sidecar.process.pid, audit.read_text().count("\n")
            assert requests, "the sidecar has not reached the API server"
            started_s, took_s = time.monotonic(), _cpu_s(process_id)
            for _ in range(SCRAPES):
                sidecar.get("/metrics")
                time.sleep(IDLE_S / SCRAPES)
            elapsed_s = time.monotonic() - started_s
            share = (_cpu_s(process_id) - took_s) / elapsed_s * 100
            rate = (audit.read_text().count("\n") - requests) / elapsed_s
            yield Figure(
                "CPU of a light sidecar",
                share,
                "% of a core",
                "idle, with a metrics page of one line",
            )
            yield Figure("requests of a light sidecar", rate, "/s", "to the API server")
            yield Figure("memory of a light sidecar", _rss_mib(process_id), "MiB", "resident")


def _scaling_leader(folder: Path) -> Figure:
    folder.mkdir()
    with (
        control_plane(assets(), folder, PlaneOptions(users=USERS)) as plane,
        leader_process(plane, folder, peer_count=PEERS) as (process, peers),
    ):
        time.sleep(SETTLE_S)
        started_s, took_s, calls = time.monotonic(), _cpu_s(process.pid), peers.calls
        time.sleep(IDLE_S)
        share = (_cpu_s(process.pid) - took_s) / (time.monotonic() - started_s) * 100
        calls = peers.calls - calls
    assert calls >= 10 * PEERS, "the leader has not asked its peers"
    return Figure(f"CPU of a leader with {PEERS} peers", share, "% of a core", f"{calls} calls")


def _labels(fleet: MemberGroup) -> Figure:
    """Measure the time from a manual override to the application's Target notification."""
    last, took_s = fleet[MEMBERS], []
    leader = fleet.leader()
    for number in range(CHANGES):
        replicas = MEMBERS - 1 if number % 2 == 0 else MEMBERS
        before = len(last.application.events_of("target_changed"))
        leader.request("/v1/replicas", {"replicas": replicas, "force": True})
        started_s = time.monotonic()
        while len(last.application.events_of("target_changed")) == before:
            assert time.monotonic() - started_s < LIMIT_S, "no label moved"
            time.sleep(0.01)
        took_s.append(last.application.events_of("target_changed")[-1].at_s - started_s)
    return Figure(
        "label propagation", max(took_s), "s", f"from a manual override, the slowest of {CHANGES}"
    )


def _fail_over(fleet: MemberGroup) -> Figure:
    """Measure the time from killing the leader to the next election."""
    killed = fleet.leader()
    killed.kill()
    started_s = time.monotonic()
    fleet.leader(excluding=killed)
    return Figure(
        "leader failover", time.monotonic() - started_s, "s", "after a kill, with a lease of 15 s"
    )


def _etcd_requests(members: list[SidecarProcess]) -> int:
    return sum(member.proxies.etcd.requests for member in members)


def _cpu_s(process_id: int) -> float:
    fields = Path(f"/proc/{process_id}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _rss_mib(process_id: int) -> float:
    pages = int(Path(f"/proc/{process_id}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / (1 << 20)
