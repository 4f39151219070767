"""Store backed by a workload's pods, ConfigMaps and a Lease in one namespace.

`watcher` fills the `watch_cache`, and `notifier` emits its changes. The required permissions, which
exclude scaling, are in `deploy/replicas/rbac.yaml`.
"""

from springtide.replicas.store.kubernetes.config import KubernetesStoreConfig
from springtide.replicas.store.kubernetes.store import KubernetesStore
from springtide.replicas.store.kubernetes.timing import KubernetesStoreTiming

__all__ = ["KubernetesStore", "KubernetesStoreConfig", "KubernetesStoreTiming"]
