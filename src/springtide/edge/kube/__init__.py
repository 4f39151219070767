"""A live cluster behind its API server.

`kubeconfig` finds out which cluster is meant, and `connection` asks it by the official client's
transport. `reading` reads a whole cluster once, by `listing` of each kind page by page, and writes
nothing; `services` asks a program that runs in it. `cluster` is the `Cluster` port, by an `informer` for
each kind that is followed, and `looking` what changes nothing. Importing it loads the client, which takes a
second: only what talks to a cluster does.
"""

from springtide.edge.cluster.errors import (
    ApiServerError,
    ClusterError,
    ClusterUnreachableError,
    ForbiddenError,
    GoneError,
    KubeconfigError,
    MalformedApiResponseError,
    NotServedError,
    ThrottledError,
)
from springtide.edge.kube.cluster import KubeCluster
from springtide.edge.kube.connection import (
    REQUEST_TIMEOUT_S,
    ConnectionOptions,
    KubeConnection,
    connect,
)
from springtide.edge.kube.dump import ClusterDump, dump_cluster
from springtide.edge.kube.informer import InformerTiming
from springtide.edge.kube.read_only import ReadOnlyWatcher, TokenReviews
from springtide.edge.kube.retry import ApiBackoff
from springtide.edge.kube.service_proxy import ServiceProxyRequest, get_via_proxy
from springtide.edge.kube.transport import ApiResponse
from springtide.edge.kube.watchdog import LeaseWatchdog

__all__ = [
    "REQUEST_TIMEOUT_S",
    "ApiBackoff",
    "ApiResponse",
    "ApiServerError",
    "ClusterDump",
    "ClusterError",
    "ClusterUnreachableError",
    "ConnectionOptions",
    "ForbiddenError",
    "GoneError",
    "InformerTiming",
    "KubeCluster",
    "KubeConnection",
    "KubeconfigError",
    "LeaseWatchdog",
    "MalformedApiResponseError",
    "NotServedError",
    "ReadOnlyWatcher",
    "ServiceProxyRequest",
    "ThrottledError",
    "TokenReviews",
    "connect",
    "dump_cluster",
    "get_via_proxy",
]
