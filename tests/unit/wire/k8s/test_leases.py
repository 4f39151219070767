"""Lease objects as records and back."""

import msgspec
import pytest

from springtide.model.lease import Lease
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.leases import decode_lease, lease_object

LEASE = Lease(
    namespace="n",
    name="l",
    holder="me",
    duration_s=15,
    acquired="2026-11-30T20:00:00.000000Z",
    renewed="2026-11-30T20:00:02.000000Z",
    transitions=3,
    version="7",
)


def test_lease_round_trips() -> None:
    assert decode_lease(msgspec.json.encode(lease_object(LEASE))) == LEASE


def test_unheld_lease_with_null_fields_is_decoded() -> None:
    data = b'{"metadata":{"name":"l"},"spec":{"holderIdentity":null,"renewTime":null}}'

    assert decode_lease(data) == Lease(namespace="", name="l")


def test_empty_fields_are_omitted() -> None:
    encoded = lease_object(Lease(namespace="n", name="l", transitions=0))

    assert encoded["metadata"] == {"name": "l", "namespace": "n"}
    assert encoded["spec"] == {"leaseTransitions": 0}


@pytest.mark.parametrize(
    "data", [b"{}", b'{"metadata":{"name":"l"},"spec":{"leaseTransitions":"x"}}']
)
def test_malformed_lease_is_rejected(data: bytes) -> None:
    with pytest.raises(MalformedObjectError):
        decode_lease(data)
