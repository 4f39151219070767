"""Writers of `stored/replicas.cluster.json.gz` and `stored/etcd.json`.

Three members are ordered down to two, and end without a drain while the third holds state. The
data is then trimmed to an upgrade in progress: `chat-0` is being replaced, `chat-2` was killed, and
`chat-1` lives on and leads.
"""

from tests.compat.checks.library import run_library
from tests.compat.harness.etcd import empty_etcd, read_all
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import write_json
from tests.compat.harness.objects import bound_pod, without
from tests.compat.harness.stored_clusters import store_objects


def write_kubernetes_store(workspace, path) -> None:
    pods = [member_pod(index) for index in range(3)]
    owner = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "chat", "namespace": "game", "uid": "uid-chat"},
        "spec": {"replicas": 3},
    }
    with fake_cluster(workspace, [*pods, owner]) as cluster:
        fault = run_library(workspace, "write", KUBECONFIG=cluster.kubeconfig)
        assert not fault, fault
        lease = cluster.all("Lease")[0]
        assert lease["spec"]["holderIdentity"].startswith("chat-1"), lease
        items = [pods[0], *without(cluster.all(), "chat-0", "chat-2")]
    store_objects(path, items, omitted_kinds=["Event"])


def write_etcd_store(workspace, path) -> None:
    with empty_etcd(workspace) as etcd:
        fault = run_library(workspace, "write", "etcd", ETCD=etcd.url)
        assert not fault, fault
        pairs = read_all(etcd)
    gone = ("chat-0-0", "chat-2-0")
    write_json(path, {key: value for key, value in pairs.items() if not key.endswith(gone)})


def member_pod(index) -> dict:
    labels = {"app": "chat", "apps.kubernetes.io/pod-index": str(index)}
    pod = bound_pod(f"chat-{index}", {}, "n", namespace="game", labels=labels, owner="chat")
    pod["status"]["podIP"] = f"127.0.0.{index + 1}"
    return pod
