"""Divides the devices that `usage` counts among inference, training, reserved and idle."""

from collections.abc import Mapping
from enum import IntEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.usage.accounts import NodeAccount
from springtide.apps.usage.report import CardState
from springtide.engine.placement.demand import Demands
from springtide.model.capacity_request import consumed_request
from springtide.model.notebooks import is_notebook
from springtide.model.pod import Pod
from springtide.state.capacity.bookings import booked_requests, with_virtual_pods
from springtide.state.gang_evictions import held_homes
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.table import TABLE

_KNOWN_KINDS: Final = frozenset({"Job", *(row.kind for row in TABLE)})


class Band(IntEnum):
    """From the bottom up, as in `tide.js`."""

    INFERENCE = 0
    TRAINING = 1
    RESERVED = 2
    IDLE = 3
    OTHER = 4


class NodeBands(msgspec.Struct, frozen=True, gc=False):
    """A node's `devices` by band, before any is reserved. The `consumers` use a booking."""

    account: NodeAccount
    devices: tuple[float, ...]
    preempted: tuple[Pod, ...]
    consumers: tuple[Pod, ...]


def node_bands(account: NodeAccount) -> NodeBands:
    pods = {holder.name: holder.charge.pod for holder in account.all_holders if holder.charge.pod}
    bands = {name: _band(pod) for name, pod in pods.items()}
    devices = [0.0] * len(Band)
    for card in account.cards:
        held = sum(card.parts)
        if card.state is CardState.IDLE:
            devices[Band.IDLE] += 1
        elif card.state is CardState.UNAVAILABLE or not held:
            devices[Band.OTHER] += 1
        else:
            # `usage` calls no part of a shared device idle, so its pods divide all of it.
            for share, part in zip(card.cell.shares, card.parts, strict=True):
                devices[bands.get(share.pod, Band.OTHER)] += part / held
    preempted = tuple(pod for pod in pods.values() if pod.is_preempted)
    consumers = tuple(filter(consumed_request, pods.values()))
    return NodeBands(account, tuple(devices), preempted, consumers)


def cluster_bands(decoded: DecodedInput, nodes: Mapping[str, NodeBands]) -> tuple[float, ...]:
    """Return the devices of each band."""
    rows = [node.devices for node in nodes.values()]
    devices = [sum(row[band] for row in rows) for band in Band]
    at_home = sum(nodes[name].devices[Band.IDLE] for name in held_homes(decoded) if name in nodes)
    devices[Band.RESERVED] = min(at_home + _booked(decoded, nodes), devices[Band.IDLE])
    devices[Band.IDLE] -= devices[Band.RESERVED]
    return tuple(round(amount, 3) for amount in devices)


def _band(pod: Pod) -> Band:
    # Kubeflow runs a notebook as a StatefulSet, which would make it a service.
    if is_notebook(pod):
        return Band.OTHER
    if pod.facts.is_service:
        return Band.INFERENCE
    # Volcano gives every pod a group, so that says nothing about a kind that is unknown.
    is_job = pod.owner.kind in _KNOWN_KINDS if pod.owner else bool(pod.gang_links)
    return Band.TRAINING if is_job else Band.OTHER


def _booked(decoded: DecodedInput, nodes: Mapping[str, NodeBands]) -> int:
    """Return the devices that booked requests hold for pods that are not bound yet."""
    requests = booked_requests(decoded)
    if not requests:
        return 0
    consumers = tuple(pod for node in nodes.values() for pod in node.consumers)
    virtual = with_virtual_pods(replace(decoded, pods=consumers, manifests=()), requests)
    demands = Demands(decoded.device_objects)
    return sum(demands.of(pod).count for pod in virtual.manifests)
