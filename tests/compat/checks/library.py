"""The replicas library reads what a release left in each store.

The scenario of that data is in `freezing/replica_stores.py`.
"""

from tests.compat.harness.etcd import stored_etcd
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of
from tests.compat.harness.stored_clusters import stored_objects

READS = "the library reads status, records, values, members and lock"


def run_library(workspace, mode, store="kubernetes", **placeholders):
    config = workspace.configure(fixtures_of("0.1.0.post1"), f"library-{store}", **placeholders)
    return workspace.program("uses_replicas.py", mode, config)


def library_reads_kubernetes(workspace, fixtures):
    with fake_cluster(workspace, stored_objects(fixtures, "replicas")) as cluster:
        output = run_library(workspace, "read", KUBECONFIG=cluster.kubeconfig)
    return {f"stored: in Kubernetes, {READS}": output}


def library_reads_etcd(workspace, fixtures):
    with stored_etcd(workspace, fixtures) as etcd:
        return {f"etcd: {READS}": run_library(workspace, "read", "etcd", ETCD=etcd.url)}
