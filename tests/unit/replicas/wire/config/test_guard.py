"""Guard configuration defaults and validation."""

from typing import Any

import pytest

from springtide.replicas.wire.config.guard import GuardDocument, read_guard
from springtide.wire import yaml
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

HEAD = "apiVersion: springtide.io/v1alpha1\nkind: ReplicasGuardConfiguration\n"
TLS = "tls: {certFile: a, keyFile: b}\n"
SOURCE = "prometheus: {url: http://prometheus:9090}\n"
MINIMAL = HEAD + TLS + SOURCE


def read(text: str) -> GuardDocument:
    """Return the document of a text."""
    (document,) = yaml.load_documents(text.encode(), "guard.yaml")
    value: Any = document.value
    return read_guard(value, origin=Origin(source="guard.yaml", document=document))


def test_defaults_exempt_only_system_masters() -> None:
    document = read(MINIMAL)

    assert (document.exempt.users, document.exempt.groups) == ((), ("system:masters",))
    assert document.mark == "springtide.io/guard-replicas"
    assert document.index.checks_members


@pytest.mark.parametrize(
    ("text", "field"),
    [
        ("kind: Other\n" + TLS + SOURCE, "kind"),
        (HEAD + SOURCE, "tls.certFile"),
        (HEAD + TLS, "prometheus"),
        (HEAD + TLS + "prometheus: {url: prometheus}\n", "prometheus.url"),
        (HEAD + TLS + "prometheus: {url: http://a, queries: 0}\n", "prometheus.queries"),
        (MINIMAL + "requestTimeout: 0s\n", "requestTimeout"),
        (MINIMAL + "shutdownDelay: soon\n", "shutdownDelay"),
        (MINIMAL + "index: {name: a}\n", "index.role"),
        (MINIMAL + "index: {name: a, role: index, requiredSelector: [b, c]}\n", "index.object.nameLabel"),
        (
            MINIMAL + "index: {name: a, role: index, requiredSelector: [hpa_target_name, c]}\n",
            "index.requiredSelector",
        ),
        (MINIMAL + "exempt: {users: ['']}\n", "exempt.users"),
        (MINIMAL + "exempt: {people: [me]}\n", "exempt.people"),
        (MINIMAL + "mark: a/b/c\n", "mark"),
        (MINIMAL + "mark: ''\n", "mark"),
        (MINIMAL + "workloads: [{namespace: '', name: a}]\n", "workloads[0].namespace"),
        (MINIMAL + "workloads: [{namespace: a, name: ''}]\n", "workloads[0].name"),
        (MINIMAL + "workloads: [{namespace: a, name: b, kind: Pod}]\n", "workloads[0].kind"),
    ],
)  # fmt: skip
def test_validation_error_names_the_field(text: str, field: str) -> None:
    with pytest.raises(InvalidDocumentError) as caught:
        read(text)

    assert caught.value.field == field


@pytest.mark.exhaustive
def test_too_many_workloads_or_exempt_users_are_rejected() -> None:
    workloads = ", ".join(f"{{namespace: a, name: b{index}}}" for index in range(10_001))
    users = ", ".join(f"u{index}" for index in range(1001))

    for text, field in (
        (f"workloads: [{workloads}]", "workloads"),
        (f"exempt: {{users: [{users}]}}", "exempt.users"),
    ):
        with pytest.raises(InvalidDocumentError) as caught:
            read(MINIMAL + text + "\n")
        assert caught.value.field == field
