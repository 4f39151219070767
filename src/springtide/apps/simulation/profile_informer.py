"""Watches the DeviceProfiles of a cluster. An invalid one is ignored until it is fixed."""

from collections.abc import Awaitable, Callable
from typing import Final, Never, TypeAlias, assert_never

from springtide.edge.cluster import (
    PROFILES,
    Added,
    Deleted,
    InformerEvent,
    Interrupted,
    NotServedError,
    Resumed,
    Skipped,
    Synced,
    TypedResource,
    Updated,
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
    """The profile cache. `error` is the current watch error, if any."""

    def __init__(self, on_update: ProfilesCallback, *, log: Log) -> None:
        self._on_update = on_update
        self._log = log
        self._profiles: dict[str, DeviceProfile] = {}
        self._published: tuple[DeviceProfile, ...] | None = None
        self._is_synced = False
        self.error = ""

    async def run(self, watch: WatchProfiles) -> Never:
        """Watch until cancelled."""
        await watch(_PROFILE, self._on_change)
        raise AssertionError("watches run until cancelled")

    async def _on_change(self, change: InformerEvent[StoredProfile]) -> None:
        match change:
            case Added(record=stored) | Updated(record=stored):
                self._store(stored)
            case Deleted(key=key):
                self._profiles.pop(key, None)
            case Skipped(key=key, why=reason):
                self._skip(key, reason)
            case Interrupted(fault=error):
                if not self.error:
                    self._log("interrupted", is_fault=True, kind=_NAME, message=str(error))
                self.error = str(error)
                # A cluster without the CRD has no profiles.
                self._is_synced |= isinstance(error, NotServedError)
            case Synced():
                self._is_synced, self.error = True, ""
            case Resumed():
                self.error = ""
            case _:
                assert_never(change)
        await self._publish()

    def _store(self, stored: StoredProfile) -> None:
        if stored.profile is None:
            self._skip(stored.name, stored.error)
        else:
            self._profiles[stored.name] = stored.profile

    def _skip(self, name: str, reason: str) -> None:
        self._profiles.pop(name, None)
        self._log("skipped", is_fault=True, kind=_NAME, object=name, message=reason)

    async def _publish(self) -> None:
        """Publish the profiles after the initial sync and after each effective change."""
        profiles = tuple(self._profiles[name] for name in sorted(self._profiles))
        if self._is_synced and profiles != self._published:
            self._published = profiles
            await self._on_update(profiles)
