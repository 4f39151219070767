"""Store backed by the JSON gateway of etcd 3.4 or later.

`watcher` fills the `watch_cache`, and `notifier` emits its changes. `membership` and `lock` use
leases. The key layout is in `replicas.wire.etcd_keys`.
"""

from springtide.replicas.store.etcd.config import EtcdConfig, EtcdTiming
from springtide.replicas.store.etcd.store import EtcdStore

__all__ = ["EtcdConfig", "EtcdStore", "EtcdTiming"]
