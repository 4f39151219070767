"""The Kubernetes API client.

`connection` sends requests with the `credentials` of a kubeconfig, through a `pool` of HTTP
connections. `cluster` implements the `Cluster` protocol with an `informer` per watched kind, and
`dump` lists a whole cluster once.
"""

from springtide.edge.cluster.errors import (
    ApiServerError,
    ClusterError,
    ClusterUnreachableError,
    ForbiddenError,
    GoneError,
    KubeconfigError,
    NotServedError,
    UnauthorizedError,
)
from springtide.edge.kube.cluster import KubeCluster
from springtide.edge.kube.connection import ConnectionOptions, KubeConnection, connect
from springtide.edge.kube.credentials import context_namespace
from springtide.edge.kube.dry_run import dry_run_pods, dry_run_workloads
from springtide.edge.kube.dump import ClusterDump, NamespaceChooser, dump_cluster
from springtide.edge.kube.events import list_events
from springtide.edge.kube.factory import machine_timing, open_cluster
from springtide.edge.kube.impersonation import Impersonation
from springtide.edge.kube.informer import InformerTiming
from springtide.edge.kube.read_only import ReadOnlyWatcher, TokenReviews
from springtide.edge.kube.retry import ApiBackoff
from springtide.edge.kube.service_proxy import ServiceProxyRequest, get_via_proxy
from springtide.edge.kube.session import ClusterSession
from springtide.edge.kube.transport import ApiResponse
from springtide.edge.kube.watchdog import LeaseWatchdog

__all__ = [
    "ApiBackoff",
    "ApiResponse",
    "ApiServerError",
    "ClusterDump",
    "ClusterError",
    "ClusterSession",
    "ClusterUnreachableError",
    "ConnectionOptions",
    "ForbiddenError",
    "GoneError",
    "Impersonation",
    "InformerTiming",
    "KubeCluster",
    "KubeConnection",
    "KubeconfigError",
    "LeaseWatchdog",
    "NamespaceChooser",
    "NotServedError",
    "ReadOnlyWatcher",
    "ServiceProxyRequest",
    "TokenReviews",
    "UnauthorizedError",
    "connect",
    "context_namespace",
    "dry_run_pods",
    "dry_run_workloads",
    "dump_cluster",
    "get_via_proxy",
    "list_events",
    "machine_timing",
    "open_cluster",
]
