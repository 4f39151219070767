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
        problem = key_problem(key) or size_problem(key, text)
        if problem:
            raise StoreLimitError(problem)
        for _ in range(TRIES_MAX):
            config = await self.read()
            _check_capacity(config, key, text)
            written = await (
                self._try_create(key, text)
                if config is None
                else self._try_patch(config, key, text)
            )
            if written is not None:
                return version_number(written)
        message = f'Writing the value "{key.subkey}" conflicted {TRIES_MAX} times in a row.'
        raise StoreConflictError(FenceReason.CHANGED, message)

    async def _try_patch(self, config: ConfigMap, key: ValueKey, text: str) -> ConfigMap | None:
        """Patch this resourceVersion; return None on conflict."""
        if config.data.get(value_name(key), "") == text:
            return config
        target = replace(self._target, uid=config.uid, version=config.version)
        try:
            return await self._cluster.patch_data(target, value_data(key, text))
        except cluster_errors.ConflictError, NotFoundError:
            return None

    async def _try_create(self, key: ValueKey, text: str) -> ConfigMap | None:
        data = {name: value for name, value in value_data(key, text).items() if value is not None}
        config = ConfigMap(namespace=self._target.namespace, name=self._target.name, data=data)
        try:
            return await self._cluster.create_config_map(config)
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
    own_name = value_name(key)
    if own_name not in config.data and len(read_values(config, key.folder)) >= VALUES_MAX:
        raise StoreLimitError(folder_full_message(key))
    other_bytes = sum(
        len(f"{name}{value}".encode()) for name, value in config.data.items() if name != own_name
    )
    if other_bytes + len(f"{own_name}{text}".encode()) > MAP_BYTES_MAX:
        raise StoreLimitError(
            f"The ConfigMap {config.name} would exceed {MAP_BYTES_MAX} bytes; delete or shorten "
            "values."
        )
