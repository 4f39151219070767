"""The per-container allocation annotation."""

import pytest

from springtide.model.device import DeviceGrant
from springtide.wire.hami import MalformedAnnotationError, containers

Lists = list[list[DeviceGrant]]


def grant(device_id: str, memory_mib: int, cores: int) -> DeviceGrant:
    return DeviceGrant(device_id=device_id, type="NVIDIA", memory_mib=memory_mib, cores=cores)


@pytest.mark.parametrize(
    ("lists", "text"),
    [
        (
            [[grant("GPU-a", 1000, 30), grant("GPU-b", 1000, 30)]],
            "GPU-a,NVIDIA,1000,30:GPU-b,NVIDIA,1000,30:;",
        ),
        ([[], [grant("GPU-a", 3000, 0)]], ";GPU-a,NVIDIA,3000,0:;"),
        (
            [[grant("GPU-a", 3000, 0)], [grant("GPU-a", 5000, 0)]],
            "GPU-a,NVIDIA,3000,0:;GPU-a,NVIDIA,5000,0:;",
        ),
        (
            [[grant("GPU-a", 500, 3)], [grant("GPU-b", 500, 3)], []],
            "GPU-a,NVIDIA,500,3:;GPU-b,NVIDIA,500,3:;;",
        ),
        pytest.param([], "", id="no container"),
        pytest.param([[]], ";", id="no device"),
        pytest.param(
            [[grant("A", 1000, 30)], [grant("B", 1000, 30)], []],
            "A,NVIDIA,1000,30:;B,NVIDIA,1000,30:;;",
            id="last container without a device",
        ),
    ],
)
def test_every_container_is_one_segment(lists: Lists, text: str) -> None:
    assert containers.encode(lists) == text


@pytest.mark.parametrize(
    ("text", "ids"),
    [
        pytest.param("", [[]], id="empty"),
        pytest.param("A,NVIDIA,500,3:;B,NVIDIA,500,3:;", [["A"], ["B"], []], id="two containers"),
        (";A,NVIDIA,500,3:;", [[], ["A"], []]),
        ("garbage;", [[], []]),
        ("A,NVIDIA,500,3,extra:;", [["A"], []]),
        pytest.param(
            "A,NVIDIA,1000,30:;B,NVIDIA,1000,30:;;",
            [["A"], ["B"], [], []],
            id="last container without a device",
        ),
    ],
)
def test_reading_keeps_positions_and_the_surplus_tail(text: str, ids: list[list[str]]) -> None:
    decoded = containers.decode(text)

    assert [[item.device_id for item in segment] for segment in decoded] == ids


def test_grants_round_trip() -> None:
    grants = ((grant("GPU-a", 1000, 30), grant("GPU-b", 1000, 30)), (), (grant("GPU-a", 5, 0),))

    decoded = containers.decode(containers.encode(grants))

    assert decoded == (*grants, ())


def test_legacy_placeholder_is_not_a_device() -> None:
    decoded = containers.decode(",,0,0:;GPU-a,NVIDIA,1000,0:;,,0,0:;")

    assert decoded == ((), (grant("GPU-a", 1000, 0),), (), ())


@pytest.mark.parametrize(
    ("text", "message"),
    [
        pytest.param(
            "uuid,type,100:;",
            "pod annotation format error, missing fields, do not use nodeName in task spec",
            id="missing field",
        ),
        (
            "uuid,type,x,1:;",
            'invalid memory field: strconv.ParseInt: parsing "x": invalid syntax',
        ),
        (
            "uuid,type,1,4294967296:;",
            'invalid core field: strconv.ParseInt: parsing "4294967296": value out of range',
        ),
        (
            "uuid,type, 1,1:;",
            'invalid memory field: strconv.ParseInt: parsing " 1": invalid syntax',
        ),
        (
            "uuid,type,1_0,1:;",
            'invalid memory field: strconv.ParseInt: parsing "1_0": invalid syntax',
        ),
    ],
)
def test_one_malformed_device_rejects_the_whole_annotation(text: str, message: str) -> None:
    with pytest.raises(MalformedAnnotationError) as raised:
        containers.decode(text)

    assert str(raised.value) == message


def test_numbers_may_have_a_sign() -> None:
    ((decoded,), _tail) = containers.decode("A,NVIDIA,+5,-3:;")

    assert (decoded.memory_mib, decoded.cores) == (5, -3)


@pytest.mark.parametrize(
    ("text", "ids"),
    [
        ("A,NVIDIA,5,3:;", [["A"]]),
        ("A,NVIDIA,5,3:", [["A"]]),
        (";B,NVIDIA,5,3:", [[], ["B"]]),
        (";", [[]]),
        ("", []),
    ],
)
def test_missing_terminator_loses_no_device(text: str, ids: list[list[str]]) -> None:
    decoded = containers.entries(text)

    assert [[grant.device_id for grant in grants] for grants in decoded] == ids


@pytest.mark.parametrize(
    "text",
    ["a,N,1,0:;", "a,,007,999999999:;", ",N,1,0:;", "a,N,-1,+2:;", ";a,N,1,0:;", "a,N,1,0,9:;"],
)
def test_the_single_device_fast_path_agrees_with_the_general_decoder(text):
    assert containers.entries(text) == containers.decode(text)[:-1]
