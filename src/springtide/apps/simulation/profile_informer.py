"""Watches the DeviceProfiles of a cluster. An invalid one is ignored until it is fixed."""

from collections.abc import Awaitable, Callable
from typing import Final, Never, TypeAlias

from springtide.edge.cluster import (
    PROFILES,
    Added,
    Deleted,
    InformerEvent,
    Skipped,
    TypedResource,
    Updated,
    WatchStatus,
)
from springtide.edge.json_log import Log
from springtide.model.device_profile import DeviceProfile, StoredProfile
from springtide.wire.config.profiles import decode_stored_profile

WatchProfiles: TypeAlias = Callable[
    [TypedResource[StoredProfile], Callable[[InformerEvent[StoredProfile]], Awaitable[None]]],
    Awaitable[object],
]
"""Lists and watches until cancelled."""
ProfilesCallback: TypeAlias = Callable[[tuple[DeviceProfile, ...]], Awaitable[None]]
"""Receives all profiles after each change."""

_PROFILE: Final = TypedResource(PROFILES, decode_stored_profile)
_NAME: Final = "deviceprofiles"


class ProfileInformer:
    """The profile cache."""

    def __init__(self, on_update: ProfilesCallback, *, log: Log) -> None:
        self._on_update = on_update
        self._log = log
        self._profiles: dict[str, DeviceProfile] = {}
        self._published: tuple[DeviceProfile, ...] | None = None
        # A cluster without the CRD has no profiles.
        self.status = WatchStatus(_NAME, is_optional=True, log=log)

    async def run(self, watch: WatchProfiles) -> Never:
        """Watch until cancelled."""
        await watch(_PROFILE, self._on_change)
        raise AssertionError("watches run until cancelled")

    async def _on_change(self, change: InformerEvent[StoredProfile]) -> None:
        self.status.update(change)
        match change:
            case Added(record=stored) | Updated(record=stored):
                self._store(stored)
            case Deleted(key=key) | Skipped(key=key):
                self._profiles.pop(key, None)
            case _:
                pass
        await self._publish()

    def _store(self, stored: StoredProfile) -> None:
        if stored.profile is None:
            self._profiles.pop(stored.name, None)
            self._log(
                "skipped", is_fault=True, kind=_NAME, object=stored.name, message=stored.error
            )
        else:
            self._profiles[stored.name] = stored.profile

    async def _publish(self) -> None:
        """Publish the profiles after the initial sync and after each effective change."""
        profiles = tuple(self._profiles[name] for name in sorted(self._profiles))
        if self.status.is_synced and profiles != self._published:
            self._published = profiles
            await self._on_update(profiles)
