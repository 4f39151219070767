"""What etcd's JSON gateway is asked and answers: keys and values in base64, large numbers as texts.

Fields that are zero are left out by etcd, so every one has a default.
"""

from base64 import b64encode
from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias, TypeVar

import msgspec

from springtide.replicas.store.errors import StoreDataError

Fields: TypeAlias = Mapping[str, object]

T = TypeVar("T")

DELETE: Final = "DELETE"


class ResponseHeader(msgspec.Struct, frozen=True, kw_only=True):
    """Who answers, and as of which revision."""

    cluster_id: str = ""
    revision: int = 0


class KeyValue(msgspec.Struct, frozen=True, kw_only=True):
    """One key; one that was deleted has no value, and the revision of the deletion."""

    key: bytes = b""
    value: bytes = b""
    mod_revision: int = 0


class RangeResponse(msgspec.Struct, frozen=True, kw_only=True):
    """What a range has; `count` is all of it, whatever was asked for."""

    kvs: tuple[KeyValue, ...] = ()
    count: int = 0


class _Response(msgspec.Struct, frozen=True, kw_only=True):
    response_range: RangeResponse = RangeResponse()


class TxnResponse(msgspec.Struct, frozen=True, kw_only=True):
    """What came of a transaction: one response for each operation of the branch that was taken."""

    header: ResponseHeader = ResponseHeader()
    succeeded: bool = False
    responses: tuple[_Response, ...] = ()

    @property
    def found(self) -> tuple[RangeResponse, ...]:
        """Return what its reads found."""
        return tuple(each.response_range for each in self.responses)


class LeaseResponse(msgspec.Struct, frozen=True, kw_only=True):
    """A lease that was granted or kept; one that ran out has no time left."""

    id: int = msgspec.field(default=0, name="ID")
    ttl_s: int = msgspec.field(default=0, name="TTL")


class AuthenticateResponse(msgspec.Struct, frozen=True, kw_only=True):
    """What is shown instead of a password."""

    token: str = ""


class GatewayStatus(msgspec.Struct, frozen=True, kw_only=True):
    """Why something was not done, under one of two names; streaming calls nest it in `error`."""

    message: str = ""
    error: "str | GatewayStatus" = ""

    @property
    def words(self) -> str:
        """Return etcd's own words."""
        return self.message or (self.error if isinstance(self.error, str) else self.error.words)


class KeepAliveResponse(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to one keepalive."""

    result: LeaseResponse = LeaseResponse()
    error: GatewayStatus | None = None


class KeyEvent(msgspec.Struct, frozen=True, kw_only=True):
    """One change; that of a value has no type."""

    type: str = ""
    kv: KeyValue = KeyValue()


class WatchResponse(msgspec.Struct, frozen=True, kw_only=True):
    """One message of a watch."""

    header: ResponseHeader = ResponseHeader()
    watch_id: int = 0
    created: bool = False
    canceled: bool = False
    cancel_reason: str = ""
    compact_revision: int = 0
    events: tuple[KeyEvent, ...] = ()


class WatchLine(msgspec.Struct, frozen=True, kw_only=True):
    """One line of the stream."""

    result: WatchResponse | None = None
    error: GatewayStatus | None = None


def decode_response(body: bytes, kind: type[T], what: str) -> T:
    """Return an answer, or raise Malformed."""
    try:
        return msgspec.json.decode(body, type=kind, strict=False)
    except (msgspec.DecodeError, UnicodeDecodeError) as fault:
        raise StoreDataError(
            f"What came for {what} is no answer of etcd ({fault}). Correct the endpoints."
        ) from fault


def encode_request(fields: Fields) -> bytes:
    """Return what is sent."""
    return msgspec.json.encode(fields)


def to_base64(data: str | bytes) -> str:
    """Return a key or a value as it travels."""
    return b64encode(data.encode() if isinstance(data, str) else data).decode()


def prefix_end(prefix: str) -> bytes:
    """Return the first key that no longer begins with this."""
    data = prefix.encode()
    return data[:-1] + bytes([data[-1] + 1])


def key_range(key: str, *, is_prefix: bool) -> Fields:
    """Return a range of one key, or of all that begin with it."""
    end = {"range_end": to_base64(prefix_end(key))} if is_prefix else {}
    return {"key": to_base64(key), **end}


def get(key: str, *, is_prefix: bool = False, since: int = 0) -> Fields:
    """Return an operation that reads what is newer than a revision."""
    newer = {"min_mod_revision": str(since + 1)} if since else {}
    return {"request_range": {**key_range(key, is_prefix=is_prefix), **newer}}


def count(key: str) -> Fields:
    """Return an operation that counts what begins with a key."""
    return {"request_range": {**key_range(key, is_prefix=True), "count_only": True}}


def put(key: str, value: str | bytes, *, lease: int = 0) -> Fields:
    """Return an operation that writes."""
    held = {"lease": str(lease)} if lease else {}
    return {"request_put": {"key": to_base64(key), "value": to_base64(value), **held}}


def delete(key: str) -> Fields:
    """Return an operation that deletes."""
    return {"request_delete_range": {"key": to_base64(key)}}


def has_revision(key: str, revision: int) -> Fields:
    """Return a condition: nobody wrote the key since; 0 is a key that is not there."""
    return {
        "key": to_base64(key),
        "target": "MOD",
        "mod_revision": str(revision),
        "result": "EQUAL",
    }


def has_lease(key: str, lease: int) -> Fields:
    """Return a condition: the key is there, on this lease."""
    return {"key": to_base64(key), "target": "LEASE", "lease": str(lease), "result": "EQUAL"}


def is_absent(key: str) -> Fields:
    """Return a condition: there is no such key."""
    return {"key": to_base64(key), "target": "CREATE", "create_revision": "0", "result": "EQUAL"}


def txn(
    then: Sequence[Fields], *, compare: Sequence[Fields] = (), otherwise: Sequence[Fields] = ()
) -> Fields:
    """Return a transaction."""
    return {"compare": list(compare), "success": list(then), "failure": list(otherwise)}
