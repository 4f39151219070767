"""The DeviceProfile controller.

Its host process supplies node events and leadership. Every replica keeps its caches current, so
that it can take over; only the leader writes.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final, Never

from springtide.apps.profiles.api_writer import ProfileApiWriter
from springtide.base.clock import WallClock
from springtide.edge.cluster import (
    PROFILES,
    Added,
    Cluster,
    Deleted,
    InformerEvent,
    TypedResource,
    Updated,
    WatchStatus,
)
from springtide.edge.json_log import Log, log_exception
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.profiles.verification import ProfileVerifier
from springtide.model.device_profile import StoredProfile
from springtide.model.node import Node
from springtide.wire.config.profiles import decode_stored_profile

TICK_S: Final = 1.0
"""Reconcile interval; changes within it are batched."""

_PROFILE: Final = TypedResource(PROFILES, decode_stored_profile)


class ProfileController:
    """Maintains profile status. `may_act` returns whether this replica leads and is synced."""

    def __init__(
        self,
        cluster: Cluster,
        families: Mapping[str, DeviceFamily],
        *,
        wall_clock: WallClock,
        component: str,
        request_timeout_s: float,
        log: Log,
    ) -> None:
        self.verifier = ProfileVerifier(families)
        self.writer = ProfileApiWriter(
            cluster, wall_clock, component=component, request_timeout_s=request_timeout_s, log=log
        )
        self.may_act: Callable[[], bool] = lambda: False
        self._cluster = cluster
        self._wall_clock = wall_clock
        self._log = log
        self._status = WatchStatus("profiles", log=log)
        self._is_active = False

    async def run(self) -> Never:
        """Watch and reconcile profiles until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._cluster.follow(_PROFILE, self._on_change))
            group.create_task(self._reconcile_loop())
        raise AssertionError("watches run until cancelled")

    def update_node(self, node: Node) -> None:
        """Handle a node update. Errors are logged, so they cannot stop the shared informer."""
        try:
            self.verifier.cache.update_node(node)
        except Exception as error:  # noqa: BLE001 - one node must not stop the watch
            log_exception(self._log, "profiles", error, node=node.name)

    def delete_node(self, name: str) -> None:
        """Handle a deleted node."""
        self.verifier.cache.delete_node(name)

    async def _on_change(self, change: InformerEvent[StoredProfile]) -> None:
        self._status.update(change)
        match change:
            case Added(record=profile) | Updated(record=profile):
                self.verifier.cache.update_profile(profile)
            case Deleted(key=name):
                self.verifier.cache.delete_profile(name)
            case _:
                pass

    async def _reconcile_loop(self) -> Never:
        while True:
            await asyncio.sleep(TICK_S)
            try:
                await self.reconcile()
            except Exception as error:  # noqa: BLE001 - retried on the next tick
                log_exception(self._log, "profiles", error)

    async def reconcile(self) -> None:
        """Reconcile once and wait for the resulting writes."""
        is_active = self._status.is_synced and self.may_act()
        if is_active != self._is_active:
            self._is_active = is_active
            self.verifier.set_leading(is_leading=is_active)
        commands = self.verifier.tick(now_s=self._wall_clock.unix_s())
        for failed in await self.writer.execute(commands, may_write=self.may_act):
            self.verifier.on_failure(failed)
