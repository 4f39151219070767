"""Serves generated objects from a real API server, with the statuses and times that they have.

The objects go straight into etcd, which also takes a tenth of the time of creating them.
"""

from collections.abc import Iterable, Mapping
from itertools import batched
from urllib.request import urlopen

from msgspec.json import encode

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.npu_cluster import install_crd

_PUTS_PER_TRANSACTION = 100
_FOLDERS = {"Node": "minions", "Service": "services/specs", "StorageClass": "storageclasses"}
_CUSTOM_KINDS = (
    ("kueue.x-k8s.io/v1beta2", "ClusterQueue", "Cluster"),
    ("kueue.x-k8s.io/v1beta2", "ResourceFlavor", "Cluster"),
    ("kueue.x-k8s.io/v1beta2", "LocalQueue", "Namespaced"),
    ("kueue.x-k8s.io/v1beta2", "Workload", "Namespaced"),
    ("scheduling.x-k8s.io/v1alpha1", "PodGroup", "Namespaced"),
)


def install_crds(plane: ControlPlane) -> None:
    """Define the custom kinds of `realistic_cluster`."""
    for version, kind, scope in _CUSTOM_KINDS:
        install_crd(plane, version, kind, scope=scope)


def store(etcd_url: str, objects: Iterable[Object]) -> None:
    write_to_etcd(etcd_url, {_key(item): _as_stored(item) for item in objects})


def write_to_etcd(etcd_url: str, by_key: Mapping[str, Object]) -> None:
    for batch in batched(by_key.items(), _PUTS_PER_TRANSACTION, strict=False):
        puts = [{"requestPut": {"key": key.encode(), "value": encode(item)}} for key, item in batch]
        urlopen(f"{etcd_url}/v3/kv/txn", encode({"success": puts}), timeout=120).close()


def _key(item: Object) -> str:
    group, kind, metadata = item["apiVersion"].rpartition("/")[0], item["kind"], item["metadata"]
    folder = _FOLDERS.get(kind, f"{kind.lower()}s")
    if group.endswith(".x-k8s.io"):
        folder = f"{group}/{folder}"
    return "/".join(
        filter(None, ("/registry", folder, metadata.get("namespace"), metadata["name"]))
    )


def _as_stored(item: Object) -> Object:
    """The revision of its key is an object's resourceVersion."""
    return item | {"metadata": item["metadata"] | {"resourceVersion": ""}}
