"""Object names and configuration validation of the Kubernetes store."""

from typing import Any

import pytest
from msgspec.structs import replace

from springtide.edge.cluster import KubeconfigError
from springtide.replicas.store.kubernetes.config import validate_config
from tests.unit.replicas.store.kubernetes.harness import ACCESS

WRONG: dict[str, tuple[dict[str, Any], str]] = {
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


@pytest.mark.parametrize(("said", "words"), WRONG.values(), ids=WRONG)
def test_what_cannot_be_is_refused_with_the_field_and_the_remedy(
    said: dict[str, Any], words: str
) -> None:
    with pytest.raises(KubeconfigError, match=words):
        validate_config(replace(ACCESS, **said))


def test_names_are_made_of_the_workload_s() -> None:
    access = validate_config(ACCESS)

    assert access.status.name == "chat-hpa-status"
    assert access.records.name == "chat-hpa-records"
    assert access.names.lock == "chat-hpa-leader"
    assert replace(access, status_name="seen").status.name == "seen"
