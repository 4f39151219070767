"""A cached state graph of the devices on new nodes.

State 0 has all devices free. Each transition, from a state and a pod class to the next state, is
computed once by exact placement. Each state is also a row of device columns, so one vectorized call
filters many states. Templates with equal devices share a graph.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Bool, Interner, Rows
from springtide.model.device import (
    DeviceShare,
    DeviceView,
    Inventory,
    empty_view,
    without_device_ids,
)
from springtide.model.device_columns import DeviceColumns
from springtide.model.rejection import Rejection

DeviceState = tuple[tuple[str, DeviceView], ...]
FREE: Final = 0
_NO_TRANSITION: Final = -1
_FIRST_STATES: Final = 64

FamilyShares = list[tuple[str, tuple[DeviceShare, ...]]]


class DeviceStateGraph:
    """The states reached so far by new nodes with one inventory."""

    def __init__(self, inventories: Sequence[tuple[str, Inventory]], tables: ClassTables) -> None:
        self._tables = tables
        fresh = tuple(
            (family, empty_view(without_device_ids(inventory))) for family, inventory in inventories
        )
        self._states: Interner[DeviceState] = Interner((fresh,))
        self._transitions: dict[tuple[int, PodClass], int] = {}
        self._columns: dict[str, DeviceColumns] = {}
        for family, view in fresh:
            columns = self._columns[family] = DeviceColumns(family, _FIRST_STATES)
            columns.set_row(FREE, view.inventory)

    def views(self, state: int) -> tuple[DeviceView, ...]:
        """Return one device view per family."""
        return tuple(view for _, view in self._states.values[state])

    def may_fit(self, states: Rows, pod_class: PodClass) -> Bool:
        """Return which states may fit one more pod. Only False is certain."""
        fits = np.ones(len(states), np.bool_)
        for request in self._requests(pod_class):
            columns = self._columns.get(request.family)
            if columns is None:
                return np.zeros(len(states), np.bool_)
            fits &= self._tables.families[request.family].evaluate(request, columns, states).fits
        return fits

    def walk(self, state: int, pod_class: PodClass, limit: int) -> list[int]:
        """Return `state` and its successors after placing up to `limit` pods."""
        states = [state]
        if not self._requests(pod_class):
            return states * (limit + 1)
        while len(states) <= limit:
            next_state = self._next_state(states[-1], pod_class)
            if next_state == _NO_TRANSITION:
                break
            states.append(next_state)
        return states

    def _requests(self, pod_class: PodClass) -> Sequence[PodDeviceRequest]:
        """Return the device requests that apply on these nodes."""
        if not pod_class.allows_plain_nodes:
            return pod_class.device_requests
        return [request for request in pod_class.device_requests if request.family in self._columns]

    def _next_state(self, state: int, pod_class: PodClass) -> int:
        key = (state, pod_class)
        next_state = self._transitions.get(key)
        if next_state is None:
            next_state = self._transitions[key] = self._step(state, pod_class)
        return next_state

    def _step(self, state: int, pod_class: PodClass) -> int:
        views = dict(self._states.values[state])
        family_shares: FamilyShares = []
        for request in self._requests(pod_class):
            view = views.get(request.family)
            result = None if view is None else self._tables.place_on(request, view)
            if view is None or result is None or isinstance(result, Rejection):
                return _NO_TRANSITION
            shares = self._tables.families[request.family].shares(result, view.inventory)
            family_shares.append((request.family, shares))
            views[request.family] = view.plus(shares)
        return self._intern(tuple(views.items()), state, family_shares)

    def _intern(self, views: DeviceState, before: int, family_shares: FamilyShares) -> int:
        existing = self._states.find(views)
        if existing is not None:
            return existing
        state = self._states.code(views)
        for columns in self._columns.values():
            if state == len(columns.inventory):
                columns.grow(2 * state)
            columns.copy_row(before, state)
        for family, shares in family_shares:
            self._columns[family].add_usage(state, shares)
        return state
