"""Missing, delayed, stale or invalid metrics never cause a scale-down.

Clock skew needs virtual time and is a unit test. Executor failures and kills during
migration have their own tests.
"""

import time
from collections.abc import Iterator
from itertools import pairwise
from statistics import median

import pytest

from tests.e2e.support.replicas.backends import SharedBackends
from tests.e2e.support.replicas.member_group import (
    LOW_ROOMS,
    STEADY_ROOMS,
    MemberGroup,
    is_serving,
    member_group,
    member_groups,
)
from tests.e2e.support.replicas.member_process import LIMIT_S, Object
from tests.e2e.support.replicas.push_collector import collector
from tests.support.fakes.tcp_proxy import ProxyMode
from tests.support.harness.polling import consistently, eventually

pytestmark = pytest.mark.timeout(120)

SLOW = {"window": "6s"}
"""Longer than the maximum data age, as it should be."""


@pytest.fixture(scope="module")
def groups(backends: SharedBackends) -> Iterator[dict[str, MemberGroup]]:
    """The workloads of all tests, side by side."""
    overrides: dict[str, Object] = {
        "away": {"metrics": {"pullInterval": "3s"}, "scaleDown": SLOW},
        "hung": {"scaleDown": SLOW},
        "part": {},
        "renamed": {"scaleDown": {"window": "3s"}},
    }
    with member_groups(backends, overrides) as running:
        yield running


def unknown_reasons(status: Object) -> tuple[str, str]:
    """Return why the metric is unknown for scale-up and for scale-down."""
    (metric,) = status["inputs"]
    return metric["upUnknown"], metric["downUnknown"]


def reasons(up: str, down: str | None = None) -> tuple[str, str]:
    """Return the unknown reasons for scale-up and scale-down; `down` defaults to `up`."""
    return up, up if down is None else down


def assert_no_scale_down(group: MemberGroup, count: int, *, for_s: float) -> None:
    """Assert that no count falls and all members keep serving."""

    def poll() -> list[Object]:
        return [member.status() for member in group.members]

    def are_stable(statuses: list[Object]) -> bool:
        return all(
            status["round"]["expect"] >= count
            and status["expected"] >= count
            and is_serving(status)
            for status in statuses
        )

    consistently(poll, are_stable, for_s=for_s)
    assert min(status["expect_replicas"] for status in group.history()) >= count


def test_prometheus_outage_blocks_scale_down_and_restarts_the_window(
    groups: dict[str, MemberGroup],
) -> None:
    """The query is retried after the retry interval, with 20% jitter."""
    group = groups["away"]
    leader = group.leader()
    leader.cut_metrics(ProxyMode.REFUSE)
    group.set_load(LOW_ROOMS)
    group.wait_for(lambda status: unknown_reasons(status) == reasons("transport"), leader)
    start = len(leader.proxies.prometheus.connected_at_s)
    assert_no_scale_down(group, 3, for_s=5)
    query_times_s = leader.proxies.prometheus.connected_at_s[start:]
    for mode in (ProxyMode.SWALLOW, ProxyMode.CUT):
        leader.cut_metrics(mode)
        assert_no_scale_down(group, 3, for_s=3)
        assert unknown_reasons(leader.status()) == reasons("transport")
    leader.cut_metrics(ProxyMode.PASS)
    restored_s = time.monotonic()
    group.wait_for_count(2)

    waits = [later - earlier for earlier, later in pairwise(query_times_s)]
    assert min(waits) >= 0.75, waits
    # Some may take longer on a machine that is busy with other tests.
    assert median(waits) <= 1.6, waits
    rounds = leader.application.events_of("round")
    (pending, *_) = [event for event in rounds if event.body["phase"] == "Pending"]
    assert pending.at_s - restored_s >= 3, "a window begins with the last evaluation in the dark"


def test_pushed_metrics_of_a_hung_member_are_detected_as_stale(
    backends: SharedBackends,
) -> None:
    """The heartbeat metric reveals stale values served by a collector."""
    with (
        member_group(backends, "pushed", autostart=False, overrides={"scaleDown": SLOW}) as group,
        collector(group) as address,
    ):
        backends.scrape("pushed", [address])
        group.start_and_wait()
        beats = f"count(hpa_heartbeat_timestamp_seconds{{instance='{address}'}})"
        eventually(lambda: backends.query(beats), lambda values: values == [3], timeout_s=LIMIT_S)
        leader = group.leader()
        frozen = next(member for member in group.members if member is not leader)
        total = "sum(rooms{hpa_target_name='pushed'})"

        frozen.freeze()
        group.set_load(LOW_ROOMS)
        frozen.application.rooms = STEADY_ROOMS
        group.wait_for(lambda status: unknown_reasons(status) == reasons("", "stale"), leader)
        others = [member for member in group.members if member is not frozen]
        consistently(
            lambda: leader.status()["round"], lambda current: current["expect"] == 3, for_s=4
        )
        totals = backends.query(total)
        ages_s = backends.query("time()-max(timestamp(rooms{hpa_target_name='pushed'}))")
        # Once the total is valid again, the count may fall, because the window has run on.
        while_stale = group.history()
        were_serving = [is_serving(member.status()) for member in others]
        frozen.thaw()
        group.wait_for(lambda status: not unknown_reasons(status)[1], group.leader())

        assert totals == [STEADY_ROOMS + 2 * LOW_ROOMS], "the total is still available"
        assert ages_s[0] < 3, "and its samples are new"
        assert were_serving == [True, True]
        assert min(status["expect_replicas"] for status in while_stale) == 3


def test_hung_member_without_samples_blocks_scale_down(
    groups: dict[str, MemberGroup],
) -> None:
    group = groups["hung"]
    leader = group.leader()
    frozen = group[2] if leader is not group[2] else group[1]

    frozen.freeze()
    group.set_load(LOW_ROOMS)
    # Which is noticed first: that it is not scraped, or that it is no member any more?
    missed = f"Member {frozen.index} is missing"
    group.wait_for(
        lambda status: unknown_reasons(status)[1] == "coverage" or missed in status["why"], leader
    )

    consistently(lambda: leader.status()["expected"], lambda count: count == 3, for_s=2)
    frozen.thaw()


def test_partial_coverage_allows_scale_up_but_not_scale_down(
    groups: dict[str, MemberGroup],
) -> None:
    group = groups["part"]
    leader = group.leader()
    hidden = next(member for member in group.members if member is not leader)

    hidden.block_scrapes()
    group.wait_for(lambda status: unknown_reasons(status) == reasons("", "coverage"), leader)
    group.set_load(LOW_ROOMS)
    assert_no_scale_down(group, 3, for_s=4)
    assert leader.metric("hpa_stateful_index") == 3
    assert group.records() == [1, 2, 3]
    group.set_load(160)
    group.wait_for_count(4)

    assert [status["expect_replicas"] for status in group.history()][-1] == 4
    assert unknown_reasons(leader.status()) == reasons("", "coverage")


def test_renamed_metric_is_unknown_rather_than_zero(groups: dict[str, MemberGroup]) -> None:
    group = groups["renamed"]
    leader = group.leader()

    for member in group.members:
        member.application.metric = "rooms_total"
    group.wait_for(lambda status: unknown_reasons(status) == reasons("no_data"), leader)
    assert_no_scale_down(group, 3, for_s=4)

    assert "check the metric's name" in leader.status()["inputs"][0]["why"]
