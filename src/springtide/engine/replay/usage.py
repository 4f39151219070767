"""Device and node utilization of a ledger."""

from collections.abc import Iterable

import msgspec

from springtide.model.ledger import Ledger


class FamilyUtilization(msgspec.Struct, frozen=True, kw_only=True):
    """Total and used devices, memory and cores of one family."""

    family: str
    devices: int
    in_use: int
    memory_mib: int
    memory_used_mib: int
    cores: int
    cores_used: int


def measure_usage(ledger: Ledger) -> tuple[FamilyUtilization, ...]:
    """Return the utilization of each family that has devices, sorted by name."""
    results = []
    for family, columns in sorted(ledger.devices.items()):
        rows = slice(ledger.count)
        slots, memory, cores = (
            columns.slots_used[rows],
            columns.memory_used[rows],
            columns.cores_used[rows],
        )
        in_use = (slots > 0) | (memory > 0) | (cores > 0)
        results.append(
            FamilyUtilization(
                family=family,
                devices=int(columns.count[rows].sum()),
                in_use=int(in_use.sum()),
                memory_mib=int(columns.memory_total[rows].sum()),
                memory_used_mib=int(memory.sum()),
                cores=int(columns.cores_total[rows].sum()),
                cores_used=int(cores.sum()),
            )
        )
    return tuple(usage for usage in results if usage.devices)


def rows_in_use(ledger: Ledger, uids: Iterable[str]) -> frozenset[int]:
    """Return the rows that hold any of these pods."""
    holdings = ledger.holdings
    return frozenset(holdings[uid].row for uid in uids if uid in holdings)
