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
    """The profile cache. `fault` is the current watch error, if any."""

    def __init__(self, learn: ProfilesCallback, *, log: Log) -> None:
        self._learn = learn
        self._log = log
        self._profiles: dict[str, DeviceProfile] = {}
        self._published: tuple[DeviceProfile, ...] | None = None
        self._is_whole = False
        self.fault = ""

    async def run(self, follow: WatchProfiles) -> Never:
        """Watch until cancelled."""
        await follow(_PROFILE, self._on_change)
        raise AssertionError("watches run until cancelled")

    async def _on_change(self, change: InformerEvent[StoredProfile]) -> None:
        match change:
            case Added(record=stored) | Updated(record=stored):
                self._take(stored)
            case Deleted(key=key):
                self._profiles.pop(key, None)
            case Skipped(key=key, why=why):
                self._leave_out(key, why)
            case Interrupted(fault=fault):
                if not self.fault:
                    self._log("interrupted", is_fault=True, kind=_NAME, message=str(fault))
                self.fault = str(fault)
                # A cluster without the CRD has no profiles.
                self._is_whole |= isinstance(fault, NotServedError)
            case Synced():
                self._is_whole, self.fault = True, ""
            case Resumed():
                self.fault = ""
            case _:
                assert_never(change)
        await self._publish()

    def _take(self, stored: StoredProfile) -> None:
        if stored.profile is None:
            self._leave_out(stored.name, stored.fault)
        else:
            self._profiles[stored.name] = stored.profile

    def _leave_out(self, name: str, why: str) -> None:
        self._profiles.pop(name, None)
        self._log("skipped", is_fault=True, kind=_NAME, object=name, message=why)

    async def _publish(self) -> None:
        """Publish the profiles after the initial sync and after each effective change."""
        profiles = tuple(self._profiles[name] for name in sorted(self._profiles))
        if self._is_whole and profiles != self._published:
            self._published = profiles
            await self._learn(profiles)
