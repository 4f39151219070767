"""Chooses how the preStop hook of a member reads its pod."""

import os
from functools import partial
from typing import TYPE_CHECKING

from springtide.edge.json_log import Log
from springtide.replicas.member.context import Identity
from springtide.replicas.member.prestop import ReadPod
from springtide.replicas.wire.config.entries import ReplicasDocument

if TYPE_CHECKING:
    from springtide.replicas.member.pod_client import PodClient


def pod_reader(document: ReplicasDocument, identity: Identity, log: Log) -> ReadPod | None:
    pod = pod_client(document, identity, log)
    return None if pod is None else pod.read_for_hook


def pod_client(document: ReplicasDocument, identity: Identity, log: Log) -> PodClient | None:
    """Return None outside Kubernetes. A member on etcd uses its pod's ServiceAccount."""
    entry = None if document.store is None else document.store.kubernetes
    is_in_pod = bool(identity.namespace and os.environ.get("KUBERNETES_SERVICE_HOST"))
    if entry is None and not is_in_pod:
        return None
    # Imported late: members outside Kubernetes do not need them.
    from springtide.edge import kube  # noqa: PLC0415
    from springtide.replicas.member.pod_client import PodClient  # noqa: PLC0415

    options = kube.ConnectionOptions()
    if entry is not None:
        options = kube.ConnectionOptions(kubeconfig=entry.kubeconfig, context=entry.context)
    return PodClient(
        partial(kube.open_cluster, options),
        name=identity.name,
        namespace=identity.namespace,
        log=log,
    )
