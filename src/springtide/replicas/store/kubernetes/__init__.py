"""A store in a Kubernetes cluster: a workload's pods, ConfigMaps and a Lease in one namespace.

`store` is the port on these. `seat` is the own pod with its labels, `status`, `records` and `values` are the
ConfigMaps, `lock` is the Lease as `sighting` saw it. `hearing` is what watches have shown, `telling` what was
told of it, and `following` what goes on meanwhile. `deploy/replicas/rbac.yaml` has the rights that it needs: there is
none among them to scale anything.
"""

from springtide.replicas.store.kubernetes.config import KubernetesStoreConfig
from springtide.replicas.store.kubernetes.store import KubernetesStore
from springtide.replicas.store.kubernetes.timing import KubernetesStoreTiming

__all__ = ["KubernetesStore", "KubernetesStoreConfig", "KubernetesStoreTiming"]
