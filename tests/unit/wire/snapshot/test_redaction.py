"""Field redaction in snapshots."""

import json
from typing import Any

import pytest

from springtide.wire.snapshot import redact_object

SECRET = "the secret"


def pod(container: dict[str, Any], **metadata: Any) -> dict[str, Any]:
    return {
        "kind": "Pod",
        "metadata": {"name": "p", **metadata},
        "spec": {"containers": [container]},
    }


@pytest.mark.parametrize(
    "container",
    [
        {"env": [{"name": "TOKEN", "value": SECRET}]},
        {"args": ["--token", SECRET]},
        {"command": [SECRET]},
        {"livenessProbe": {"exec": {"command": [SECRET]}}},
        {"lifecycle": {"preStop": {"exec": {"command": [SECRET]}}}},
        {"env": [SECRET]},
    ],
)
def test_container_env_values_args_and_commands_are_removed(container: dict[str, Any]) -> None:
    main = {"name": "main", **container}
    inits = {"kind": "Pod", "spec": {"initContainers": [main], "ephemeralContainers": [main]}}
    template = {"kind": "Job", "spec": {"template": pod(main)}}

    redacted = [redact_object(obj) for obj in (pod(main), inits, template)]

    assert SECRET not in json.dumps(redacted)
    assert redacted[0]["spec"]["containers"][0]["name"] == "main"


def test_names_of_variables_and_where_they_come_from_stay() -> None:
    by_name = {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}
    container = {"env": [by_name], "envFrom": [{"configMapRef": {"name": "c"}}]}

    redacted = redact_object(pod(container))

    assert redacted["spec"]["containers"] == [container]


def test_arguments_are_preserved_on_request() -> None:
    container = {"command": ["run"], "args": ["--fast"], "env": [{"name": "A", "value": SECRET}]}

    redacted = redact_object(pod(container), keeps_arguments=True)

    (main,) = redacted["spec"]["containers"]
    assert main == {"command": ["run"], "args": ["--fast"], "env": [{"name": "A"}]}


def test_managed_fields_and_last_applied_configuration_are_removed() -> None:
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": SECRET, "keep": "me"}

    redacted = redact_object(pod({}, managedFields=[{"fieldsV1": SECRET}], annotations=annotations))

    assert redacted["metadata"] == {"name": "p", "annotations": {"keep": "me"}}


def test_storage_driver_parameters_are_removed() -> None:
    volume = {"spec": {"csi": {"driver": "d", "volumeAttributes": {"password": SECRET}}}}

    assert redact_object(volume) == {"spec": {"csi": {"driver": "d"}}}
    assert redact_object({"kind": "StorageClass", "parameters": {"a": SECRET}}) == {
        "kind": "StorageClass"
    }


def test_labels_are_not_taken_for_fields() -> None:
    labels = {"parameters": "a", "selfLink": "b"}

    assert redact_object(pod({}, labels=labels))["metadata"]["labels"] == labels


@pytest.mark.parametrize(
    "broken",
    [
        {"spec": {"containers": "none"}},
        {"spec": {"containers": ["none"]}},
        {"metadata": {"annotations": 7}},
    ],
)
def test_malformed_object_is_returned_unchanged(broken: dict[str, Any]) -> None:
    assert redact_object(broken) == broken
