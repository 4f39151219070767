"""Messages of etcd's JSON gateway.

Keys and values are base64, and 64-bit integers are strings. etcd omits zero values, so every field
has a default.
"""

from base64 import b64encode
from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias

import msgspec

from springtide.replicas.store.errors import StoreDataError

Fields: TypeAlias = Mapping[str, object]


DELETE: Final = "DELETE"


class ResponseHeader(msgspec.Struct, frozen=True, kw_only=True):
    cluster_id: str = ""
    revision: int = 0


class KeyValue(msgspec.Struct, frozen=True, kw_only=True):
    """A deleted key has no value and carries the revision of its deletion."""

    key: bytes = b""
    value: bytes = b""
    mod_revision: int = 0


class RangeResponse(msgspec.Struct, frozen=True, kw_only=True):
    """`count` covers the whole range, regardless of revision filters."""

    kvs: tuple[KeyValue, ...] = ()
    count: int = 0


class _Response(msgspec.Struct, frozen=True, kw_only=True):
    response_range: RangeResponse = RangeResponse()


class TxnResponse(msgspec.Struct, frozen=True, kw_only=True):
    """Has one response per operation of the executed branch."""

    header: ResponseHeader = ResponseHeader()
    succeeded: bool = False
    responses: tuple[_Response, ...] = ()

    @property
    def ranges(self) -> tuple[RangeResponse, ...]:
        return tuple(response.response_range for response in self.responses)


class LeaseResponse(msgspec.Struct, frozen=True, kw_only=True):
    """An expired lease has a TTL of 0."""

    id: int = msgspec.field(default=0, name="ID")
    ttl_s: int = msgspec.field(default=0, name="TTL")


class AuthenticateResponse(msgspec.Struct, frozen=True, kw_only=True):
    token: str = ""


class GatewayStatus(msgspec.Struct, frozen=True, kw_only=True):
    """An error, in `message` or `error`; streaming calls nest it in `error`."""

    message: str = ""
    error: str | GatewayStatus = ""

    @property
    def error_message(self) -> str:
        return self.message or (
            self.error if isinstance(self.error, str) else self.error.error_message
        )


class KeepAliveResponse(msgspec.Struct, frozen=True, kw_only=True):
    result: LeaseResponse = LeaseResponse()
    error: GatewayStatus | None = None


class KeyEvent(msgspec.Struct, frozen=True, kw_only=True):
    """`type` is empty for a put."""

    type: str = ""
    kv: KeyValue = KeyValue()


class WatchResponse(msgspec.Struct, frozen=True, kw_only=True):
    header: ResponseHeader = ResponseHeader()
    watch_id: int = 0
    created: bool = False
    canceled: bool = False
    cancel_reason: str = ""
    compact_revision: int = 0
    events: tuple[KeyEvent, ...] = ()


class WatchLine(msgspec.Struct, frozen=True, kw_only=True):
    result: WatchResponse | None = None
    error: GatewayStatus | None = None


def decode_response[T](body: bytes, response_type: type[T], path: str) -> T:
    """Decode a response, or raise StoreDataError."""
    try:
        return msgspec.json.decode(body, type=response_type, strict=False)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise StoreDataError(
            f"The response for {path} is not from etcd ({error}). Correct the endpoints."
        ) from error


def encode_request(fields: Fields) -> bytes:
    return msgspec.json.encode(fields)


def to_base64(data: str | bytes) -> str:
    return b64encode(data.encode() if isinstance(data, str) else data).decode()


def prefix_end(prefix: str) -> bytes:
    """Return the first key after all keys with this prefix."""
    data = prefix.encode()
    return data[:-1] + bytes([data[-1] + 1])


def key_range(key: str, *, is_prefix: bool) -> Fields:
    end = {"range_end": to_base64(prefix_end(key))} if is_prefix else {}
    return {"key": to_base64(key), **end}


def get(key: str, *, is_prefix: bool = False, since: int = 0) -> Fields:
    """Return a range operation for keys modified after revision `since`."""
    revision_filter = {"min_mod_revision": str(since + 1)} if since else {}
    return {"request_range": {**key_range(key, is_prefix=is_prefix), **revision_filter}}


def count(key: str) -> Fields:
    """Return an operation that counts the keys with this prefix."""
    return {"request_range": {**key_range(key, is_prefix=True), "count_only": True}}


def put(key: str, value: str | bytes, *, lease: int = 0) -> Fields:
    lease_field = {"lease": str(lease)} if lease else {}
    return {"request_put": {"key": to_base64(key), "value": to_base64(value), **lease_field}}


def delete(key: str) -> Fields:
    return {"request_delete_range": {"key": to_base64(key)}}


def has_revision(key: str, revision: int) -> Fields:
    """Return a comparison of the key's mod revision; 0 matches a missing key."""
    return {
        "key": to_base64(key),
        "target": "MOD",
        "mod_revision": str(revision),
        "result": "EQUAL",
    }


def has_lease(key: str, lease: int) -> Fields:
    return {"key": to_base64(key), "target": "LEASE", "lease": str(lease), "result": "EQUAL"}


def is_absent(key: str) -> Fields:
    return {"key": to_base64(key), "target": "CREATE", "create_revision": "0", "result": "EQUAL"}


def txn(
    then: Sequence[Fields], *, compare: Sequence[Fields] = (), otherwise: Sequence[Fields] = ()
) -> Fields:
    return {"compare": list(compare), "success": list(then), "failure": list(otherwise)}
