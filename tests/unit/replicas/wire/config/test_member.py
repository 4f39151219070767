"""Validation of a member's sections of ReplicasConfiguration."""

import pytest

from springtide.replicas.wire.config.member import EtcdEntry, check_etcd
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin


@pytest.mark.parametrize("url", ["http://[::1", "etcd-0:2379", "http://"])
def test_invalid_url_is_reported_with_its_field(url: str) -> None:
    with pytest.raises(InvalidDocumentError, match=r"etcd.endpoints\[0\].*is not a valid URL"):
        check_etcd(EtcdEntry(endpoints=(url,)), Origin(source="member.yaml"), ("etcd",))
