"""Decoding of a workload's ConfigMaps."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.model.config_map import ConfigMap
from springtide.replicas.model.member import ProtectionRecord
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.values import ValueFolder, ValueKey, key_problem
from springtide.replicas.wire.config_maps import (
    StatusMapData,
    read_records,
    read_status_map,
    read_values,
    record_data,
    status_data,
    token_data,
    value_data,
    value_name,
)

EMPTY = ConfigMap(namespace="t", name="chat-hpa-status", uid="u", version="41")
STATUS = ScalingStatus(current=3, expect=2, start_ms=1, end_ms=2, scaling_ms=3, generation=4)
RECORD = ProtectionRecord(member="chat-1", boot="b", at_ms=5)


def patched(before: ConfigMap, data: dict[str, str | None], version: str) -> ConfigMap:
    """Return the object after these texts were merged into it."""
    merged = {**before.data, **data}
    non_null = {key: text for key, text in merged.items() if text is not None}
    return replace(before, data=non_null, version=version)


def test_missing_or_empty_config_map_has_no_status_or_records() -> None:
    assert read_status_map(None) == read_status_map(EMPTY) == StatusMapData()
    assert read_records(None) == read_records(EMPTY) == {}


def test_status_keeps_its_revision_when_other_keys_change() -> None:
    data, revision = status_data(STATUS, over=EMPTY)
    written = patched(EMPTY, data, "45")
    claimed = patched(written, token_data(7), "50")

    assert revision == 42
    assert read_status_map(written) == StatusMapData(revision=42, status=STATUS)
    assert read_status_map(claimed) == StatusMapData(token=7, revision=42, status=STATUS)


def test_revision_increases_across_a_manual_edit() -> None:
    first, first_revision = status_data(STATUS, over=EMPTY)
    written = patched(EMPTY, first, "42")
    edited = patched(written, {"status": "{"}, "43")
    _, last_revision = status_data(STATUS, over=edited)

    stored = read_status_map(edited)
    assert stored.status is None
    assert "not valid JSON" in stored.error
    assert first_revision < stored.revision < last_revision


def test_revision_without_a_valid_checksum_falls_back_to_the_resource_version() -> None:
    data, _ = status_data(STATUS, over=EMPTY)

    for revision in ("", "99", "99 00000000", "x y z"):
        assert read_status_map(patched(EMPTY, {**data, "revision": revision}, "60")).revision == 60


def test_non_numeric_resource_versions_give_distinct_revisions() -> None:
    revisions = {
        status_data(STATUS, over=replace(EMPTY, version=version))[1] for version in ("a", "b", "1")
    }

    assert len(revisions) == 3
    assert min(revisions) > 0


def test_invalid_token_reads_as_zero() -> None:
    for text in ("", "-1", "many", "9" * 40):
        assert read_status_map(patched(EMPTY, {"token": text}, "42")).token == 0


def test_record_is_stored_and_deleted_by_index() -> None:
    written = patched(EMPTY, record_data(12, RECORD), "42")

    assert read_records(written) == {12: RECORD}
    assert read_records(patched(written, record_data(12, None), "43")) == {}


def test_unreadable_record_still_protects_its_index() -> None:
    data: dict[str, str | None] = {"3": "{", "4": "null", "note": "by hand", "0": "{}"}

    unknown = ProtectionRecord(member="", boot="", at_ms=0)
    assert read_records(patched(EMPTY, data, "42")) == {3: unknown, 4: unknown}


@pytest.mark.parametrize(
    ("key", "name"),
    [
        (ValueKey(ValueFolder(name="rooms")), "custom.rooms"),
        (ValueKey(ValueFolder(name="rooms"), "eu/limit"), "custom.rooms.eu_2flimit"),
        (ValueKey(ValueFolder(name="a_b.c", domain="x"), "ä"), "x.a_5fb_2ec._c3_a4"),
    ],
)
def test_value_key_is_escaped_to_a_valid_config_map_key(key: ValueKey, name: str) -> None:
    assert value_name(key) == name
    assert read_values(patched(EMPTY, value_data(key, "8"), "42"), key.folder) == {key.subkey: "8"}


@pytest.mark.exhaustive
@given(st.dictionaries(st.text(max_size=20), st.text(min_size=1, max_size=5), max_size=6))
def test_values_round_trip_within_their_folder(texts: dict[str, str]) -> None:
    folder, other_folder = ValueFolder(name="rooms"), ValueFolder(name="rooms2")
    valid = {key: text for key, text in texts.items() if not key_problem(ValueKey(folder, key))}
    written = EMPTY
    for subkey, text in valid.items():
        written = patched(written, value_data(ValueKey(folder, subkey), text), "42")
    written = patched(written, value_data(ValueKey(other_folder, "x"), "8"), "43")

    assert read_values(written, folder) == valid
    assert read_values(written, other_folder) == {"x": "8"}
    for name in written.data:
        assert re.fullmatch(r"[-._a-zA-Z0-9]{1,253}", name)
