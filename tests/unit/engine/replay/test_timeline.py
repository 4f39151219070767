"""The order of pod arrivals and departures."""

from springtide.engine.replay import TimelineEvent, arrivals_only, build_timeline


def came(pod: int) -> TimelineEvent:
    """Return that a pod comes."""
    return TimelineEvent(pod=pod)


def went(pod: int) -> TimelineEvent:
    """Return that a pod goes."""
    return TimelineEvent(pod=pod, is_departure=True)


def test_pods_that_stay_come_in_the_order_in_which_they_are_given() -> None:
    assert arrivals_only(2) == (came(0), came(1))
    assert build_timeline([5, 5, 9], [None, None, None]) == arrivals_only(3)


def test_a_pod_goes_between_those_that_come_before_and_after_its_end() -> None:
    assert build_timeline([0, 10, 20], [15, None, None]) == (came(0), came(1), went(0), came(2))


def test_who_goes_when_another_comes_makes_room_for_it() -> None:
    assert build_timeline([0, 10], [10, None]) == (came(0), went(0), came(1))


def test_a_pod_that_is_gone_in_the_second_it_comes_was_there() -> None:
    assert build_timeline([10, 10], [10, None]) == (came(0), went(0), came(1))


def test_pods_go_in_the_order_of_their_ends() -> None:
    assert build_timeline([0, 1, 9], [8, 7, None]) == (came(0), came(1), went(1), went(0), came(2))


def test_nobody_goes_after_the_last_one_has_come() -> None:
    assert build_timeline([0, 1], [5, 6]) == arrivals_only(2)


def test_a_pod_that_ended_before_it_came_goes_at_the_next_turn() -> None:
    assert build_timeline([5, 6], [1, None]) == (came(0), went(0), came(1))
