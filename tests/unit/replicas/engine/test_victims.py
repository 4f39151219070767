"""Deployment deletion order when scaling from four to two."""

import pytest
from msgspec.structs import replace

from springtide.replicas.engine.victims import (
    DeploymentPod,
    DrainsSeen,
    Event,
    PodsSeen,
    SetCost,
    Thawed,
    VictimState,
    WrongVictim,
    are_drained,
    stateful_count,
    step,
    victims,
)

SERVING = [
    DeploymentPod(name=f"chat-{name}", index=index, is_target=True, is_ready=True, cost=1000)
    for index, name in enumerate("abcd", start=1)
]
A, B, C, D = SERVING
DRAINED_C = replace(C, is_target=False, is_ready=False, cost=-1000)
DRAINED_D = replace(D, is_target=False, is_ready=False, cost=-1000)


def seen(
    *pods: DeploymentPod, at_s: int = 0, expect: int = 2, replicas: int | None = 4
) -> PodsSeen:
    """Return which pods live at this second."""
    return PodsSeen(
        pods=pods, expect=expect, monotonic_ms=at_s * 1000, cause="look", replicas=replicas
    )


def after(*events: Event) -> tuple[VictimState, list[SetCost | WrongVictim]]:
    """Return the state after the events, and all their commands."""
    state, issued = VictimState(), list[SetCost | WrongVictim]()
    for event in events:
        state, commands = step(state, event)
        issued += commands
    return state, issued


def test_the_floor_is_how_many_serve() -> None:
    assert stateful_count([A, B, replace(C, is_target=False), DRAINED_D]) == 3


def test_victims_are_the_excess_members_highest_first() -> None:
    assert victims(SERVING, 2) == (D, C)


@pytest.mark.parametrize(
    ("pods", "is_drained"),
    [
        ([A, B, C, D], False),
        ([A, B, C, DRAINED_D], False),
        ([A, B, DRAINED_C, DRAINED_D], True),
        ([A, B], True),
        ([A, B, DRAINED_C, replace(DRAINED_D, cost=0)], True),
        ([replace(A, cost=0), B, DRAINED_C, replace(DRAINED_D, cost=0)], False),
        ([replace(A, is_pod_ready=False), B, DRAINED_C, DRAINED_D], False),
        ([A, B, DRAINED_C, replace(DRAINED_D, is_pod_ready=False, cost=1000)], True),
        ([A, B, DRAINED_C, replace(DRAINED_D, is_target=True)], False),
    ],
)
def test_replicas_go_down_once_only_drained_members_would_be_picked(
    pods: list[DeploymentPod], *, is_drained: bool
) -> None:
    assert are_drained(pods, 2) is is_drained
    assert after(seen(*pods))[0].are_drained is is_drained


def test_deletion_cost_is_low_for_drained_and_high_for_serving_members() -> None:
    fresh = [replace(pod, cost=0) for pod in (A, B, C, DRAINED_D)]
    starting = DeploymentPod(name="chat-e", index=2)

    _, costs = after(seen(*fresh, starting))

    assert costs == [
        SetCost("chat-a", 1000),
        SetCost("chat-b", 1000),
        SetCost("chat-c", 1000),
        SetCost("chat-d", -1000),
    ]


def test_a_cost_is_written_on_a_change_and_repeated_once_a_minute() -> None:
    bare = replace(A, cost=0)
    back = replace(A, index=3, is_target=False, is_ready=False)

    assert after(seen(bare), seen(A, at_s=10))[1] == [SetCost("chat-a", 1000)]
    assert after(seen(bare), seen(bare, at_s=59))[1] == [SetCost("chat-a", 1000)]
    assert after(seen(bare), seen(bare, at_s=60))[1] == [SetCost("chat-a", 1000)] * 2
    assert after(seen(bare), seen(back, at_s=5))[1] == [
        SetCost("chat-a", 1000),
        SetCost("chat-a", -1000),
    ]


