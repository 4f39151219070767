"""After an outage: four members, all of them owners, and a window of 60 s."""

from typing import Any

import pytest
from msgspec.structs import replace

from springtide.replicas.engine.recovery import (
    DistributionMismatch,
    DistributionSeen,
    Event,
    OutageSource,
    RecoveryConfig,
    RecoveryState,
    SourceAvailable,
    SourceUnavailable,
    differences,
    step,
)
from springtide.replicas.model.behavior import SAFE, ControllerMode
from springtide.replicas.model.status import ScalingStatus

FOUR = ScalingStatus(current=4, expect=4, start_ms=0, end_ms=0, scaling_ms=0, generation=3)
SCALING_DOWN = ScalingStatus(
    current=4, expect=2, start_ms=60_000, end_ms=120_000, scaling_ms=180_000, generation=4
)
CONFIG = RecoveryConfig(window_down_ms=60_000)
ALL = frozenset({1, 2, 3, 4})


def observed(at_s: int = 0, **fields: Any) -> DistributionSeen:
    """Return an observation at this second: four members that agree with the status."""
    event = DistributionSeen(
        status=FOUR,
        members=ALL,
        owners=ALL,
        now_ms=at_s * 1000,
        monotonic_ms=at_s * 1000,
        cause="look",
        replicas=4,
    )
    return replace(event, **fields)


def down(at_s: int, source: OutageSource = OutageSource.STORE) -> SourceUnavailable:
    """Return the event that a source became unavailable."""
    return SourceUnavailable(source=source, monotonic_ms=at_s * 1000, cause="store")


def up(at_s: int, source: OutageSource = OutageSource.STORE) -> SourceAvailable:
    """Return the event that a source became available."""
    return SourceAvailable(source=source, monotonic_ms=at_s * 1000, cause="store")


def after(*events: Event) -> tuple[RecoveryState, list[DistributionMismatch]]:
    """Return the state after the events, and the reported mismatches."""
    state, mismatches = RecoveryState(), list[DistributionMismatch]()
    for event in events:
        state, commands = step(CONFIG, state, event)
        mismatches += commands
    return state, mismatches


def test_outage_blocks_scale_down_until_consistent_for_a_window() -> None:
    outage = (down(0), up(31))

    assert len(after(*outage)[0].holds) == 1
    assert len(after(*outage, observed(40), observed(99))[0].holds) == 1
    assert after(*outage, observed(40), observed(100))[0] == RecoveryState()


def test_missing_member_is_reported_once_and_blocks_scale_down() -> None:
    missing = {"members": ALL - {3}, "owners": ALL - {3}}
    events = (down(0), up(40), observed(40, **missing), observed(60, **missing))

    state, mismatches = after(*events)

    assert mismatches == [DistributionMismatch("Indexes without a live member: 3.")]
    assert state.holds == ("Indexes without a live member: 3.",)


def test_mismatch_restarts_the_window() -> None:
    events = (down(0), up(40), observed(40), observed(90, replicas=5), observed(95))

    assert after(*events, observed(154))[0].holds != ()
    assert after(*events, observed(155))[0].holds == ()


def test_short_outage_is_ignored() -> None:
    assert after(down(0), down(20), up(30)) == (RecoveryState(), [])


def test_an_outage_counts_from_when_it_began_and_by_its_source() -> None:
    metrics = down(25, OutageSource.METRICS)

    assert after(down(0), metrics, down(30), up(31))[0].is_due
    assert not after(metrics, up(40), up(50, OutageSource.METRICS))[0].is_due


def test_without_an_outage_nothing_is_compared() -> None:
    assert after(observed(0, replicas=9)) == (RecoveryState(), [])


@pytest.mark.parametrize(
    ("fields", "messages"),
    [
        ({}, ()),
        ({"replicas": None}, ()),
        ({"replicas": 3}, ("The workload is set to 3 replicas; expected 4.",)),
        ({"replicas": 6, "floor": 6}, ()),
        ({"owners": ALL | {5}}, ("Indexes that are Target but should not be: 5.",)),
        ({"owners": ALL - {2}}, ("Indexes that should be Target but are not: 2.",)),
        ({"status": SCALING_DOWN}, ()),
        (
            {"status": SCALING_DOWN, "now_ms": 60_000},
            ("Indexes that are Target but should not be: 3, 4.",),
        ),
        ({"status": SCALING_DOWN, "now_ms": 120_000, "owners": frozenset({1, 2})}, ()),
    ],
)
def test_differences_between_observation_and_status_are_listed(
    fields: dict[str, Any], messages: tuple[str, ...]
) -> None:
    assert differences(CONFIG, observed(**fields)) == messages


def test_no_targets_is_a_mismatch_unless_all_drain_or_labels_are_ignored() -> None:
    no_owners = observed(owners=frozenset())
    draining = replace(CONFIG, knobs=replace(SAFE, mode=ControllerMode.DRAIN_ALL))
    ignoring_labels = replace(CONFIG, compares_labels=False)

    assert differences(CONFIG, no_owners) != ()
    assert differences(draining, no_owners) == ()
    assert differences(ignoring_labels, no_owners) == ()


def test_pod_that_waits_for_a_node_is_no_difference():
    three = {"members": ALL - {4}, "owners": ALL - {4}}

    assert differences(CONFIG, observed(**three))
    assert not differences(CONFIG, observed(**three, unstarted=1))


def test_difference_that_lasts_blocks_scale_down_only_until_the_timeout():
    assert after(down(0), up(40), observed(639, replicas=5))[0].holds
    assert not after(down(0), up(40), observed(640, replicas=5))[0].holds
