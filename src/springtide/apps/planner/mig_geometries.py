"""Reports MIG cards that cannot be evaluated without HAMi's device configuration."""

from collections.abc import Iterator

from springtide.base.wording import joined
from springtide.model.ledger import Ledger
from springtide.model.problem import Problem
from springtide.vendors.nvidia import geometries, mig
from springtide.vendors.nvidia.config import FAMILY_NAME
from springtide.wire.documents import Input


def missing_geometries(found: Input, ledger: Ledger) -> Iterator[Problem]:
    """Yield one problem for all nodes whose cards depend on `knownMigGeometries`."""
    columns = ledger.devices.get(FAMILY_NAME)
    if found.device_config is not None or columns is None or columns.modes.known(mig.MODE) is None:
        return
    names = sorted(
        name
        for name, row in ledger.rows.items()
        if (inventory := columns.inventory_at(row))
        and any(map(geometries.uses_geometries, inventory.devices))
    )
    if names:
        first = f"Node/{names[0]}"
        yield Problem(
            source=found.sources.get(first, ""),
            object=first,
            message=f"{geometries.MISSING}. Add it to the input to evaluate {joined(names)}.",
            is_blocking=True,
        )
