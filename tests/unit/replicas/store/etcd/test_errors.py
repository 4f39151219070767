"""Error mapping across etcd versions."""

import pytest

from springtide.replicas.store import (
    StoreDataError,
    StoreDeniedError,
    StoreFault,
    StoreUnreachableError,
)
from springtide.replicas.store.etcd import errors
from springtide.replicas.store.etcd.errors import (
    AuthDisabledError,
    AuthTokenExpiredError,
    LeaseExpiredError,
    from_response,
    from_stream,
)


@pytest.mark.parametrize(
    ("status", "body", "kind"),
    [
        (401, b'{"error":"etcdserver: invalid auth token","code":16}', AuthTokenExpiredError),
        (
            400,
            b'{"code":3,"message":"etcdserver: user name is empty","details":[]}',
            AuthTokenExpiredError,
        ),
        (400, b'{"message":"etcdserver: revision of auth store is old"}', AuthTokenExpiredError),
        (404, b'{"message":"etcdserver: requested lease not found"}', LeaseExpiredError),
        (400, b'{"message":"etcdserver: authentication is not enabled"}', AuthDisabledError),
        (403, b'{"message":"etcdserver: permission denied"}', StoreDeniedError),
        (
            400,
            b'{"message":"authentication failed, invalid user ID or password"}',
            StoreDeniedError,
        ),
        (403, b'{"message":"not here"}', StoreDeniedError),
        (400, b'{"message":"etcdserver: key is not provided"}', StoreDataError),
        (503, b'{"message":"etcdserver: no leader"}', StoreUnreachableError),
        (429, b'{"message":"etcdserver: too many requests"}', StoreUnreachableError),
        (500, b'{"message":"etcdserver: corrupt cluster"}', StoreUnreachableError),
        (404, b"<html>", StoreDataError),
        (200, b"", StoreUnreachableError),
        (502, b"<html>", StoreUnreachableError),
    ],
)
def test_error_response_maps_to_its_exception_type(
    status: int, body: bytes, kind: type[StoreFault]
) -> None:
    assert type(from_response(status, body, "/v3/kv/txn", has_user=True)) is kind


def test_missing_user_error_names_the_settings() -> None:
    error = from_stream("etcdserver: user name is empty", has_user=False)

    assert type(error) is StoreDeniedError
    assert "Set user and passwordFile" in str(error)


def test_an_expired_token_is_recognized_in_the_error_of_a_streaming_call():
    body = b'{"error":{"code":16,"message":"etcdserver: invalid auth token"}}'

    assert isinstance(
        errors.from_response(401, body, "/v3/lease/keepalive", has_user=True),
        errors.AuthTokenExpiredError,
    )
