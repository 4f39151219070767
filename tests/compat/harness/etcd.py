"""A real etcd, empty or with the keys that a release wrote."""

from base64 import b64decode, b64encode
from contextlib import contextmanager

from tests.compat.harness.files import read_json
from tests.compat.harness.loopback import free_endpoint
from tests.compat.harness.prerequisites import require_etcd
from tests.compat.harness.stored_clusters import without_fields

ALL_KEYS = {"key": "AA==", "range_end": "AA=="}


@contextmanager
def empty_etcd(workspace):
    client, peer = free_endpoint(), free_endpoint()
    command = [
        require_etcd(),
        f"--data-dir={workspace.new_path('etcd')}",
        f"--listen-client-urls={client.url}",
        f"--advertise-client-urls={client.url}",
        f"--listen-peer-urls={peer.url}",
        f"--initial-advertise-peer-urls={peer.url}",
        f"--initial-cluster=default={peer.url}",
    ]
    with workspace.running(command, lambda: client.post("/v3/kv/range", ALL_KEYS).status == 200):
        yield client


@contextmanager
def stored_etcd(workspace, fixtures, *omitted):
    pairs = read_json(fixtures / "stored/etcd.json")
    if omitted:
        pairs = without_fields(pairs, *omitted)
    with empty_etcd(workspace) as etcd:
        for key, value in pairs.items():
            etcd.post("/v3/kv/put", {"key": encode(key), "value": encode(value)})
        yield etcd


def read_all(etcd) -> dict[str, str]:
    pairs = etcd.post("/v3/kv/range", ALL_KEYS).json()["kvs"]
    return {decode(pair["key"]): decode(pair.get("value", "")) for pair in pairs}


def encode(text: str) -> str:
    return b64encode(text.encode()).decode()


def decode(text: str) -> str:
    return b64decode(text).decode()
