"""The order of pod arrivals and departures."""

from springtide.engine.replay import TimelineEvent, arrivals_only, build_timeline


def arrival(pod: int) -> TimelineEvent:
    """Return the arrival of a pod."""
    return TimelineEvent(pod=pod)


def departure(pod: int) -> TimelineEvent:
    """Return the departure of a pod."""
    return TimelineEvent(pod=pod, is_departure=True)


def test_pods_without_an_end_arrive_in_input_order() -> None:
    assert arrivals_only(2) == (arrival(0), arrival(1))
    assert build_timeline([5, 5, 9], [None, None, None]) == arrivals_only(3)


def test_departure_is_ordered_between_arrivals_by_time() -> None:
    assert build_timeline([0, 10, 20], [15, None, None]) == (
        arrival(0),
        arrival(1),
        departure(0),
        arrival(2),
    )


def test_departure_precedes_a_simultaneous_arrival() -> None:
    assert build_timeline([0, 10], [10, None]) == (arrival(0), departure(0), arrival(1))


def test_pod_with_zero_lifetime_arrives_before_it_departs() -> None:
    assert build_timeline([10, 10], [10, None]) == (arrival(0), departure(0), arrival(1))


def test_departures_are_ordered_by_end_time() -> None:
    assert build_timeline([0, 1, 9], [8, 7, None]) == (
        arrival(0),
        arrival(1),
        departure(1),
        departure(0),
        arrival(2),
    )


def test_departures_after_the_last_arrival_are_dropped() -> None:
    assert build_timeline([0, 1], [5, 6]) == arrivals_only(2)


def test_pod_that_ends_before_it_starts_departs_before_the_next_arrival() -> None:
    assert build_timeline([5, 6], [1, None]) == (arrival(0), departure(0), arrival(1))
