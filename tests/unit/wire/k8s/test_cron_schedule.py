"""The expected times are those of robfig/cron 3.0.1."""

import pytest

from springtide.base.timestamps import parse_timestamp
from springtide.wire.k8s.cron_schedule import last_start_s, schedule_error

FRIDAY = parse_timestamp("2027-01-15T08:00:00Z")


@pytest.mark.parametrize(
    ("schedule", "expected"),
    [
        ("0 8 * * *", "2027-01-15T08:00"),
        ("1 8 * * *", "2027-01-14T08:01"),
        ("0 9 ? * MON-fri", "2027-01-14T09:00"),
        ("@weekly", "2027-01-10T00:00"),
        ("@annually", "2027-01-01T00:00"),
        ("0 0 13 * mon", "2027-01-13T00:00"),
        ("0 0 */2 * mon", "2027-01-15T00:00"),
        ("0 0 */1 * mon", "2027-01-11T00:00"),
        ("0 0 3,* * mon", "2027-01-11T00:00"),
        ("0 0 * * 6/1", "2027-01-09T00:00"),
        ("0 0 * feb/5 *", "2026-12-31T00:00"),
        ("5,,7 0 29 2 *", "2024-02-29T00:07"),
        ("0 0 30 2 *", None),
    ],
)
def test_latest_time_of_a_schedule(schedule, expected):
    assert schedule_error(schedule) == ""
    assert last_start_s(schedule, FRIDAY) == (expected and parse_timestamp(f"{expected}:00Z"))


@pytest.mark.parametrize(
    "schedule", ["", "0 0 9 * * *", "0 9 * * 7", "0 9 L * *", "0 9 * * fri-mon", "*/0 * * * *"]
)
def test_schedule_that_karpenter_rejects_is_an_error(schedule):
    assert schedule_error(schedule)
