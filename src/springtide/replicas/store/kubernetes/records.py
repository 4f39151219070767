"""The ConfigMap of protection records, one key per member index.

It has no owner, so it outlives all pods. It is separate from the status to avoid write conflicts.
"""

from typing import Final

from msgspec.structs import replace

from springtide.edge.cluster import AlreadyExistsError, NotFoundError
from springtide.edge.cluster import errors as cluster_errors
from springtide.model.config_map import ConfigMap
from springtide.replicas.model.member import ProtectionRecord
from springtide.replicas.store.errors import StoreConflictError
from springtide.replicas.store.fencing import FenceReason
from springtide.replicas.store.kubernetes.config_map import StoreConfigMap
from springtide.replicas.wire.config_maps import read_records, record_data

TRIES_MAX: Final = 8
"""Attempts on write conflicts."""


class RecordsMap(StoreConfigMap):
    async def put(self, index: int, record: ProtectionRecord) -> None:
        """Write a record unconditionally."""
        for _ in range(TRIES_MAX):
            if await self._try_patch(index, record) or await self._try_create(index, record):
                return
        raise _conflict_error(index)

    async def delete(self, index: int, boot: str) -> None:
        """Delete the record only if it belongs to `boot`."""
        for _ in range(TRIES_MAX):
            config = await self.read()
            existing = read_records(config).get(index)
            if config is None or existing is None or existing.boot != boot:
                return
            target = replace(self._target, uid=config.uid, version=config.version)
            try:
                await self._cluster.patch_data(target, record_data(index, None))
            except cluster_errors.ConflictError:
                continue
            except NotFoundError:
                pass
            return
        raise _conflict_error(index)

    async def _try_patch(self, index: int, record: ProtectionRecord) -> bool:
        try:
            await self._cluster.patch_data(self._target, record_data(index, record))
        except cluster_errors.ConflictError, NotFoundError:
            # Even an unconditional patch can conflict under heavy contention.
            return False
        return True

    async def _try_create(self, index: int, record: ProtectionRecord) -> bool:
        data = {key: text for key, text in record_data(index, record).items() if text is not None}
        config = ConfigMap(namespace=self._target.namespace, name=self._target.name, data=data)
        try:
            await self._cluster.create_config_map(config)
        except AlreadyExistsError:
            return False
        return True


def _conflict_error(index: int) -> StoreConflictError:
    message = f"Writing the record of index {index} conflicted {TRIES_MAX} times in a row."
    return StoreConflictError(FenceReason.CHANGED, message)
