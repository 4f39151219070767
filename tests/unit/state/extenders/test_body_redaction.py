"""Logged extender bodies are complete except for secrets."""

import json

import pytest

from springtide.state.extenders.http_filter import NOT_JSON, REDACTED, redact_body, without_password


def logged(value: object) -> object:
    """Return the value as logged."""
    return json.loads(redact_body(json.dumps(value).encode()))


def test_non_secret_fields_are_preserved() -> None:
    body = {"Pod": {"metadata": {"name": "p"}, "spec": {"nodeName": None}}, "NodeNames": ["a", "b"]}

    assert logged(body) == body


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ({"env": [{"name": "A", "value": "x"}]}, {"env": [{"name": "A", "value": REDACTED}]}),
        ({"env": [{"name": "A", "valueFrom": {}}]}, {"env": [{"name": "A", "valueFrom": {}}]}),
        ({"args": ["--token=x"], "command": []}, {"args": REDACTED, "command": []}),
        (
            {"httpHeaders": [{"name": "Authorization", "value": "x"}]},
            {"httpHeaders": [{"name": "Authorization", "value": REDACTED}]},
        ),
        (
            {"kubectl.kubernetes.io/last-applied-configuration": "x"},
            {"kubectl.kubernetes.io/last-applied-configuration": REDACTED},
        ),
    ],
)
def test_potential_secrets_are_redacted_at_any_depth(value: object, expected: object) -> None:
    assert logged([{"spec": [value]}]) == [{"spec": [expected]}]


@pytest.mark.parametrize("body", [b"{", b"\xff", b"password: x", b"[" * 100_000])
def test_unparsable_body_is_not_logged(body: bytes) -> None:
    assert redact_body(body) == NOT_JSON


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://me:secret@a.example:80/filter", "http://a.example:80/filter"),
        ("http://a.example/x@y", "http://a.example/x@y"),
    ],
)
def test_urls_are_logged_without_credentials(url: str, expected: str) -> None:
    assert without_password(url) == expected
