"""An API server's lists, whose items have no kind, decode as they do item by item."""

import gzip
import json
from collections import defaultdict
from pathlib import Path

import msgspec
import pytest

from springtide.wire.documents import decode
from springtide.wire.k8s.kinds import LIST_DECODER, list_decoder
from springtide.wire.source import InputSource

DUMP = Path(__file__).resolve().parents[2] / "recorded" / "cluster-dump" / "after.json.gz"


def assert_same_in_one_pass(pages):
    compact = [InputSource("c", msgspec.json.encode(page)) for page in pages]
    # A leading blank hides the list's head, and keeps the bytes of its items.
    padded = [InputSource("c", b" " + source.data) for source in compact]

    assert all(list_decoder(source.data) is LIST_DECODER for source in padded)
    assert decode(compact) == decode(padded)


@pytest.mark.exhaustive
def test_recorded_cluster_is_decoded_in_one_pass():
    items = defaultdict(list)
    for item in json.loads(gzip.decompress(DUMP.read_bytes()))["items"]:
        items[item.pop("kind"), item.pop("apiVersion")].append(item)
    pages = {
        kind: {"kind": f"{kind}List", "apiVersion": version, "items": objects}
        for (kind, version), objects in items.items()
    }

    for kind in ("Node", "Pod"):
        data = msgspec.json.encode(pages[kind])
        assert len(list_decoder(data).decode(data).items) == len(pages[kind]["items"]) > 0
    assert_same_in_one_pass(pages.values())


@pytest.mark.parametrize(
    ("kind", "version", "item"),
    [
        ("Pod", "v1", {"metadata": {"name": "p", "labels": 7}}),
        ("Pod", "v1", {"metadata": {"name": "p", "uid": "u", "labels": None}}),
        ("Pod", "v1", {"metadata": {"uid": "u"}}),
        ("Pod", "v1", {"kind": "Node", "metadata": {"name": "n"}}),
        ("Pod", "v1", {"apiVersion": "example.com/v1", "metadata": {"name": "p"}}),
        ("Job", "batch.volcano.sh/v1alpha1", {"metadata": {"name": "j"}}),
        ("PodGroup", "scheduling.volcano.sh/v1beta1", {"metadata": {"name": "g"}}),
    ],
)
def test_unusual_item_is_decoded_as_on_its_own(kind, version, item):
    assert_same_in_one_pass([{"kind": f"{kind}List", "apiVersion": version, "items": [item]}])
