"""The status ConfigMap.

A new leader first writes its token here. One conditional write then verifies both that the writer
is the latest leader and that it has seen the latest status.
"""

from collections.abc import Awaitable, Callable
from typing import Final, TypeAlias

from msgspec.structs import replace

from springtide.edge.cluster import AlreadyExistsError, NotFoundError
from springtide.edge.cluster import errors as cluster_errors
from springtide.model.config_map import ConfigMap
from springtide.replicas.store.errors import StoreConflictError
from springtide.replicas.store.events import ABSENT, StatusDamaged, StatusRead
from springtide.replicas.store.fencing import FenceReason, StatusWrite, StoredStatus, check_fence
from springtide.replicas.store.kubernetes.config_map import StoreConfigMap
from springtide.replicas.wire.config_maps import read_status_map, status_data, token_data

TokenCheck: TypeAlias = Callable[[int], Awaitable[None]]
"""Raises StoreConflictError unless the token may write."""

TRIES_MAX: Final = 8
"""Attempts on write conflicts."""


class StatusMap(StoreConfigMap):
    async def token(self) -> int:
        """Return the highest token claimed so far."""
        return read_status_map(await self.read()).token

    async def claim(self, token: int) -> bool:
        """Fence off lower tokens; return False if an equal or higher one is stored."""
        for _ in range(TRIES_MAX):
            config = await self._read_or_create()
            if read_status_map(config).token >= token:
                return False
            if await self._try_patch(config, token_data(token)):
                return True
        raise _conflict_error()

    async def put(self, write: StatusWrite, check: TokenCheck) -> int:
        """Write the status and return its revision, or raise StoreConflictError.

        The lock is checked after the status is read, so a later takeover fails this write.
        """
        for _ in range(TRIES_MAX):
            config = await self._read_or_create(token=write.token)
            await check(write.token)
            current = read_status_map(config)
            token = current.token if write.token != ABSENT else ABSENT
            stored = StoredStatus(token=token, revision=current.revision, status=current.status)
            reason = check_fence(stored, write)
            if reason is not None:
                raise StoreConflictError(reason, f"The status was not written ({reason}).")
            data, revision = status_data(write.status, over=config)
            if await self._try_patch(config, data):
                return revision
        raise _conflict_error()

    async def _read_or_create(self, *, token: int = 0) -> ConfigMap:
        """Read the ConfigMap, creating it if necessary."""
        for _ in range(TRIES_MAX):
            existing = await self.read()
            if existing is not None:
                return existing
            data = {key: text for key, text in token_data(token).items() if text is not None}
            target = self._target
            config = ConfigMap(namespace=target.namespace, name=target.name, data=data)
            try:
                return await self._cluster.create_config_map(config)
            except AlreadyExistsError:
                continue
        raise _conflict_error()

    async def _try_patch(self, config: ConfigMap, data: dict[str, str | None]) -> bool:
        """Patch this resourceVersion; return False on conflict."""
        target = replace(self._target, uid=config.uid, version=config.version)
        try:
            await self._cluster.patch_data(target, data)
        except cluster_errors.ConflictError, NotFoundError:
            return False
        return True


def status_read(config: ConfigMap | None) -> StatusRead | StatusDamaged:
    current = read_status_map(config)
    if current.error:
        return StatusDamaged(why=current.error, revision=current.revision)
    return StatusRead(status=current.status, revision=current.revision)


def _conflict_error() -> StoreConflictError:
    message = f"Writing the status ConfigMap conflicted {TRIES_MAX} times in a row."
    return StoreConflictError(FenceReason.CHANGED, message)
