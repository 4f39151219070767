"""Validation of etcd settings."""

from typing import Any

import pytest

from springtide.edge.http import HttpConfigError
from springtide.model.scheduler_config import ExtenderTLSConfig
from springtide.replicas.store.etcd.config import EtcdConfig, EtcdTiming, validate_config


def etcd_config(**fields: Any) -> EtcdConfig:
    return EtcdConfig(**{"endpoints": ("https://etcd-0:2379",), **fields})


def test_valid_config_is_returned_unchanged() -> None:
    config = etcd_config(
        endpoints=("https://a:2379", "https://[::1]:2379/"), tls=ExtenderTLSConfig()
    )

    assert validate_config(config) is config


@pytest.mark.parametrize(
    ("fields", "field", "remedy"),
    [
        ({"endpoints": ()}, "endpoints", "expected 1 to 32"),
        ({"endpoints": ("https://a",) * 33}, "endpoints", "expected 1 to 32"),
        ({"endpoints": ("https://a", "etcd-1:2379")}, "endpoints[1]", "use the form https://"),
        ({"endpoints": ("https://a:b",)}, "endpoints[0]", "use the form https://"),
        ({"endpoints": ("https://a/v3",)}, "endpoints[0]", "use the form https://"),
        ({"endpoints": ("http://a",), "tls": ExtenderTLSConfig()}, "endpoints[0]", "https"),
        ({"prefix": "atapp/hpa"}, "prefix", "must start with a slash"),
        ({"discovery": ""}, "discovery", "must start with a slash"),
        ({"user": "chat"}, "passwordFile", "set passwordFile"),
        ({"password_file": "/p"}, "user", "set user"),
        ({"pace": EtcdTiming(member_ttl_s=0.5)}, "pace.memberTtlS", "at least 1"),
    ],
)
def test_invalid_config_names_the_field_and_the_remedy(
    fields: dict[str, Any], field: str, remedy: str
) -> None:
    with pytest.raises(HttpConfigError) as caught:
        validate_config(etcd_config(**fields))

    assert caught.value.field == field
    assert remedy in caught.value.reason
