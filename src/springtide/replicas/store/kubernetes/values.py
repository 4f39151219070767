"""The ConfigMap of application values, created on the first write.

Writes are conditional on the resourceVersion, so that the total size limit holds.
"""

from typing import Final

from msgspec.structs import replace

from springtide.edge.cluster import AlreadyExistsError, NotFoundError
from springtide.edge.cluster import errors as cluster_errors
from springtide.model.config_map import ConfigMap
from springtide.replicas.model.values import (
    VALUES_MAX,
    ValueFolder,
    ValueKey,
    folder_full_message,
    key_problem,
    size_problem,
)
from springtide.replicas.store.errors import StoreConflictError, StoreDeniedError, StoreLimitError
from springtide.replicas.store.fencing import FenceReason
from springtide.replicas.store.kubernetes.config_map import StoreConfigMap
from springtide.replicas.wire.config_maps import read_values, value_data, value_name, version_number

TRIES_MAX: Final = 16
"""Attempts on write conflicts."""
MAP_BYTES_MAX: Final = 768 << 10
"""Total size of all values; the API server limits a ConfigMap to 1 MiB."""


class ValuesMap(StoreConfigMap):
    async def put(self, key: ValueKey, text: str) -> int:
        """Write a value, or delete it if `text` is empty; return the revision."""
        check_owned(key.folder)
        why = key_problem(key) or size_problem(key, text)
        if why:
            raise StoreLimitError(why)
        for _ in range(TRIES_MAX):
            config = await self.read()
            _check_capacity(config, key, text)
            made = await (
                self._created(key, text) if config is None else self._over(config, key, text)
            )
            if made is not None:
                return version_number(made)
        message = f'Writing the value "{key.subkey}" conflicted {TRIES_MAX} times in a row.'
        raise StoreConflictError(FenceReason.CHANGED, message)

    async def _over(self, config: ConfigMap, key: ValueKey, text: str) -> ConfigMap | None:
        """Patch this resourceVersion; return None on conflict."""
        if config.data.get(value_name(key), "") == text:
            return config
        target = replace(self._target, uid=config.uid, version=config.version)
        try:
            return await self._cluster.patch_data(target, value_data(key, text))
        except (cluster_errors.ConflictError, NotFoundError):
            return None

    async def _created(self, key: ValueKey, text: str) -> ConfigMap | None:
        data = {name: each for name, each in value_data(key, text).items() if each is not None}
        made = ConfigMap(namespace=self._target.namespace, name=self._target.name, data=data)
        try:
            return await self._cluster.create_config_map(made)
        except AlreadyExistsError:
            return None


def check_owned(folder: ValueFolder) -> None:
    """Raise StoreDeniedError for a folder shared between workloads."""
    if not folder.has_target:
        raise StoreDeniedError(
            f'"{folder.name}" is shared by several workloads, which the Kubernetes store does not '
            "support. Create the discovery with with_target=True, or use the etcd store."
        )


def _check_capacity(config: ConfigMap | None, key: ValueKey, text: str) -> None:
    if config is None or not text:
        return
    own = value_name(key)
    if own not in config.data and len(read_values(config, key.folder)) >= VALUES_MAX:
        raise StoreLimitError(folder_full_message(key))
    others = sum(len(f"{name}{each}".encode()) for name, each in config.data.items() if name != own)
    if others + len(f"{own}{text}".encode()) > MAP_BYTES_MAX:
        raise StoreLimitError(
            f"The ConfigMap {config.name} would exceed {MAP_BYTES_MAX} bytes; delete or shorten "
            "values."
        )
