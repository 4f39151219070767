"""Device headroom by repeated exact placement.

Rows whose devices and usage differ only in IDs have the same headroom, so only one of them is
simulated. The class tables cache the placements.
"""

from collections.abc import Iterator, Mapping

import numpy as np

from springtide.engine.headroom.rejections import RejectedRows
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Int64, Interner, Rows
from springtide.model.device import DeviceView, Inventory, without_device_ids
from springtide.model.ledger import Ledger
from springtide.model.rejection import Rejection

Views = Mapping[str, DeviceView]


class ExactHeadroom:
    """Computes exact device headroom. The ledger must not change during its lifetime."""

    def __init__(self, tables: ClassTables) -> None:
        self._tables = tables
        self._codes_by_family: dict[str, list[int]] = {}

    def compute(
        self, pod_class: PodClass, rows: Rows, limits: Int64, counts: Int64
    ) -> RejectedRows:
        """Write each row's headroom, up to its limit, to `counts`; yield device rejections."""
        for group in self._groups(pod_class, rows):
            group_rows = rows[group]
            views = {
                request.family: self._view(request.family, int(group_rows[0]))
                for request in pod_class.device_requests
            }
            count, rejection = self._fill(pod_class, views, int(limits[group].max()))
            counts[group_rows] = np.minimum(count, limits[group])
            full = group_rows[limits[group] > count]
            if rejection is not None and len(full):
                yield rejection, full

    def _fill(self, pod_class: PodClass, views: Views, limit: int) -> tuple[int, Rejection | None]:
        """Return how many pods fit, up to `limit`, and the rejection of the next one."""
        for count in range(limit):
            result = self._place_one(pod_class, views)
            if isinstance(result, Rejection):
                return count, result
            views = result
        return limit, None

    def _place_one(self, pod_class: PodClass, views: Views) -> Views | Rejection:
        after = dict(views)
        for request in pod_class.device_requests:
            view = after[request.family]
            result = self._tables.place_on(request, view)
            if isinstance(result, Rejection):
                return result
            family = self._tables.families[request.family]
            after[request.family] = view.plus(family.shares(result, view.inventory))
        return after

    def _groups(self, pod_class: PodClass, rows: Rows) -> Iterator[Rows]:
        """Yield groups of indices into `rows` that have the same device state."""
        if any(request.reads_ids for request in pod_class.device_requests):
            yield from (np.array([index], np.intp) for index in range(len(rows)))
            return
        states = [self._states(request.family) for request in pod_class.device_requests]
        groups: dict[tuple[int, ...], list[int]] = {}
        for index, row in enumerate(rows.tolist()):
            groups.setdefault(tuple(state[row] for state in states), []).append(index)
        yield from (np.array(group, np.intp) for group in groups.values())

    def _view(self, family: str, row: int) -> DeviceView:
        view = self._tables.ledger.view(row, family)
        assert view is not None
        return view

    def _states(self, family: str) -> list[int]:
        """Return a code for each row's device state."""
        codes = self._codes_by_family.get(family)
        if codes is None:
            codes = self._codes_by_family[family] = _state_codes(self._tables.ledger, family)
        return codes


def _state_codes(ledger: Ledger, family: str) -> list[int]:
    columns = ledger.devices[family]
    kinds: Interner[Inventory | None] = Interner((None,))
    kind_of = [kinds.code(_kind(inventory)) for inventory in columns.inventories.values]
    cells = (
        columns.memory_total, columns.memory_used, columns.cores_total, columns.cores_used,
        columns.slots_total, columns.slots_used, columns.model, columns.mode, columns.numa,
        columns.healthy, columns.cordoned, columns.opaque,
    )  # fmt: skip
    count = ledger.count
    matrix = np.concatenate([np.asarray(column[:count], np.int32) for column in cells], axis=1)
    states: Interner[object] = Interner()
    codes = []
    for row, values in enumerate(np.ascontiguousarray(matrix)):
        code = int(columns.inventory[row])
        kind = kind_of[code] if code >= 0 else -1
        occupied = (
            tuple(columns.occupied.get((row, position), ()) for position in range(columns.width))
            if columns.occupied
            else ()
        )
        codes.append(states.code((kind, values.tobytes(), occupied, columns.tenants.get(row))))
    return codes


def _kind(inventory: Inventory) -> Inventory | None:
    """Return the inventory without IDs, or None if the columns describe it fully."""
    devices = inventory.devices
    is_plain = not any(
        device.links
        or device.attributes
        or device.status
        or device.mig_profiles
        or device.network is not None
        for device in devices
    )
    ids = {device.id for device in devices}
    has_order = [device.index for device in devices] == list(range(len(devices)))
    return (
        None
        if is_plain and has_order and len(ids) == len(devices)
        else without_device_ids(inventory)
    )
