"""Metric observers: reported, skipped and rejected values."""

from collections.abc import Callable

import pytest

from springtide.edge.machine import MachineClock
from springtide.edge.usage import MachineUsage
from springtide.replicas.member.observers import (
    LABELS_MAX,
    OBSERVE_S_MAX,
    OBSERVERS_MAX,
    SERIES_MAX,
    STALE_S_MAX,
    Observed,
    Observers,
)
from springtide.replicas.member.process_load import ProcessLoad, RecentTasks
from tests.support.harness.member_metrics import FakeUsage, ManualTime


class DisguisedAsync:
    """A callable that returns a coroutine without being a coroutine function."""

    def __call__(self) -> object:
        return wait()


async def wait() -> int:
    return 1


class DeferredSpawner:
    """Queues jobs until `run_all`."""

    def __init__(self) -> None:
        self.work: list[Callable[[], None]] = []

    def __call__(self, work: Callable[[], None]) -> None:
        self.work.append(work)

    def run_all(self) -> None:
        work, self.work = self.work, []
        for job in work:
            job()


def test_numbers_are_shown_with_their_labels() -> None:
    observers = Observers(ManualTime())
    observers.add("rooms", lambda: 3)
    observers.add("rooms", lambda: 1.5, labels={"map.name": "moon"})

    assert observers.samples("rooms") == [((), 3.0), ((("map_name", "moon"),), 1.5)]


def test_one_observer_reports_several_values() -> None:
    observers = Observers(ManualTime())
    observers.add("rooms", lambda: [Observed(1, {"map": "a"}), Observed(2, {"map": "b"})])

    assert observers.samples("rooms") == [((("map", "a"),), 1.0), ((("map", "b"),), 2.0)]


@pytest.mark.parametrize("value", [None, float("nan"), -(2**63)])
def test_missing_or_invalid_value_gives_no_sample(value: float | None) -> None:
    observers = Observers(ManualTime())
    observers.add("rooms", lambda: value)

    assert observers.samples("rooms") == []
    assert observers.skipped() == {}


