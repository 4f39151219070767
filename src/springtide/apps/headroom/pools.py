"""Groups nodes into pools by node group, label value or device type."""

from collections.abc import Container, Sequence
from typing import Final

import msgspec
import numpy as np

from springtide.apps.headroom.plain_devices import capacity_units
from springtide.base.errors import SpringtideError
from springtide.base.suggestions import closest_match
from springtide.engine.templates.builder import group_nodes
from springtide.model.columns import Interner, Rows
from springtide.model.ledger import Ledger
from springtide.model.node_group import NodeGroup
from springtide.state.usage.dra_devices import DraDevices

GROUP: Final = "group"
DEVICES: Final = "devices"
INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
NO_GROUP: Final = "(no group)"
NO_LABEL: Final = "(no label)"
NO_DEVICES: Final = "(no devices)"


class UnknownLabelError(SpringtideError):
    """No node has the label to group by."""

    def __init__(self, label: str, known: Sequence[str]) -> None:
        longer = (name for name in known if name.endswith(f"/{label}"))
        close = next(longer, None) or closest_match(label, known)
        hint = f" Did you mean {close}?" if close else " See kubectl get nodes --show-labels."
        super().__init__(f"--by {label}: no node has this label.{hint}")


class PoolAssignment(msgspec.Struct, frozen=True, kw_only=True):
    """The pool names and each row's pool index. `by` is the grouping key."""

    by: str
    names: tuple[str, ...]
    of_row: Rows


def assign_pools(
    ledger: Ledger, groups: Sequence[NodeGroup], *, by: str = "", dra: DraDevices | None = None
) -> PoolAssignment:
    """Group by `by`, or else by node group, instance type or device type.

    Raises `UnknownLabelError` if no node has the label.
    """
    if by == GROUP or (not by and groups):
        return _index(GROUP, _groups(ledger, groups), order=[group.name for group in groups])
    labelled = any(INSTANCE_TYPE in node.labels for node in ledger.nodes)
    if by == DEVICES or (not by and not labelled):
        plain = [(kind.type, set(rows)) for kind, rows in capacity_units(ledger).items()]
        for (_, name), cards in dra.by_type.items() if dra else ():
            plain.append((name, {row for row, _ in cards}))
        return _index(DEVICES, [_types(ledger, row, plain) for row in range(ledger.count)])
    label = by or INSTANCE_TYPE
    known = {key for node in ledger.nodes for key in node.labels}
    if ledger.count and label not in known:
        raise UnknownLabelError(label, (GROUP, DEVICES, *sorted(known)))
    return _index(label, [node.labels.get(label, NO_LABEL) for node in ledger.nodes])


def _index(by: str, name_of_row: Sequence[str], order: Sequence[str] = ()) -> PoolAssignment:
    names: Interner[str] = Interner()
    for name in filter(set(name_of_row).__contains__, order):
        names.code(name)
    of_row = np.array([names.code(name) for name in name_of_row], np.intp)
    return PoolAssignment(by=by, names=tuple(names.values), of_row=of_row)


def _groups(ledger: Ledger, groups: Sequence[NodeGroup]) -> list[str]:
    owners: dict[str, str] = {}
    for group in groups:
        for node in group_nodes(group, ledger.nodes):
            owners.setdefault(node.name, group.name)
    return [owners.get(node.name, NO_GROUP) for node in ledger.nodes]


def _types(ledger: Ledger, row: int, plain: Sequence[tuple[str, Container[int]]]) -> str:
    types = [
        device.type or columns.family
        for columns in ledger.devices.values()
        if (inventory := columns.inventory_at(row)) is not None
        for device in inventory.devices
    ]
    types += [name for name, rows in plain if row in rows]
    return " + ".join(sorted(set(types))) or NO_DEVICES
