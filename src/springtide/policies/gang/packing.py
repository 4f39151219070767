"""Chooses the network domains for new blocks of ranks, as MindCluster's Volcano plugin does.

Each function is a `blocks.Packing` once its keyword arguments are bound. Equal domains keep their
order.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from itertools import groupby, islice, repeat
from typing import Final

from msgspec.structs import replace

from springtide.policies.gang.blocks import Domain, Path

RACK_NODES: Final = 8
_INNER_FRAGMENT_WEIGHT: Final = 10


def smallest_first(domains: Sequence[Domain], _count: int) -> Iterator[Domain]:
    """Fill the domains with the fewest free nodes."""
    return _drain(sorted(domains, key=lambda domain: domain.free))


def largest_first(domains: Sequence[Domain], _count: int) -> Iterator[Domain]:
    """Fill the domains with the most free nodes."""
    return _drain(sorted(domains, key=lambda domain: -domain.free))


def keep_reserve(domains: Sequence[Domain], count: int, *, reserve: int) -> Iterator[Domain]:
    """Fill super pods up to their reserve, best fit first; then draw on the reserves in turn."""
    spare = {domain: _spare(domain, reserve) for domain in domains}
    by_remainder = sorted(domains, key=lambda domain: spare[domain][::-1])
    larger: list[Domain] = []
    for (blocks, _), equal in groupby(by_remainder, spare.__getitem__):
        if blocks > count:
            larger += equal
            continue
        for domain in equal:
            yield from repeat(domain, blocks)
            count -= blocks
    if larger:
        yield from repeat(min(larger, key=spare.__getitem__), count)
    while remaining := [domain for domain in domains if domain.capacity]:
        yield from sorted(
            remaining, key=lambda domain: (-spare[domain][1], spare[domain][0], -domain.free)
        )


def split_blocks(
    domains: Sequence[Domain], count: int, *, size: int, reserve: int
) -> Iterator[Domain]:
    """Place single ranks: in whole blocks of `size` while any fit, then in what is left over."""
    whole = {replace(coarse, size=size, capacity=coarse.free // size): coarse for coarse in domains}
    spare = {original: _spare(coarse, reserve) for coarse, original in whole.items()}
    for coarse in islice(keep_reserve(list(whole), count // size, reserve=reserve), count // size):
        coarse.take()
        yield from repeat(whole[coarse], size)

    def order(domain: Domain) -> tuple[int, ...]:
        blocks, rest = spare[domain]
        return rest < reserve, rest if rest < reserve else -rest, blocks, -domain.free

    yield from _drain(sorted(domains, key=order))


def near_service(
    domains: Sequence[Domain], _count: int, *, peers: Collection[Path]
) -> Iterator[Domain]:
    """Prefer the super pods of an inference service's other pods, then the emptiest."""
    return _repeat_best(
        domains, lambda domain: (not (domain.taken or domain.path in peers), -domain.free)
    )


def near_service_racks(
    domains: Sequence[Domain],
    _count: int,
    *,
    peers: Collection[Path],
    super_pods: Mapping[Path, int],
) -> Iterator[Domain]:
    """Prefer a service's racks, then its super pods, then those with the most idle racks."""
    while racks := [rack for rack in domains if rack.capacity]:
        used = {*peers, *(rack.path for rack in domains if rack.taken)}
        if shared := [rack for rack in racks if rack.path in used]:
            yield max(shared, key=lambda rack: rack.free)
            continue
        near = {super_pods[path] for path in used}
        idle, free = Counter[int](), Counter[int]()
        for rack in domains:
            idle[super_pods[rack.path]] += rack.free == RACK_NODES
            free[super_pods[rack.path]] += rack.free
        homes = {rack: super_pods[rack.path] for rack in racks}
        keys = {
            rack: (super_pod in near, idle[super_pod], rack.free, free[super_pod])
            for rack, super_pod in homes.items()
        }
        yield max(keys, key=keys.__getitem__)


def near_affine_pods(
    domains: Sequence[Domain], _count: int, *, peers: Counter[Path], reserve: int, spreads: bool
) -> Iterator[Domain]:
    """Keep the reserve, then prefer many affine pods, then the fullest or emptiest super pod."""
    return _repeat_best(
        domains,
        lambda domain: (
            domain.free - reserve < domain.size,
            -peers[domain.path] - domain.taken * domain.size,
            -domain.free if spreads else domain.free,
        ),
    )


def least_fragmented(
    domains: Sequence[Domain], count: int, *, reserves: Mapping[int | str, int]
) -> Iterator[Domain]:
    """Use up the subtrees that leave the least behind, then the smallest that takes the rest.

    Subtrees that already have blocks of the job come first. The reserved nodes of each level-1
    group, given by tree name, are released one by one if the others do not suffice.
    """
    max_reserve = min(reserves[domains[0].path[0]], max(len(domain.rows) for domain in domains))
    for reserve in range(max_reserve, -1, -1):
        larger = []
        sizes = {domain: _measure(domain, reserve) for domain in domains}
        for domain in sorted(domains, key=lambda domain: (not domain.taken, sizes[domain][::-1])):
            blocks = sizes[domain][0]
            if blocks > count and not domain.taken:
                larger.append(domain)
            else:
                yield from repeat(domain, blocks)
                count -= blocks
        if larger:
            yield from repeat(min(larger, key=sizes.__getitem__), count)


def least_fragmented_tree(
    domains: Sequence[Domain], _count: int, *, reserves: Mapping[int | str, int]
) -> Iterator[Domain]:
    """Choose the network tree with the fewest nodes outside whole blocks."""
    return _repeat_best(domains, lambda domain: _measure(domain, reserves[domain.path[0]])[1:])


def _drain(domains: Iterable[Domain]) -> Iterator[Domain]:
    for domain in domains:
        yield from repeat(domain, domain.capacity)


def _repeat_best(
    domains: Sequence[Domain], key: Callable[[Domain], tuple[int, ...]]
) -> Iterator[Domain]:
    while remaining := [domain for domain in domains if domain.capacity]:
        yield min(remaining, key=key)


def _spare(domain: Domain, reserve: int) -> tuple[int, int]:
    """Return the whole blocks and the further nodes that a super pod has beyond its reserve."""
    if domain.free < reserve:
        return 0, domain.free % domain.size
    return divmod(domain.free - reserve, domain.size)


def _measure(domain: Domain, reserve: int) -> tuple[int, int]:
    """Return how many more blocks a subtree takes without its reserves, and its fragmentation."""
    if not domain.children:
        return divmod(max(domain.free - reserve, 0), domain.size)
    inner = [_measure(child, reserve) for child in domain.children]
    blocks, rest = divmod(sum(count for count, _ in inner) * domain.children[0].size, domain.size)
    fragments = rest + _INNER_FRAGMENT_WEIGHT * sum(loss for _, loss in inner)
    return max(blocks - domain.taken, 0), fragments