def test_failing_observer_is_skipped_and_counted_without_affecting_others() -> None:
    observers = Observers(ManualTime())
    observers.add("rooms", lambda: 1 // 0)
    observers.add("rooms", lambda: 2, labels={"map": "a"})

    assert observers.samples("rooms") == [((("map", "a"),), 2.0)]
    assert observers.skipped() == {("rooms", "failed"): 1}


def test_async_observer_is_rejected() -> None:
    observers = Observers(ManualTime())
    observers.add("hidden", DisguisedAsync())  # type: ignore[arg-type]

    with pytest.raises(ValueError, match="plain function"):
        observers.add("rooms", wait)  # type: ignore[arg-type]
    assert observers.samples("hidden") == []
    assert observers.skipped() == {("hidden", "failed"): 1}


def test_slow_observer_is_skipped() -> None:
    clock = ManualTime()
    observers = Observers(clock)

    def slow() -> int:
        clock.elapsed_s += OBSERVE_S_MAX + 0.1
        return 1

    observers.add("rooms", slow)

    assert observers.samples("rooms") == []
    assert observers.skipped() == {("rooms", "slow"): 1}


def test_blocking_observer_serves_its_last_value_without_blocking_the_scrape() -> None:
    clock, spawner = ManualTime(), DeferredSpawner()
    observers = Observers(clock, spawn=spawner)
    observers.add("rooms", lambda: 7, is_blocking=True)

    first = observers.samples("rooms")
    spawner.run_all()
    second = observers.samples("rooms")
    clock.elapsed_s = STALE_S_MAX + 1
    third = observers.samples("rooms")

    assert (first, second, third) == ([], [((), 7.0)], [])
    assert len(spawner.work) == 1
    assert observers.skipped() == {("rooms", "slow"): 1}


def test_failing_blocking_observer_is_counted() -> None:
    observers = Observers(ManualTime(), spawn=lambda work: work())
    observers.add("rooms", lambda: 1 // 0, is_blocking=True)

    assert observers.samples("rooms") == []
    assert observers.skipped() == {("rooms", "failed"): 1}


def test_later_observer_replaces_an_earlier_one() -> None:
    observers = Observers(ManualTime())
    remove = observers.add("rooms", lambda: 1)
    observers.add("rooms", lambda: 2)

    remove()

    assert observers.samples("rooms") == [((), 2.0)]


def test_observer_can_be_removed() -> None:
    observers = Observers(ManualTime())
    remove = observers.add("rooms", lambda: 1)

    remove()

    assert not observers.has("rooms")
    assert observers.samples("rooms") == []


def test_label_sets_are_bounded_across_scrapes() -> None:
    observers, user_ids = Observers(ManualTime()), iter(range(10_000))
    observers.add("rooms", lambda: [Observed(1, {"user": str(next(user_ids))}) for _ in range(60)])

    counts = [len(observers.samples("rooms")) for _ in range(3)]

    assert counts == [60, SERIES_MAX - 60, 0]
    assert observers.skipped()["rooms", "refused"] == 3 * 60 - SERIES_MAX


def test_the_same_labels_twice_are_one_sample() -> None:
    observers = Observers(ManualTime())
    observers.add("rooms", lambda: [Observed(1), Observed(2)])

    assert observers.samples("rooms") == [((), 1.0)]
    assert observers.skipped() == {("rooms", "refused"): 1}


def test_too_many_labels_are_rejected() -> None:
    observers = Observers(ManualTime())
    labels = {f"l{index}": "" for index in range(LABELS_MAX + 1)}

    with pytest.raises(ValueError, match=f"the limit is {LABELS_MAX}"):
        observers.add("rooms", lambda: 1, labels=labels)


def test_too_many_observers_are_rejected() -> None:
    observers = Observers(ManualTime())
    for index in range(OBSERVERS_MAX):
        observers.add("rooms", lambda: 1, labels={"n": str(index)})

    with pytest.raises(ValueError, match="remove some first"):
        observers.add("others", lambda: 1)


def test_cpu_share_covers_the_time_since_the_last_export() -> None:
    clock, usage = ManualTime(), FakeUsage()
    load = ProcessLoad(usage, clock, export_interval_s=10)

    clock.elapsed_s, usage.processor, usage.loop, usage.resident = 8.0, 4.0, 2.0, 5
    early = (load.cpu_permillage(), load.memory_bytes())
    clock.elapsed_s, usage.processor, usage.loop = 10.0, 15.0, 2.5
    due = (load.cpu_permillage(), load.main_thread_permillage(), load.memory_bytes())
    clock.elapsed_s, usage.processor = 12.0, 99.0
    cached = load.cpu_permillage()

    assert early == (None, 1 << 20)
    assert due == (1500, 250, 5)
    assert cached == 1500


def test_usage_that_the_system_does_not_report_is_none() -> None:
    clock, usage = ManualTime(), FakeUsage()
    usage.loop = None
    load = ProcessLoad(usage, clock, export_interval_s=10)
    clock.elapsed_s = 10

    assert load.main_thread_permillage() is None


def test_peaks_of_tasks_last_for_an_interval_and_no_longer_than_two() -> None:
    clock = ManualTime()
    tasks = RecentTasks(clock, period_s=10)
    initial = tasks.recent_max()

    with tasks.counted(), tasks.counted():
        pass
    clock.elapsed_s = 9
    soon = tasks.recent_max()
    clock.elapsed_s = 19
    still = tasks.recent_max()
    clock.elapsed_s = 40
    forgotten = tasks.recent_max()

    assert (initial, soon, still, forgotten) == (None, 2, 2, 0)


def test_running_tasks_stay_in_the_recent_maximum() -> None:
    clock = ManualTime()
    tasks = RecentTasks(clock, period_s=10)
    tasks.set_count(6)

    clock.elapsed_s = 100

    assert tasks.recent_max() == 6


@pytest.mark.linux
def test_machine_usage_reports_cpu_time_and_memory() -> None:
    usage, clock = MachineUsage(), MachineClock()
    before_s = (usage.processor_s(), usage.loop_s())
    start_s = clock.monotonic_s()

    while clock.monotonic_s() - start_s < 0.05:
        pass

    assert (usage.processor_s() or 0) > (before_s[0] or 0)
    assert (usage.loop_s() or 0) > (before_s[1] or 0)
    assert (usage.resident_bytes() or 0) > 1 << 20