def test_deleted_drained_members_are_not_wrong_victims() -> None:
    state, issued = after(seen(A, B, DRAINED_C, DRAINED_D), seen(A, B, at_s=10, replicas=2))

    assert issued == []
    assert state.holds == ()
    assert state.expected_deletions == 0


def test_wrong_victim_is_reported_and_freezes_scale_down_until_thawed() -> None:
    events = (seen(A, B, DRAINED_C, DRAINED_D), seen(A, DRAINED_C, at_s=10, replicas=2))

    state, issued = after(*events)

    message = "chat-b was deleted while serving; scale-down is now frozen."
    assert issued == [WrongVictim("chat-b", message)]
    assert not state.are_drained
    assert state.holds == (
        "chat-b was deleted while serving; investigate, then run `springtide replicas resume`.",
    )
    assert after(*events, Thawed(cause="operator"))[0].holds == ()


def test_pod_deleted_without_a_scale_down_is_not_a_victim() -> None:
    """A node failure or a rollout deletes pods without changing the replica count."""
    fewer = seen(A, B, C, at_s=10)
    unread = seen(A, B, C, at_s=10, replicas=None)

    assert after(seen(*SERVING), fewer)[1] == []
    assert after(seen(*SERVING), unread)[1] == []


def test_pods_deleted_late_are_still_verified() -> None:
    early, late = seen(*SERVING, at_s=10, replicas=3), seen(A, C, D, at_s=20, replicas=3)

    _, issued = after(seen(*SERVING), early, late)

    assert [command for command in issued if isinstance(command, WrongVictim)] != []


def test_scale_up_cancels_expected_deletions() -> None:
    state, _ = after(
        seen(*SERVING), seen(*SERVING, at_s=10, replicas=2), seen(*SERVING, at_s=20, replicas=4)
    )

    assert state.expected_deletions == 0


def test_follower_sets_no_costs_but_tracks_wrong_victims() -> None:
    def as_follower(*pods: DeploymentPod, at_s: int, replicas: int, expect: int = 4) -> PodsSeen:
        event = seen(*pods, at_s=at_s, expect=expect, replicas=replicas)
        return replace(event, is_leader=False)

    # The leader itself was deleted.
    state, issued = after(
        as_follower(replace(A, cost=0), B, C, D, at_s=0, replicas=4),
        as_follower(B, C, D, at_s=5, replicas=3),
    )
    thawed, _ = step(state, as_follower(B, C, D, at_s=10, replicas=3, expect=3))

    assert [command for command in issued if isinstance(command, SetCost)] == []
    assert state.wrong_victims == ("chat-a",)
    assert state.holds
    assert state.patches == {}
    assert not thawed.holds


@pytest.mark.parametrize("doubt", ["is_updating", "is_stale"])
def test_deletion_during_an_update_or_an_outage_is_not_blamed_on_a_lower_count(doubt):
    before = replace(seen(*SERVING), **{doubt: True})

    assert after(before, seen(A, C, D, at_s=5, replicas=3))[0].wrong_victims == ()


def test_deletion_of_a_crashed_server_freezes_nothing():
    crashed = seen(replace(A, is_pod_ready=False), B, C, DRAINED_D)

    assert after(crashed, seen(B, C, DRAINED_D, at_s=5, replicas=3))[0].wrong_victims == ()


@pytest.mark.parametrize(("ends_ready", "blamed"), [(False, ()), (True, ("chat-d",))])
def test_deleted_serving_pod_is_blamed_only_once_it_has_ended_undrained(ends_ready, blamed):
    deleted = (seen(*SERVING), DrainsSeen({"chat-d": True}), seen(A, B, C, at_s=5, replicas=3))
    gone = (DrainsSeen({"chat-d": ends_ready}), DrainsSeen({}), seen(A, B, C, at_s=10, replicas=3))

    assert after(*deleted)[0].wrong_victims == ()
    assert after(*deleted, *gone)[0].wrong_victims == blamed
