"""The bounds of the stored list of evictions."""

from springtide.base.timestamps import format_timestamp
from springtide.wire.gang_evictions import (
    AGE_S_MAX,
    BYTES_MAX,
    ENTRIES_MAX,
    RecentEviction,
    decode_recent,
    encode_recent,
    within_bounds,
)

NOW_S = 1_800_000_000


def entry(age_s, name="train"):
    return RecentEviction(
        time=format_timestamp(NOW_S - age_s),
        workload=f"Job/ml/{name}",
        evicted_for="Deployment/ml/chat",
        reason="Preempt",
        pods=2,
        devices=16,
        resource="nvidia.com/gpu",
        lost_device_hours=8,
        is_assumed=True,
    )


def test_the_newest_entries_are_kept():
    entries = [entry(age_s) for age_s in range(ENTRIES_MAX + 1)]

    kept = within_bounds(reversed(entries), NOW_S)

    assert decode_recent(encode_recent(kept)) == entries[:ENTRIES_MAX]


def test_an_entry_ends_with_its_age():
    young, old = entry(AGE_S_MAX - 1), entry(AGE_S_MAX)

    assert within_bounds([young, old], NOW_S) == [young]


def test_long_names_stay_within_the_bytes_and_a_huge_one_displaces_nothing():
    entries = [entry(age_s, "ä" * 250) for age_s in range(1, ENTRIES_MAX)]

    kept = within_bounds([entry(0, "x" * BYTES_MAX), *entries], NOW_S)

    assert kept == entries[: len(kept)]
    assert BYTES_MAX - 1000 < len(encode_recent(kept).encode()) <= BYTES_MAX
