"""The ConfigMap of the status: written only by who holds the latest token, over what it has seen.

The token of whoever won the lock is written here before anybody learns of it, so that one write of the API
server decides both questions at once: is this the latest leader, and has it seen the latest status.
"""

from collections.abc import Awaitable, Callable
from typing import Final, TypeAlias

from msgspec.structs import replace

from springtide.edge.cluster import AlreadyExistsError, NotFoundError
from springtide.edge.cluster import errors as cluster_faults
from springtide.model.config_map import ConfigMap
from springtide.replicas.store.errors import StoreConflictError
from springtide.replicas.store.events import ABSENT, StatusDamaged, StatusRead
from springtide.replicas.store.fencing import FenceReason, StatusWrite, StoredStatus, check_fence
from springtide.replicas.store.kubernetes.config_map import StoreConfigMap
from springtide.replicas.wire.config_maps import read_status_map, status_data, token_data

TokenCheck: TypeAlias = Callable[[int], Awaitable[None]]
"""Raises Conflict unless this token may write now."""

TRIES_MAX: Final = 8
"""So often something is written anew over what others have changed meanwhile."""


class StatusMap(StoreConfigMap):
    """One ConfigMap."""

    async def token(self) -> int:
        """Return the token of the latest leader that came so far."""
        return read_status_map(await self.read()).token

    async def claim(self, token: int) -> bool:
        """Keep everybody with a smaller token from writing; False if somebody has this one, or a larger one."""
        for _ in range(TRIES_MAX):
            config = await self._present()
            if read_status_map(config).token >= token:
                return False
            if await self._written(config, token_data(token)):
                return True
        raise _conflict_error()

    async def put(self, offer: StatusWrite, check: TokenCheck) -> int:
        """Write a status and return its revision, or raise Conflict, as `check` does for an old token.

        The lock is looked at after the status was read, so whoever takes it afterwards makes this write fail.
        """
        for _ in range(TRIES_MAX):
            config = await self._present(token=offer.token)
            await check(offer.token)
            kept = read_status_map(config)
            token = kept.token if offer.token != ABSENT else ABSENT
            stored = StoredStatus(token=token, revision=kept.revision, status=kept.status)
            reason = check_fence(stored, offer)
            if reason is not None:
                raise StoreConflictError(reason, f"The status was not written ({reason}).")
            data, revision = status_data(offer.status, over=config)
            if await self._written(config, data):
                return revision
        raise _conflict_error()

    async def _present(self, *, token: int = 0) -> ConfigMap:
        """Return it, created if it is not there."""
        for _ in range(TRIES_MAX):
            found = await self.read()
            if found is not None:
                return found
            data = {key: text for key, text in token_data(token).items() if text is not None}
            target = self._target
            made = ConfigMap(namespace=target.namespace, name=target.name, data=data)
            try:
                return await self._cluster.create_config_map(made)
            except AlreadyExistsError:
                continue
        raise _conflict_error()

    async def _written(self, config: ConfigMap, data: dict[str, str | None]) -> bool:
        """Write over this state of it; False if it has another one by now."""
        target = replace(self._target, uid=config.uid, version=config.version)
        try:
            await self._cluster.patch_data(target, data)
        except (cluster_faults.ConflictError, NotFoundError):
            return False
        return True


def status_read(config: ConfigMap | None) -> StatusRead | StatusDamaged:
    """Return what is told of a state of the ConfigMap."""
    kept = read_status_map(config)
    if kept.why:
        return StatusDamaged(why=kept.why, revision=kept.revision)
    return StatusRead(status=kept.status, revision=kept.revision)


def _conflict_error() -> StoreConflictError:
    words = f"The ConfigMap of the status was changed by others {TRIES_MAX} times in a row."
    return StoreConflictError(FenceReason.CHANGED, words)
