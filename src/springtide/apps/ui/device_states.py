"""Adds to each node's devices what `usage` has found out about them."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import asdict, replace

from springtide.apps.usage.accounts import Holder, NodeAccount
from springtide.apps.usage.cards import Card
from springtide.apps.usage.devices import NodeCells, name_order
from springtide.apps.usage.measured import wording
from springtide.apps.usage.report import CardState, WasteKind
from springtide.apps.usage.samples.readings import Reading
from springtide.state.usage.records import DeviceState

_PLAIN_STATES: Final = {
    DeviceState.ALLOCATED: CardState.RUNNING,
    DeviceState.IDLE: CardState.IDLE,
    DeviceState.UNAVAILABLE: CardState.UNAVAILABLE,
}
"""The state of a device without a finding, which the page's `data.js` fills in."""


class HolderFinding(msgspec.Struct, frozen=True, kw_only=True, array_like=True, gc=False):
    """The holder of one share. Its `owner` has an item of the kind `waste` that counts the device."""

    owner: str
    waste: WasteKind | None
    problem: str
    remedy: str


class DeviceUse(msgspec.Struct, frozen=True, kw_only=True, array_like=True, gc=False):
    """What was measured on a device. Unless it `is_certain`, that may be another of the node's.

    `peak` is from 0 to 1, and None if it has not worked. An unknown `memory_mib` is 0.
    """

    work: str
    peak: float | None
    memory_used_mib: int | None
    memory_mib: int
    is_certain: bool


class DeviceFinding(msgspec.Struct, frozen=True, kw_only=True, array_like=True, gc=False):
    """What a device's cell does not show. There is one of the `holders` for each of its shares."""

    state: CardState
    is_disputed: bool
    holders: Sequence[HolderFinding]
    use: DeviceUse | None


class NodeFindings(NodeCells, frozen=True, kw_only=True):
    """A node with the findings on some of its devices, by index."""

    findings: Mapping[int, DeviceFinding]


class NodeAnnotator:
    """Lists the nodes of successive states of a cluster, reading only the accounts that are new."""

    def __init__(self) -> None:
        self._last: dict[str, tuple[NodeAccount, NodeCells]] = {}

    def nodes(self, cells: Sequence[NodeCells], accounts: Sequence[NodeAccount]) -> list[NodeCells]:
        """Return all nodes by name, also those without an account."""
        by_name, current = {node.name: node for node in cells}, {}
        for account in accounts:
            name = account.usage.name
            entry = self._last.get(name)
            # The counter returns the same account for as long as the node is unchanged.
            if entry is None or entry[0] is not account:
                entry = account, _with_findings(by_name[name], account)
            current[name], by_name[name] = entry, entry[1]
        self._last = current
        return sorted(by_name.values(), key=lambda node: name_order(node.name))


def states_by_model(accounts: Sequence[NodeAccount]) -> dict[str, dict[CardState, float]]:
    """Return how many devices of each model are in each state that occurs."""
    models = defaultdict[str, defaultdict[CardState, float]](lambda: defaultdict(float))
    for account in accounts:
        for model, totals in account.models.items():
            for state, amount in totals.states.items():
                models[model][state] += amount.devices
    return {
        model: {state: round(devices, 3) for state, devices in states.items() if devices}
        for model, states in models.items()
    }


def _with_findings(node: NodeCells, account: NodeAccount) -> NodeCells:
    holders, findings = {holder.name: holder for holder in account.holders}, {}
    for index, card in enumerate(account.cards):
        own = [holders[share.pod] for share in card.cell.shares]
        is_plain = card.state is _PLAIN_STATES[card.cell.state] and card.reading is None
        if is_plain and not any(holder.fault for holder in own):
            continue
        findings[index] = DeviceFinding(
            state=card.state,
            is_disputed=card.is_disputed,
            holders=[_holder(holder, card) for holder in own],
            use=_use(card.reading, card) if card.reading else None,
        )
    if not findings:
        return node
    # The samples may show a pod on another device than the one that was guessed.
    devices = [card.cell for card in account.cards]
    return NodeFindings(**asdict(replace(node, devices=devices)), findings=findings)


def _holder(holder: Holder, card: Card) -> HolderFinding:
    waste, problem, remedy = None, "", ""
    if any(wasted is card for wasted in holder.wasted_cards):
        waste = WasteKind.NOT_RUNNING if holder.fault else WasteKind.UNUSED
    if fault := holder.fault:
        problem = f"The pod is {fault.problem}." if holder.charge.pod else fault.problem
        remedy = "" if card.is_disputed else fault.remedy
    return HolderFinding(owner=holder.key[0], waste=waste, problem=problem, remedy=remedy)


def _use(reading: Reading, card: Card) -> DeviceUse:
    measured = reading.activity
    if measured.works_now:
        work = "It works now."
    elif measured.has_worked:
        work = wording.last_worked([measured])
    elif not measured.is_measured:
        work = "Its work is not measured."
    elif measured.observed_s:
        work = f"{wording.no_work([measured])}."
    else:
        work = "It has too few samples yet."
    used_mib = measured.memory_used_mib
    return DeviceUse(
        work=work,
        peak=round(measured.peak, 3) if measured.has_worked else None,
        memory_used_mib=None if used_mib is None else round(used_mib),
        memory_mib=round(measured.memory_mib or card.cell.memory_mib),
        is_certain=reading.is_certain,
    )
