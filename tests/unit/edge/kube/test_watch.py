"""Splitting a chunked watch stream into lines."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.edge.cluster import MalformedApiResponseError
from springtide.edge.kube import watch
from springtide.edge.kube.watch import LineSplitter


@pytest.mark.exhaustive
@given(st.lists(st.binary().map(lambda line: line.replace(b"\n", b"")), max_size=9), st.data())
def test_lines_survive_arbitrary_chunking(lines: list[bytes], data: st.DataObject) -> None:
    stream = b"".join(line + b"\n" for line in lines)
    cuts = sorted(data.draw(st.lists(st.integers(0, len(stream)), max_size=9)))
    chunks = [stream[a:b] for a, b in zip([0, *cuts], [*cuts, len(stream)], strict=True)]
    splitter = LineSplitter("/pods")

    result = [line for chunk in chunks for line in splitter.feed(chunk)]

    assert result == [line for line in lines if line]
    assert not splitter.has_partial_line


def test_partial_line_is_detected() -> None:
    splitter = LineSplitter("/pods")

    assert list(splitter.feed(b"a\nb")) == [b"a"]
    assert splitter.has_partial_line


def test_oversized_line_raises() -> None:
    splitter = LineSplitter("/pods")
    chunk = b"x" * (watch.LINE_BYTES_MAX // 2 + 1)

    assert list(splitter.feed(chunk)) == []
    with pytest.raises(MalformedApiResponseError, match="more than 32 MiB for one object"):
        list(splitter.feed(chunk))
