"""Scale-down in one pass, without timers or parallelism limits."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

import msgspec

from springtide.engine.scaledown.eligibility import EligibilityChecker, Utilization
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.model.overlay import Overlay


class Consolidation(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes to remove, in order, and why the others stay. `destinations` is by pod UID."""

    removed: Sequence[str]
    destinations: Mapping[str, str]
    unremovable: Mapping[str, Unremovable]
    utilization: Mapping[str, Utilization | None]
    added: Mapping[str, str] = {}
    """The group of each new node that must be running before the removals."""


@contextmanager
def consolidate(
    cluster: ScaleDownInput, options: ScaleDownOptions, now_s: float
) -> Iterator[tuple[Consolidation, RemovalSimulator]]:
    """Remove the most expensive, then the least used nodes first. The ledger is restored on exit."""
    ledger = cluster.tables.ledger
    checker = EligibilityChecker(cluster, options, now_s)
    used = {name: checker.utilization(name) for name in ledger.rows}
    staying = {name: Unremovable(why) for name in used if (why := checker.check(name))}

    def order(name: str) -> tuple[object, ...]:
        return -cluster.price_of(name), used[name], name

    overlay = Overlay(ledger)
    while True:
        candidates = sorted(used.keys() - staying.keys(), key=order)
        with overlay.trial():
            simulator = RemovalSimulator(cluster, overlay, options, now_s)
            unremovable = staying | dict(_remove_all(candidates, cluster, simulator))
            partial = {
                group
                for name, group in cluster.group_of.items()
                if name in unremovable and cluster.groups[group].group.is_zero_or_max
            }
            pinned = [name for name in candidates if cluster.group_of[name] in partial]
            if not pinned:
                result = Consolidation(
                    removed=[name for name in candidates if name not in unremovable],
                    destinations=simulator.destinations(),
                    unremovable=unremovable,
                    utilization=used,
                )
                yield result, simulator
                return
        # Start again without the atomic groups that cannot go as a whole.
        atomic = Unremovable(UnremovableReason.ATOMIC)
        staying |= {name: unremovable.get(name, atomic) for name in pinned}


def _remove_all(
    names: Sequence[str], cluster: ScaleDownInput, simulator: RemovalSimulator
) -> Iterator[tuple[str, Unremovable]]:
    """Yield the nodes that cannot be removed."""
    removed: Counter[str] = Counter()
    for name in names:
        group = cluster.groups[cluster.group_of[name]]
        check = simulator.rules.check(simulator.pods_on(name))
        if group.target - removed[group.name] <= group.group.min_size:
            yield name, Unremovable(UnremovableReason.MIN_SIZE)
        elif obstacle := check.obstacle or simulator.evacuate(name, check.pods):
            yield name, obstacle
        else:
            simulator.rules.consume(check.pods)
            removed[group.name] += 1
