"""Parsing a chunked etcd watch stream."""

import asyncio
from collections.abc import AsyncIterator
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.replicas.store import StoreDataError, StoreDeniedError
from springtide.replicas.store.etcd.watcher import CompactedError, parse_watch_line, split_lines

COMPACTED = (
    b'{"result":{"canceled":true,"cancel_reason":"mvcc: required revision has been compacted"}}'
)
LINES = [b'{"result":{"created":true}}', b"{}", b'{"result":{"watch_id":"2"}}']


async def chunks_of(data: bytes, cuts: list[int]) -> AsyncIterator[bytes]:
    ends = sorted({0, len(data), *(cut % len(data) for cut in cuts)})
    for start, end in pairwise(ends):
        yield data[start:end]


@given(st.lists(st.integers(0, 1000), max_size=20))
def test_lines_are_reassembled_from_any_chunking(cuts: list[int]) -> None:
    data = b"".join(line + b"\n\n" for line in LINES)

    async def read() -> list[bytes]:
        return [line async for line in split_lines(chunks_of(data, cuts))]

    assert asyncio.run(read()) == LINES


@pytest.mark.parametrize(
    ("line", "kind"),
    [
        (b'{"result":{"canceled":true,"compact_revision":"7"}}', CompactedError),
        (COMPACTED, CompactedError),
        (
            b'{"result":{"canceled":true,"cancel_reason":"etcdserver: permission denied"}}',
            StoreDeniedError,
        ),
        (b'{"error":{"message":"etcdserver: permission denied"}}', StoreDeniedError),
        (b"{}", StoreDataError),
        (b"<html>", StoreDataError),
    ],
)
def test_line_that_ends_a_watch_raises_the_matching_error(
    line: bytes, kind: type[Exception]
) -> None:
    with pytest.raises(kind):
        parse_watch_line(line, has_user=False)


def test_large_numbers_and_keys_are_read() -> None:
    line = (
        b'{"result":{"header":{"cluster_id":"14841639068965178418","revision":"9"},"watch_id":"3",'
        b'"events":[{"kv":{"key":"Zm9v","value":"YmFy","mod_revision":"9","version":"1"}},'
        b'{"type":"DELETE","kv":{"key":"Zm9v","mod_revision":"10"}}]}}'
    )

    response = parse_watch_line(line, has_user=False)

    assert (response.watch_id, response.header.revision) == (3, 9)
    assert [event.type for event in response.events] == ["", "DELETE"]
    assert response.events[0].kv.key == b"foo"
    assert response.events[0].kv.value == b"bar"
