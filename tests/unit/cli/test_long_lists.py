"""A long List is read in parts, with the same result and the same errors as a short one."""

import gzip
import io
import json
import tracemalloc
from functools import partial

import pytest

from springtide.apps import snapshot
from springtide.cli.prices import PriceFlags
from springtide.edge import files
from springtide.wire.documents import decode
from springtide.wire.errors import DocumentError


def pod(index, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"p-{index}", "uid": str(index)},
        "spec": {"containers": [{"name": "c", "args": ["x" * (index % 7 * 300)]}], **spec},
    }


def listed(*last, indent=4, count=40):
    items = [*map(pod, range(count)), *last]
    return json.dumps({"apiVersion": "v1", "items": items, "kind": "List"}, indent=indent) + "\n"


UNNAMED = {"apiVersion": "v1", "kind": "Node", "metadata": {}}
SERVICE_ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "a"}}
DEPLOYMENT = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {"replicas": 2, "template": {"spec": {"containers": [{"name": "c", "image": "i"}]}}},
}
TEXTS = {
    "plain": listed(),
    "jq": listed(indent=2),
    "workload": listed(DEPLOYMENT, pod(50)),
    "unused kind": listed(SERVICE_ACCOUNT, pod(50), pod(51), UNNAMED),
    "invalid and duplicate objects": listed(pod(50, priority="high"), pod(1), UNNAMED),
    "item without a kind": listed({"metadata": {"name": "a"}}),
    "two lists": listed(UNNAMED) + listed(pod(50), UNNAMED),
    "YAML follows": listed() + "---\napiVersion: v1\nkind: Node\nmetadata: {}\n",
    "message follows": listed() + "Error from server (Forbidden): nodes is forbidden\n",
    "truncated": listed()[:-3000],
    "syntax error": listed().replace('"p-30"', "p-30"),
    "deeper item end": listed().replace('"30"\n            },', '"30"\n        },'),
}


@pytest.fixture(autouse=True)
def _short_chunks(monkeypatch):
    monkeypatch.setattr("springtide.edge.files.reader._CHUNK_BYTES", 700)
    monkeypatch.setattr("springtide.wire.stream._LOCATED_BYTES_MAX", 5000)


def outcome(sources, **options):
    try:
        decoded = decode(sources, **options)
    except DocumentError as error:
        return str(error)
    return decoded.pods, decoded.manifests, decoded.problems, decoded.counts, decoded.sources


@pytest.mark.sampled
@pytest.mark.parametrize("keeps_raws", [False, True])
@pytest.mark.parametrize("name", TEXTS)
def test_a_list_in_parts_is_decoded_like_the_whole(name, keeps_raws):
    data = TEXTS[name].encode()
    parts = files.read_lazily(["-"], io.BytesIO(data))
    whole = files.read(["-"], io.BytesIO(data))

    assert parts[0].rest is not None
    assert outcome(parts, keeps_raws=keeps_raws) == outcome(whole, keeps_raws=keeps_raws)


def saved(sources):
    try:
        return snapshot.run(sources, snapshot.SnapshotOptions())
    except DocumentError as error:
        return str(error)


@pytest.mark.sampled
@pytest.mark.parametrize("name", TEXTS)
def test_a_list_in_parts_gives_the_snapshot_of_the_whole(name):
    data = TEXTS[name].encode()
    parts = files.read_lazily(["-"], io.BytesIO(data))
    whole = files.read(["-"], io.BytesIO(data))

    assert saved(parts) == saved(whole)


@pytest.mark.exhaustive
@pytest.mark.parametrize("encode", [bytes, gzip.compress])
def test_the_text_of_a_long_list_is_never_in_memory_at_once(encode, tmp_path):
    data = listed(count=400).replace("x" * 300, "x" * 3000).encode()
    (path := tmp_path / "dump.json").write_bytes(encode(data))
    sizes = [0]

    tracemalloc.start()
    try:
        decoded = decode(
            files.read_lazily([str(path)], io.BytesIO(), lambda size: sizes.__setitem__(0, size))
        )
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert (len(decoded.pods), sizes) == (400, [len(data)])
    assert peak < len(data) / 2


def test_damage_at_the_end_of_a_compressed_list_is_reported():
    sources = files.read_lazily(["-"], io.BytesIO(gzip.compress(listed().encode())[:-4]))

    with pytest.raises(files.FileUnreadableError, match="invalid gzip data"):
        decode(sources)


@pytest.mark.parametrize("encode", [bytes, partial(gzip.compress, compresslevel=0)])
def test_a_long_file_that_is_no_price_list_is_not_read_to_its_end(encode, monkeypatch):
    data = encode(b"instance_type,price\n" + b"g5.xlarge,free\n" * 100_000)
    stdin = io.TextIOWrapper(io.BytesIO(data))
    monkeypatch.setattr("sys.stdin", stdin)

    with pytest.raises(DocumentError, match='line 2: price: "free" is not a price'):
        PriceFlags(prices="-").to_settings()
    assert stdin.buffer.tell() < len(data) / 2


def test_a_broken_long_list_in_a_directory_is_not_skipped(tmp_path):
    text = listed().replace('"Pod"', '"Event"', 30)
    (tmp_path / "dump.json").write_text(text[:-3000])

    with pytest.raises(DocumentError, match="truncated"):
        decode(files.read_lazily([str(tmp_path)], io.BytesIO()))
