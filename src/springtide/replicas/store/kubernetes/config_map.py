"""Base class for the store's ConfigMaps."""

from springtide.edge.cluster import CONFIG_MAP, Cluster, NotFoundError, ObjectRef
from springtide.model.config_map import ConfigMap


class StoreConfigMap:
    def __init__(self, cluster: Cluster, target: ObjectRef) -> None:
        self._cluster = cluster
        self._target = target

    async def read(self) -> ConfigMap | None:
        """Read the ConfigMap from the API server; return None if it does not exist."""
        try:
            return await self._cluster.read(
                CONFIG_MAP, self._target.name, namespace=self._target.namespace
            )
        except NotFoundError:
            return None
