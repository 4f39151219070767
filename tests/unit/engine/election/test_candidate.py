"""The leader election state machine."""

from msgspec.structs import replace

from springtide.engine.election import (
    CandidateState,
    ElectionConfig,
    ElectionEvent,
    ElectionFinished,
    ElectionStopped,
    ElectionTick,
    LeaseRead,
    LeaseRequestFailed,
    LeaseSeen,
    LeaseWritten,
    ReadLease,
    ScheduleTick,
    StartedLeading,
    StoppedLeading,
    WriteLease,
)
from springtide.engine.election.candidate import Commands, step
from springtide.model.lease import Lease

ELECTION = ElectionConfig(namespace="n", name="office", identity="me")
OWN_LEASE = Lease(namespace="n", name="office", holder="me", duration_s=15, version="1")
OTHER_LEASE = replace(OWN_LEASE, holder="them", transitions=4)


def after(*events: ElectionEvent) -> tuple[CandidateState, Commands]:
    """Return the state after events, and what the last one led to."""
    state = CandidateState()
    commands: Commands = ()
    for event in events:
        state, commands = step(ELECTION, state, event)
    return state, commands


LEADING = (ElectionTick(0.0), LeaseRead(None, 0.1), LeaseWritten(OWN_LEASE, 0.2))


def test_the_lease_is_read_first() -> None:
    _, commands = after(ElectionTick(0.0))

    assert commands == (ReadLease(5.0),)


def test_missing_lease_is_created() -> None:
    _, commands = after(ElectionTick(0.0), LeaseRead(None, 0.1))

    lease = replace(OWN_LEASE, version="")
    assert commands == (WriteLease(lease=lease, takes=True, within_s=5.0),)


def test_successful_write_starts_leading_and_schedules_renewal() -> None:
    state, commands = after(*LEADING)

    assert commands == (StartedLeading(0), ScheduleTick(2.2))
    assert state.is_leading(ELECTION, 10.0)
    assert not state.is_leading(ELECTION, 10.1)


def test_a_leader_renews_without_reading() -> None:
    _, commands = after(*LEADING, ElectionTick(2.2))

    assert commands == (WriteLease(lease=OWN_LEASE, takes=False, within_s=5.0), ScheduleTick(10.1))


def test_failed_renewal_rereads_the_lease_and_retries() -> None:
    state, commands = after(*LEADING, ElectionTick(2.2), LeaseRequestFailed(3.0))
    _, next_commands = step(ELECTION, state, ElectionTick(5.0))

    assert commands == (ScheduleTick(5.0),)
    assert next_commands == (ReadLease(5.0),)


def test_a_leader_without_renewal_stops_in_time() -> None:
    _, commands = after(*LEADING, ElectionTick(2.2), LeaseRequestFailed(7.2), ElectionTick(10.1))

    assert commands[0] == StoppedLeading(
        "No longer the leader: the lease was not renewed within 10 s."
    )


def test_late_write_does_not_start_leading() -> None:
    state, commands = after(ElectionTick(0.0), LeaseRead(None, 0.0), LeaseWritten(OWN_LEASE, 10.0))

    assert commands == (ScheduleTick(12.0),)
    assert not state.is_leading(ELECTION, 10.0)


def test_replaced_leader_reports_the_new_holder() -> None:
    _, commands = after(
        *LEADING,
        ElectionTick(2.2),
        LeaseRequestFailed(3.0),
        ElectionTick(5.0),
        LeaseRead(OTHER_LEASE, 5.1),
    )

    assert commands[0] == StoppedLeading("No longer the leader: them holds the lease.")


def test_foreign_lease_is_acquired_after_its_duration_without_change() -> None:
    events = (ElectionTick(0.0), LeaseRead(OTHER_LEASE, 1.0), ElectionTick(14.0))
    _, early = after(*events, LeaseRead(OTHER_LEASE, 15.9))
    _, late = after(*events, LeaseRead(OTHER_LEASE, 16.0))

    acquired = replace(OTHER_LEASE, holder="me", transitions=5)
    assert early == (ScheduleTick(17.9),)
    assert late == (WriteLease(lease=acquired, takes=True, within_s=5.0),)


def test_any_change_by_the_holder_restarts_the_wait() -> None:
    renewed = replace(OTHER_LEASE, renewed="later", version="2")
    _, commands = after(
        ElectionTick(0.0), LeaseRead(OTHER_LEASE, 1.0), ElectionTick(14.0), LeaseRead(renewed, 14.1),
        ElectionTick(17.0), LeaseRead(renewed, 17.0),
    )  # fmt: skip

    assert commands == (ScheduleTick(19.0),)


def test_lease_without_duration_is_not_free() -> None:
    _, commands = after(ElectionTick(0.0), LeaseRead(replace(OTHER_LEASE, duration_s=0), 1.0))

    assert commands == (ScheduleTick(3.0),)


def test_released_lease_is_read_immediately() -> None:
    freed = replace(OTHER_LEASE, holder="", version="2")
    _, commands = after(ElectionTick(0.0), LeaseRead(OTHER_LEASE, 1.0), LeaseSeen(freed, 1.5))

    assert commands == (ReadLease(5.0),)


def test_shutdown_stops_leading_and_then_releases_the_lease() -> None:
    state, commands = after(*LEADING, ElectionStopped(1.0))
    freed = replace(OWN_LEASE, holder="", duration_s=1)
    finished, next_commands = step(ELECTION, state, LeaseWritten(replace(freed, version="2"), 1.1))

    assert commands == (
        StoppedLeading("No longer the leader: the process is shutting down."),
        WriteLease(lease=freed, takes=False, within_s=5.0),
    )
    assert next_commands == (ElectionFinished(),)
    assert step(ELECTION, finished, ElectionTick(2.0)) == (finished, ())


def test_shutdown_during_acquisition_releases_the_lease() -> None:
    _, commands = after(
        ElectionTick(0.0), LeaseRead(None, 0.1), ElectionStopped(0.15), LeaseWritten(OWN_LEASE, 0.2)
    )

    freed = replace(OWN_LEASE, holder="", duration_s=1)
    assert commands == (WriteLease(lease=freed, takes=False, within_s=5.0),)


def test_follower_finishes_without_writes_on_shutdown() -> None:
    _, idle = after(ElectionTick(0.0), LeaseRead(OTHER_LEASE, 1.0), ElectionStopped(1.5))
    _, reading = after(ElectionTick(0.0), ElectionStopped(0.1), LeaseRequestFailed(5.0))

    assert idle == (ElectionFinished(),)
    assert reading == (ElectionFinished(),)
