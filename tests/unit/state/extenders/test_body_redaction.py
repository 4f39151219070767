"""Logged extender bodies are complete except for secrets."""

import json

import pytest

from springtide.state.extenders.http_filter import NOT_JSON, REDACTED, redact_body, without_password


def seen(value: object) -> object:
    """Return the value as logged."""
    return json.loads(redact_body(json.dumps(value).encode()))


def test_what_is_no_secret_stays() -> None:
    body = {"Pod": {"metadata": {"name": "p"}, "spec": {"nodeName": None}}, "NodeNames": ["a", "b"]}

    assert seen(body) == body


@pytest.mark.parametrize(
    ("given", "told"),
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
def test_what_may_be_secret_is_left_out_wherever_it_stands(given: object, told: object) -> None:
    assert seen([{"spec": [given]}]) == [{"spec": [told]}]


@pytest.mark.parametrize("body", [b"{", b"\xff", b"password: x", b"[" * 100_000])
def test_what_cannot_be_taken_apart_is_not_told(body: bytes) -> None:
    assert redact_body(body) == NOT_JSON


@pytest.mark.parametrize(
    ("url", "told"),
    [
        ("http://me:secret@a.example:80/filter", "http://a.example:80/filter"),
        ("http://a.example/x@y", "http://a.example/x@y"),
    ],
)
def test_addresses_are_told_without_passwords(url: str, told: str) -> None:
    assert without_password(url) == told
