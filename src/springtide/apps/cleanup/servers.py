"""Finds out which servers are gone, and the Leases and ConfigMaps that they have kept.

Signs of life count in every namespace, so that a wrong `--namespace` cannot harm a running server.
"""

import asyncio
from collections.abc import Mapping, Sequence
from math import inf
from typing import Final

import msgspec

from springtide.base.timestamps import parse_timestamp
from springtide.edge.cluster import CONFIG_MAPS, LEASES, ObjectRef, WatchScope
from springtide.edge.kube import KubeCluster
from springtide.model.gang import VOLCANO_SCHEDULER
from springtide.state.marks import Server
from springtide.wire import autoscaler_status, gang_state
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.installation import Deployment
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAPS
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.metadata import LiveObject

LEASE_QUIET_S: Final = 15.0
"""A leader stops writing before its Lease has gone unrenewed for so long."""
STATUS_QUIET_S: Final = 90.0
"""A server without a Lease writes its status about once a minute."""
STOPPING_S: Final = 45.0
"""A server that still writes after this long is not one whose pods are being deleted."""


class Installation(msgspec.Struct, frozen=True, kw_only=True):
    """Where, and under which names, the servers have kept their state."""

    namespace: str
    scheduler_name: str
    status_config_map_name: str = ""


class Record(msgspec.Struct, frozen=True):
    """A server's Lease or ConfigMap. `beat` changes while the server runs.

    One that `is_shared` now has Cluster Autoscaler's status, beside keys of ours.
    """

    ref: ObjectRef
    data: Mapping[str, str]
    beat: str
    written_s: float
    is_shared: bool = False


class _LeaseSpec(Schema, frozen=True):
    renew_time: str | None = None


class _Stored(LiveObject, frozen=True):
    spec: _LeaseSpec = _LeaseSpec()
    data: dict[str, str] = msgspec.field(default_factory=dict)


def installed_servers(deployments: Sequence[Deployment]) -> dict[str, str]:
    """Return the Deployment of each component. One without replicas is only paused."""
    return {
        item.component: item.label
        for item in deployments
        if item.component and not (item.metadata.deletion_timestamp or item.is_stock_hami)
    }


async def settled_records(
    cluster: KubeCluster, server: Server, installation: Installation
) -> tuple[Sequence[Record], ObjectRef | None]:
    """Wait until a server has stopped writing. Return its records, and one that it still writes."""
    records, waited_s = await _records(cluster, server, installation), 0.0
    while beats := {item.beat for item in records if item.beat}:
        await asyncio.sleep(quiet_s := _quiet_s(records))
        records, waited_s = await _records(cluster, server, installation), waited_s + quiet_s
        written = next((item.ref for item in records if item.beat not in {"", *beats}), None)
        if written is None or waited_s > STOPPING_S:
            return records, written
    return records, None


def _quiet_s(records: Sequence[Record]) -> float:
    """A Lease speaks only for a status beside it that is not newer. Any other may be left over."""
    renewed_s = {r.ref.namespace: r.written_s for r in records if r.ref.resource == LEASES}
    is_elected = all(
        item.written_s <= renewed_s.get(item.ref.namespace, -inf) + LEASE_QUIET_S
        for item in records
        if item.beat
    )
    return LEASE_QUIET_S if is_elected else STATUS_QUIET_S


async def _records(
    cluster: KubeCluster, server: Server, installation: Installation
) -> list[Record]:
    if server is Server.EXTENDER:
        return []  # Its Lease is kube-scheduler's, and HAMi's chart uses the same one.
    if server is Server.GANG:
        name, keys = installation.scheduler_name, (gang_state.STATUS_KEY, gang_state.CACHE_KEY)
        records = [] if name == VOLCANO_SCHEDULER else await _named(cluster, LEASES, name)
        for key in keys:
            named = await _named(cluster, CONFIG_MAPS, gang_state.config_map_name(name, key))
            records += (item for item in named if key in item.data)
        return records
    records = await _named(cluster, LEASES, "springtide-autoscaler")
    for name in sorted({*STATUS_CONFIG_MAPS, installation.status_config_map_name} - {""}):
        records += map(_as_status, await _named(cluster, CONFIG_MAPS, name))
    return records


def _as_status(item: Record) -> Record:
    own = autoscaler_status.own_status(item.data, autoscaler_status.KEY)
    status = own or autoscaler_status.own_status(item.data, autoscaler_status.PAUSED_KEY)
    written_s = autoscaler_status.written_s(status) if status else 0.0
    beat = item.beat if own else item.data.get(autoscaler_status.PAUSED_KEY, "")
    return Record(item.ref, item.data, beat, written_s, is_shared=own is None)


async def _named(cluster: KubeCluster, resource: ApiResource, name: str) -> list[Record]:
    scope = WatchScope(fields=f"metadata.name={name}")
    return [
        Record(
            ObjectRef(resource=resource, namespace=meta.namespace, name=name, uid=meta.uid),
            item.data,
            meta.resource_version,
            parse_timestamp(item.spec.renew_time) or gang_state.written_s(item.data),
        )
        for item in await cluster.list_objects(resource, _Stored, scope)
        for meta in (item.metadata,)
    ]
