"""Delegated authentication and authorization messages."""

import json
from typing import Any, Final

import pytest

from springtide.wire.delegation import (
    AccessAttributes,
    FrontProxy,
    UserInfo,
    access_review,
    read_access_review,
    read_front_proxy,
    read_token_review,
    token_review,
    user_from_headers,
)
from springtide.wire.errors import MalformedObjectError

AUTHORITY: Final = "-----BEGIN CERTIFICATE-----"


def front_proxy(**data: str) -> FrontProxy:
    keys = {f"requestheader-{key.replace('_', '-')}": text for key, text in data.items()}
    proxy = read_front_proxy(
        json.dumps({"data": {"requestheader-client-ca-file": AUTHORITY, **keys}}).encode()
    )
    assert proxy is not None
    return proxy


def certificate(name: str) -> dict[str, Any]:
    """Return a certificate in the format of `ssl`."""
    return {"subject": ((("organizationName", "x"),), (("commonName", name),))}


def test_missing_config_map_keys_use_the_defaults() -> None:
    proxy = front_proxy()

    assert proxy.user_headers == ("x-remote-user",)
    assert proxy.allows(certificate("anything"))


def test_only_certificates_with_allowed_names_are_accepted() -> None:
    proxy = front_proxy(allowed_names='["front"]')

    assert proxy.allows(certificate("front"))
    assert not proxy.allows(certificate("other"))
    assert not proxy.allows({})


def test_a_cluster_may_have_no_front_proxy() -> None:
    assert read_front_proxy(b'{"data":{}}') is None


UNREADABLE: Final = (
    b"{",
    b'{"data":[]}',
    b'{"data":{"requestheader-client-ca-file":"x","requestheader-allowed-names":"front"}}',
)


@pytest.mark.parametrize("text", UNREADABLE)
def test_malformed_config_map_is_rejected(text: bytes) -> None:
    with pytest.raises(MalformedObjectError):
        read_front_proxy(text)


def test_user_is_read_from_front_proxy_headers() -> None:
    headers = [
        (b"X-Remote-User", b"hpa"),
        (b"x-remote-group", b"a"),
        (b"x-remote-group", b"b"),
        (b"x-remote-extra-scopes%2fof", b"one"),
        (b"x-remote-extra-scopes%2Fof", b"two"),
        (b"x-remote-uid", b"7"),
        (b"x-other", b"z"),
    ]

    user = user_from_headers(front_proxy(), headers)

    assert user is not None
    assert (user.name, user.uid, user.groups) == ("hpa", "7", ("a", "b"))
    assert dict(user.extra)["scopes/of"]
    assert user_from_headers(front_proxy(), [(b"x-remote-group", b"system:masters")]) is None


@pytest.mark.parametrize(
    ("user", "groups"),
    [
        (UserInfo(name="a"), ("system:authenticated",)),
        (UserInfo(name="a", groups=("b",)), ("b", "system:authenticated")),
        (UserInfo(name="a", groups=("system:authenticated",)), ("system:authenticated",)),
        (UserInfo(name="a", groups=("system:unauthenticated",)), ("system:unauthenticated",)),
        (UserInfo(name="system:anonymous"), ()),
    ],
)
def test_authenticated_user_is_added_to_system_authenticated(
    user: UserInfo, groups: tuple[str, ...]
) -> None:
    assert user.as_authenticated().groups == groups


def test_token_review_yields_a_user_only_if_authenticated_and_named() -> None:
    user = {"username": "a", "uid": "1", "groups": ["g"], "extra": {"k": ["v"]}}
    good = json.dumps({"status": {"authenticated": True, "user": user}}).encode()

    assert token_review("t")["spec"] == {"token": "t"}
    assert read_token_review(good) == UserInfo(
        name="a", uid="1", groups=("g",), extra=(("k", ("v",)),)
    )
    assert read_token_review(b"{}") is None
    assert read_token_review(b'{"status":{"authenticated":true}}') is None
    with pytest.raises(MalformedObjectError):
        read_token_review(b"[")


def test_access_review_carries_all_user_info() -> None:
    user = UserInfo(name="a", uid="1", groups=("g",), extra=(("k", ("v",)),))

    non_resource = access_review(user, AccessAttributes(verb="get", path="/apis"))["spec"]
    resource = access_review(user, AccessAttributes(verb="get", group="x", resource="m"))["spec"]

    assert non_resource == {
        "user": "a", "uid": "1", "groups": ["g"], "extra": {"k": ["v"]},
        "nonResourceAttributes": {"path": "/apis", "verb": "get"},
    }  # fmt: skip
    assert resource["resourceAttributes"] == {"verb": "get", "group": "x", "resource": "m"}


@pytest.mark.parametrize(
    ("status", "is_allowed"),
    [
        ({"allowed": True}, True),
        ({"allowed": True, "denied": True}, False),
        ({"allowed": False}, False),
        ({}, False),
    ],
)
def test_access_is_allowed_only_if_allowed_and_not_denied(
    status: dict[str, bool], *, is_allowed: bool
) -> None:
    decision = read_access_review(json.dumps({"status": status}).encode())

    assert decision.is_allowed is is_allowed
