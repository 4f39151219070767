"""Parsing of member lists from external commands."""

import pytest

from springtide.replicas.model.execution import InstanceState, MemberInstance, MemberObservation
from springtide.replicas.wire.observations import BYTES_MAX, read_observation
from springtide.wire.errors import MalformedObjectError


def test_bare_replica_count_is_a_valid_observation() -> None:
    observation = read_observation(b" 2\n")

    assert observation == MemberObservation(replicas=2)
    assert [member.index for member in observation.members] == [1, 2]


def test_members_may_be_listed_in_any_order() -> None:
    body = b'{"replicas": 2, "nodes": [{"index": 2, "state": "Starting"}, {"index": 1, "id": "a"}], "more": 1}'

    assert read_observation(body).members == (
        MemberInstance(id="a", index=1),
        MemberInstance(id="2", index=2, state=InstanceState.STARTING),
    )


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"", "invalid JSON"),
        (b"\xff", "invalid JSON"),
        (b"true", "expected a map"),
        (b"2.5", "expected a map"),
        (b"-1", "out of range"),
        (b'{"replicas": 1000001}', "out of range"),
        (b'{"nodes": []}', "replicas"),
        (b'{"replicas": 1, "nodes": [{"index": 0}]}', "start at 1"),
        (b'{"replicas": 2, "nodes": [{"index": 1}, {"index": 1}]}', "duplicate index"),
        (b'{"replicas": 2, "nodes": [{"index": 1}]}', "list all or none"),
        (b'{"replicas": 1, "nodes": [{"index": 1, "state": "Odd"}]}', "state"),
        (b" " * (BYTES_MAX + 1), "the limit is"),
    ],
)
def test_malformed_observation_is_rejected(body: bytes, message: str) -> None:
    with pytest.raises(MalformedObjectError, match=message):
        read_observation(body)
