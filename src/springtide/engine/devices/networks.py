"""Selection and scoring of devices by the interconnect (`Device.network`) that they share."""

from collections.abc import Iterable, Sequence
from itertools import chain

from springtide.model.device import Device


def group_by_network(
    devices: Sequence[Device], positions: Iterable[int]
) -> tuple[list[list[int]], list[int]]:
    """Return the positions of each network in order of network ID, and those without one."""
    groups: dict[int, list[int]] = {}
    others: list[int] = []
    for position in positions:
        network = devices[position].network
        (others if network is None else groups.setdefault(network, [])).append(position)
    return [groups[network] for network in sorted(groups)], others


def nearest(devices: Sequence[Device], collected: Sequence[int], count: int) -> list[int]:
    """Select up to `count` of the positions, starting with the largest networks."""
    if count == 1 or len(collected) <= count:
        return list(collected[:count])
    groups, others = group_by_network(devices, collected)
    return [*chain(*sorted(groups, key=len, reverse=True)), *others][:count]


def closeness(networks: Sequence[int | None]) -> float:
    """Return the fraction of the devices that is in the most frequent network."""
    return max(map(networks.count, networks)) / len(networks)


def locality(devices: Sequence[Device], chosen: Sequence[Sequence[int]]) -> float:
    """Return the total `closeness` of these selections, or 0 if any device has no network."""
    networks = [[devices[position].network for position in selection] for selection in chosen]
    return 0.0 if None in chain(*networks) else sum(map(closeness, networks))
