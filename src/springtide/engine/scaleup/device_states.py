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
            (family, empty_view(without_device_ids(found))) for family, found in inventories
        )
        self._states: Interner[DeviceState] = Interner((fresh,))
        self._ways: dict[tuple[int, PodClass], int] = {}
        self._columns: dict[str, DeviceColumns] = {}
        for family, view in fresh:
            columns = self._columns[family] = DeviceColumns(family, _FIRST_STATES)
            columns.set_row(FREE, view.inventory)

    def views(self, state: int) -> tuple[DeviceView, ...]:
        """Return one device view per family."""
        return tuple(view for _, view in self._states.values[state])

    def takers(self, states: Rows, pod_class: PodClass) -> Bool:
        """Return which states may fit one more pod. Only False is certain."""
        takes = np.ones(len(states), np.bool_)
        for ask in self._requests(pod_class):
            columns = self._columns.get(ask.family)
            if columns is None:
                return np.zeros(len(states), np.bool_)
            takes &= self._tables.families[ask.family].evaluate(ask, columns, states).fits
        return takes

    def walk(self, state: int, pod_class: PodClass, limit: int) -> list[int]:
        """Return `state` and its successors after placing up to `limit` pods."""
        states = [state]
        if not self._requests(pod_class):
            return states * (limit + 1)
        while len(states) <= limit:
            following = self._following(states[-1], pod_class)
            if following == _NO_TRANSITION:
                break
            states.append(following)
        return states

    def _requests(self, pod_class: PodClass) -> Sequence[PodDeviceRequest]:
        """Return the device requests that apply on these nodes."""
        if not pod_class.allows_plain_nodes:
            return pod_class.asks
        return [ask for ask in pod_class.asks if ask.family in self._columns]

    def _following(self, state: int, pod_class: PodClass) -> int:
        key = (state, pod_class)
        following = self._ways.get(key)
        if following is None:
            following = self._ways[key] = self._step(state, pod_class)
        return following

    def _step(self, state: int, pod_class: PodClass) -> int:
        views = dict(self._states.values[state])
        taken: FamilyShares = []
        for ask in self._requests(pod_class):
            view = views.get(ask.family)
            result = None if view is None else self._tables.place_on(ask, view)
            if view is None or result is None or isinstance(result, Rejection):
                return _NO_TRANSITION
            shares = self._tables.families[ask.family].shares(result, view.inventory)
            taken.append((ask.family, shares))
            views[ask.family] = view.plus(shares)
        return self._numbered(tuple(views.items()), state, taken)

    def _numbered(self, views: DeviceState, before: int, taken: FamilyShares) -> int:
        known = self._states.known(views)
        if known is not None:
            return known
        state = self._states.code(views)
        for columns in self._columns.values():
            if state == len(columns.inventory):
                columns.grow(2 * state)
            columns.copy_row(before, state)
        for family, shares in taken:
            self._columns[family].take(state, shares)
        return state
