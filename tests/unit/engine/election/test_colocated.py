"""Leadership that follows the colocated kube-scheduler."""

import pytest
from msgspec.structs import replace

from springtide.engine.election import (
    ColocatedState,
    ElectionTick,
    LeaseSeen,
    ScheduleTick,
    StartedLeading,
    StoppedLeading,
)
from springtide.engine.election.colocated import step
from springtide.model.lease import Lease

LEASE = Lease(
    namespace="kube-system",
    name="kube-scheduler",
    holder="host-1_0b5f",
    duration_s=15,
    transitions=3,
    version="1",
)
INITIAL = ColocatedState(host="host-1")


@pytest.mark.parametrize(
    ("holder", "leads"),
    [
        ("host-1_0b5f", True),
        ("host-1", True),
        ("host-10_0b5f", False),
        ("", False),
        ("host", False),
    ],
)
def test_only_the_host_of_the_holder_leads(holder: str, *, leads: bool) -> None:
    state, _ = step(INITIAL, LeaseSeen(replace(LEASE, holder=holder), 100.0))

    assert state.leads is leads
    assert state.is_leading(114.9) is leads
    assert not state.is_leading(115.0)


def test_started_leading_is_emitted_once() -> None:
    state, first = step(INITIAL, LeaseSeen(LEASE, 100.0))
    state, again = step(state, LeaseSeen(replace(LEASE, renewed="x", version="2"), 110.0))

    assert first == (StartedLeading(3), ScheduleTick(115.0))
    assert again == (ScheduleTick(125.0),)


def test_unchanged_lease_does_not_extend_leadership() -> None:
    state, _ = step(INITIAL, LeaseSeen(LEASE, 100.0))
    _, commands = step(state, LeaseSeen(LEASE, 115.0))

    assert commands == (
        StoppedLeading("No longer the leader: kube-scheduler has not renewed its lease."),
    )


def test_expired_lease_stops_leading() -> None:
    state, _ = step(INITIAL, LeaseSeen(LEASE, 100.0))
    _, early = step(state, ElectionTick(114.0))
    _, late = step(state, ElectionTick(115.0))

    assert early == (ScheduleTick(115.0),)
    assert late == (
        StoppedLeading("No longer the leader: kube-scheduler has not renewed its lease."),
    )


def test_new_holder_or_deleted_lease_stops_leading() -> None:
    state, _ = step(INITIAL, LeaseSeen(LEASE, 100.0))
    _, other = step(state, LeaseSeen(replace(LEASE, holder="host-2_1"), 101.0))
    _, deleted = step(state, LeaseSeen(None, 101.0))

    assert other == (
        StoppedLeading("No longer the leader: host-2_1 holds kube-scheduler's lease."),
    )
    assert deleted == (
        StoppedLeading("No longer the leader: the lease of kube-scheduler was deleted."),
    )
