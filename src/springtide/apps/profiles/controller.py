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
    Interrupted,
    Skipped,
    Synced,
    TypedResource,
    Updated,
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
        calendar: WallClock,
        component: str,
        request_s: float,
        log: Log,
    ) -> None:
        self.verification = ProfileVerifier(families)
        self.performer = ProfileApiWriter(
            cluster, calendar, component=component, request_s=request_s, log=log
        )
        self.may_act: Callable[[], bool] = lambda: False
        self._cluster = cluster
        self._wall_clock = calendar
        self._log = log
        self._is_whole = False
        self._is_acting = False
        self._is_interrupted = False

    async def run(self) -> Never:
        """Watch and reconcile profiles until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._cluster.follow(_PROFILE, self._on_change))
            group.create_task(self._act())
        raise AssertionError("watches run until cancelled")

    def node_seen(self, node: Node) -> None:
        """Handle a node update. Errors are logged, so they cannot stop the shared informer."""
        try:
            self.verification.roster.node_seen(node)
        except Exception as error:  # noqa: BLE001 - one node must not stop the watch
            log_exception(self._log, "profiles", error, node=node.name)

    def node_gone(self, name: str) -> None:
        """Handle a deleted node."""
        self.verification.roster.node_gone(name)

    async def _on_change(self, change: InformerEvent[StoredProfile]) -> None:
        match change:
            case Added(record=profile) | Updated(record=profile):
                self.verification.roster.profile_seen(profile)
            case Deleted(key=name):
                self.verification.roster.profile_gone(name)
            case Skipped(key=key, why=why):
                self._log("skipped", is_fault=True, kind="profiles", object=key, message=why)
            case Interrupted(fault=fault):
                if not self._is_interrupted:
                    self._log("interrupted", is_fault=True, kind="profiles", message=str(fault))
                self._is_interrupted = True
            case Synced():
                self._is_whole, self._is_interrupted = True, False
            case _:
                pass

    async def _act(self) -> Never:
        while True:
            await asyncio.sleep(TICK_S)
            try:
                await self.turn()
            except Exception as error:  # noqa: BLE001 - retried on the next tick
                log_exception(self._log, "profiles", error)

    async def turn(self) -> None:
        """Reconcile once and wait for the resulting writes."""
        is_acting = self._is_whole and self.may_act()
        if is_acting != self._is_acting:
            self._is_acting = is_acting
            self.verification.lead(is_leading=is_acting)
        commands = self.verification.tick(now_s=self._wall_clock.unix_s())
        for failed in await self.performer.perform(commands, while_so=self.may_act):
            self.verification.failed(failed)
