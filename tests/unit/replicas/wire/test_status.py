"""All formats of the replica status document."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.replicas.engine.deployment.plan import VICTIMS_MAX
from springtide.replicas.model.status import LowLoad, ScalingStatus
from springtide.replicas.wire.status import BYTES_MAX, has_object_times, read_status, write_status
from springtide.wire.errors import MalformedObjectError

LEGACY_STATUS = (
    b'{"current_replicas":12,"expect_replicas":10,'
    b'"expect_replicate_start_timepoint":{"seconds":"1060","nanos":5000000},'
    b'"expect_replicate_end_timepoint":"1970-01-01T00:18:40Z",'
    b'"expect_scaling_timepoint":"1970-01-01T00:19:40.123456789Z",'
    b'"controller_node_id":"18446744073709551615"}'
)
TIMES = st.integers(0, 253_402_300_799_999)
STATUSES = st.builds(
    ScalingStatus,
    current=st.integers(0, 2**31 - 1),
    expect=st.integers(0, 2**31 - 1),
    start_ms=TIMES,
    end_ms=TIMES,
    scaling_ms=TIMES,
    generation=st.integers(0, 2**53),
    controller_id=st.integers(0, 2**64 - 1),
    controller_name=st.text(max_size=20),
    reason=st.text(max_size=20),
    written_ms=TIMES,
    victims=st.lists(st.text(max_size=20), max_size=3).map(tuple),
    low_loads=st.lists(st.builds(LowLoad, st.integers(0, 2**42), st.integers(0, 99))).map(tuple),
    workload_replicas=st.none() | st.integers(1, 2**31 - 1),
)


def test_legacy_status_is_decoded_and_missing_fields_stay_unset() -> None:
    assert read_status(LEGACY_STATUS) == ScalingStatus(
        current=12,
        expect=10,
        start_ms=1_060_005,
        end_ms=1_120_000,
        scaling_ms=1_180_123,
        controller_id=2**64 - 1,
    )


@given(STATUSES, st.booleans())
def test_status_round_trips(status: ScalingStatus, has_objects: bool) -> None:  # noqa: FBT001
    assert read_status(write_status(status, has_objects=has_objects)) == status


@pytest.mark.parametrize("has_objects", [True, False])
def test_timestamp_format_is_detected_from_the_document(has_objects: bool) -> None:  # noqa: FBT001
    status = ScalingStatus(current=1, expect=2, start_ms=1_500, end_ms=2_000, scaling_ms=3_000)

    assert has_object_times(write_status(status, has_objects=has_objects)) == has_objects


@pytest.mark.parametrize("data", [b"", b"{}", b"[]", b'{"generation": "x"}'])
def test_document_without_timestamps_defaults_to_string_format(data: bytes) -> None:
    assert not has_object_times(data)


def test_timestamps_are_encoded_as_strings() -> None:
    status = ScalingStatus(current=1, expect=2, start_ms=1_500, end_ms=2_000, scaling_ms=3_000)

    document = msgspec.json.decode(write_status(status))

    assert document["expect_replicate_start_timepoint"] == "1970-01-01T00:00:01.500Z"
    assert document["expect_replicate_end_timepoint"] == "1970-01-01T00:00:02Z"
    assert document["schema"] == 2


BAD = {
    "no JSON": (b"{", ""),
    "a newer schema": (b'{"schema":3}', "schema"),
    "a text for a number": (b'{"expect_replicas":"many"}', "expect_replicas"),
    "no time": (b'{"written_at":"soon"}', "written_at"),
    "before 1970": (b'{"written_at":"1969-12-31T00:00:00Z"}', "written_at"),
    "no id": (b'{"controller_node_id":"x"}', "controller_node_id"),
    "an endless id": (b'{"controller_node_id":"' + b"9" * 30 + b'"}', "controller_node_id"),
    "too long": (b" " * (BYTES_MAX + 1), ""),
}


@pytest.mark.parametrize(("data", "field"), BAD.values(), ids=BAD)
def test_a_damaged_status_names_its_field(data: bytes, field: str) -> None:
    with pytest.raises(MalformedObjectError) as caught:
        read_status(data)

    assert caught.value.field == field


def test_timestamp_without_a_zone_is_utc() -> None:
    assert read_status(b'{"written_at":"1970-01-01T00:00:01"}').written_ms == 1000


def test_most_victims_fit_into_a_status_whose_schema_earlier_members_accept():
    names = tuple(f"{number:063}" for number in range(VICTIMS_MAX))
    data = write_status(msgspec.structs.replace(read_status(LEGACY_STATUS), victims=names))

    assert read_status(data).victims == names
    assert msgspec.json.decode(data)["schema"] == 2
