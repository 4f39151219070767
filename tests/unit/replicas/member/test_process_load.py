"""Simulated CPU load for drills."""

import pytest

from springtide.replicas.member.process_load import (
    FAKE_PERMILLE_MAX,
    FAKE_S,
    FAKE_S_MAX,
    ProcessLoad,
)
from tests.support.harness.member_metrics import EXPORT_S, FakeUsage, ManualTime, ScrapedMember


def busy(clock: ManualTime, *, permille: int) -> ProcessLoad:
    """Return the load of a process that has used so much for one export interval."""
    usage = FakeUsage()
    load = ProcessLoad(usage, clock, export_interval_s=EXPORT_S)
    clock.elapsed_s = EXPORT_S
    usage.processor = EXPORT_S * permille / 1000
    assert load.cpu_permillage() == permille
    return load


def test_fake_cpu_applies_at_once_and_expires() -> None:
    clock = ManualTime()
    load = busy(clock, permille=200)
    load.fake_cpu(300)

    at_once = load.cpu_permillage()
    clock.elapsed_s += 8
    later = load.cpu_permillage()
    clock.elapsed_s += FAKE_S
    afterwards = load.cpu_permillage()

    assert (at_once, later) == (500, 500)
    assert afterwards == 0


def test_fake_cpu_never_makes_the_load_negative() -> None:
    load = busy(ManualTime(), permille=200)

    load.fake_cpu(-500)

    assert load.cpu_permillage() == 0


def test_zero_duration_ends_fake_cpu() -> None:
    load = busy(ManualTime(), permille=200)
    load.fake_cpu(300)

    load.fake_cpu(0, for_s=0)

    assert load.cpu_permillage() == 200


def test_fake_cpu_does_not_affect_the_main_thread_load() -> None:
    load = busy(ManualTime(), permille=200)

    load.fake_cpu(300)

    assert load.main_thread_permillage() == 0


def test_fake_cpu_is_exported() -> None:
    scraped = ScrapedMember()
    load = scraped.exporter.load
    assert load is not None

    load.process.fake_cpu(700)

    assert scraped.value("hpa_rule_cpu_permillage") == 700


@pytest.mark.parametrize(
    ("permillage", "for_s", "field"),
    [
        (FAKE_PERMILLE_MAX + 1, 1.0, "permillage: "),
        (100, FAKE_S_MAX + 1, "for_s: "),
        (100, -1.0, "for_s: "),
        (100, float("nan"), "for_s: "),
    ],
)
def test_out_of_range_fake_cpu_arguments_are_rejected(
    permillage: int, for_s: float, field: str
) -> None:
    load = ProcessLoad(FakeUsage(), ManualTime(), export_interval_s=EXPORT_S)

    with pytest.raises(ValueError, match=field):
        load.fake_cpu(permillage, for_s=for_s)

    assert load.cpu_permillage() is None
