"""Labels replica pods as leader or follower, so that a Service can select the leader.

The leader labels all replicas, because a former leader may be unable to relabel itself. The role
label and the replica selector are HAMi's.
"""

import asyncio
from typing import Final, Never

import msgspec

from springtide.apps.extender.api_writer import ApiWriter
from springtide.apps.extender.driver import SchedulerDriver
from springtide.base.annotations import SCHEDULER_ROLE
from springtide.edge.cluster import (
    PODS,
    Added,
    Cluster,
    Deleted,
    InformerEvent,
    TypedResource,
    Updated,
    WatchScope,
    WatchStatus,
)
from springtide.edge.json_log import Log
from springtide.engine.extender import PatchPod

ROLE: Final = SCHEDULER_ROLE
LEADER, FOLLOWER = "leader", "follower"
RESYNC_S: Final = 30.0
"""Interval at which labels that are still wrong are patched again."""


class _Metadata(msgspec.Struct, frozen=True):
    name: str = ""
    namespace: str = ""
    uid: str = ""
    labels: dict[str, str] = {}


class _Replica(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()


_REPLICAS: Final = TypedResource(PODS, msgspec.json.Decoder(_Replica).decode)


class RoleLabeler:
    def __init__(
        self,
        cluster: Cluster,
        driver: SchedulerDriver,
        writer: ApiWriter,
        *,
        pod_name: str,
        scope: WatchScope,
        log: Log,
    ) -> None:
        self._cluster = cluster
        self._driver = driver
        self._writer = writer
        self._pod_name = pod_name
        self._scope = scope
        self._status = WatchStatus("replicas", log=log)
        self._replicas: dict[str, _Metadata] = {}
        self._requested: dict[str, str] = {}

    async def run(self) -> Never:
        """Watch the replicas, and label them while leading."""
        self._driver.leader_callbacks.append(self._label)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._cluster.follow(_REPLICAS, self._on_event, scope=self._scope))
            group.create_task(self._resync())
        raise AssertionError("watches run until cancelled")

    async def _on_event(self, event: InformerEvent[_Replica]) -> None:
        self._status.update(event)
        match event:
            case Added(key=key, record=replica) | Updated(key=key, record=replica):
                self._replicas[key] = replica.metadata
                self._requested.pop(key, None)
            case Deleted(key=key):
                self._replicas.pop(key, None)
                self._requested.pop(key, None)
            case _:
                pass
        self._label()

    async def _resync(self) -> Never:
        while True:
            await asyncio.sleep(RESYNC_S)
            self._requested.clear()
            self._label()

    def _label(self) -> None:
        if not self._driver.is_leading:
            self._requested.clear()
            return
        for key, replica in self._replicas.items():
            role = LEADER if replica.name == self._pod_name else FOLLOWER
            if role in (replica.labels.get(ROLE), self._requested.get(key)):
                continue
            self._requested[key] = role
            self._writer.submit((_patch(replica, role),))


def _patch(replica: _Metadata, role: str) -> PatchPod:
    return PatchPod(
        uid=replica.uid,
        namespace=replica.namespace,
        name=replica.name,
        annotations={},
        labels={ROLE: role},
    )
