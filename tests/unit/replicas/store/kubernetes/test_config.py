"""Object names and configuration validation of the Kubernetes store."""

from typing import Any

import pytest
from msgspec.structs import replace

from springtide.edge.cluster import KubeconfigError
from springtide.replicas.store.kubernetes.config import validate_config
from tests.unit.replicas.store.kubernetes.harness import CONFIG

INVALID: dict[str, tuple[dict[str, Any], str]] = {
    "no namespace": ({"namespace": ""}, "namespace: a name is required"),
    "no pod": ({"pod": ""}, "pod: a name is required"),
    "no name": ({"workload": "Chat_1"}, 'workload: "Chat_1" is not a valid object name'),
    "no name of a lock": ({"lock_name": "a/b"}, "lock_name: .* DNS subdomain name"),
    "one name for two": ({"records_name": "chat-hpa-status"}, "records_name: .* choose another"),
    "no port": ({"port": 65_536}, "port: 65536 is not a valid port; use 0 to 65535"),
    "no start": ({"ordinals_start": -1}, "ordinals_start: must not be negative"),
    "every pod": ({"selector": ""}, "selector: an empty selector matches every pod"),
    "no selector": ({"selector": "app in"}, "selector: .* syntax of kubectl -l"),
    "our labels": (
        {"selector": "app=chat,hpa_scaling_ready=1"},
        "selector: .* remove them from the selector",
    ),
}


@pytest.mark.parametrize(("fields", "message"), INVALID.values(), ids=INVALID)
def test_invalid_config_is_rejected_with_the_field_and_the_remedy(
    fields: dict[str, Any], message: str
) -> None:
    with pytest.raises(KubeconfigError, match=message):
        validate_config(replace(CONFIG, **fields))


def test_object_names_derive_from_the_workload_name() -> None:
    config = validate_config(CONFIG)

    assert config.status.name == "chat-hpa-status"
    assert config.records.name == "chat-hpa-records"
    assert config.names.lock == "chat-hpa-leader"
    assert replace(config, status_name="seen").status.name == "seen"
