"""Selection of allocation annotations and their mapping to containers."""

import pytest
from msgspec import structs

from springtide.model.device import DeviceGrant
from springtide.model.pod import Container, Pod, PodSpec
from springtide.wire.hami.allocations import has_failed_bind, realign_grants, without_finished_init

A, B = ((DeviceGrant(device_id=name, type="X", memory_mib=1, cores=0),) for name in "ab")
FAILED = Pod(
    namespace="n",
    name="p",
    uid="u",
    spec=PodSpec(containers=(Container(name="app"),), init_containers=(Container(name="init"),)),
    annotations={"hami.io/bind-phase": "failed"},
)


@pytest.mark.parametrize(
    ("granted", "has_request", "expected"),
    [
        ((A, (), B), [True, False, True], (A, (), B)),
        ((A, B), [True, False, True], (A, (), B)),
        ((A,), [False, False, True], ((), (), A)),
        ((A, B), [False, False, True], (A, B, ())),
        ((), [True], ((),)),
    ],
)
def test_short_lists_are_assigned_to_containers_that_request_devices(
    granted: object, has_request: list[bool], expected: object
) -> None:
    assert realign_grants(granted, has_request) == expected  # type: ignore[arg-type]  # rows of the table


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, True),
        ({"node_name": "n1"}, False),
        ({"phase": "Running"}, False),
        ({"annotations": {"hami.io/bind-phase": "success"}}, False),
    ],
)
def test_failed_bind_counts_only_while_the_pod_is_pending(
    change: dict[str, object], *, expected: bool
) -> None:
    assert has_failed_bind(structs.replace(FAILED, **change)) is expected


def test_init_containers_hold_until_they_have_ended() -> None:
    ended = structs.replace(FAILED, is_init_done=True)

    assert without_finished_init((A, B), FAILED) == (A, B)
    assert without_finished_init((A, B), ended) == ((), B)
