"""Lists the held devices that were measured to do no work, or little."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from springtide.apps.usage.accounts import Holder, NodeAccount
from springtide.apps.usage.amounts import Amount, total
from springtide.apps.usage.cards import Card
from springtide.apps.usage.measured import wording
from springtide.apps.usage.report import CardState, DoubtItem, DoubtKind, WasteItem, WasteKind
from springtide.apps.usage.samples.activity import HOUR_S, OBSERVED_S_MIN, Activity
from springtide.state.reporting.text import format_devices

LOW_MEAN: Final = 0.05
_LIGHT_PEAK: Final = 0.5
"""A card that works now, and has been busier than this, may just have begun its real work."""


class _Held(NamedTuple):
    node: str
    holder: Holder
    card: Card
    part: float
    activity: Activity


def unused(accounts: Sequence[NodeAccount], *, with_nodes: bool) -> Iterator[WasteItem]:
    """Yield an item for each workload with unused devices, and for each node if its pods are unknown."""
    held = defaultdict[str, float](float)
    for account in accounts:
        for holder in account.all_holders:
            held[holder.key[0]] += holder.charge.devices
    for workload, measured in _by_workload(accounts).items():
        members = [member for member in measured if member.card.state is CardState.UNUSED]
        if not members:
            continue
        cards = [member.activity for member in members]
        others = format_devices(held[workload] - sum(member.part for member in members))
        has_others = others not in {"0", "-0"}
        holders = {(m.node, m.holder.name): m.holder for m in members}.values()
        yield WasteItem(
            kind=WasteKind.UNUSED,
            owner=workload,
            cost=total(holder.charge.wasted for holder in holders).cost(),
            models=_models(members),
            nodes=tuple(dict.fromkeys(member.node for member in members)),
            problem=wording.no_work(cards)
            + (f"; the workload has {others} more." if has_others else "."),
            remedy=wording.unused_remedy(cards, has_others=has_others),
        )
    for account in accounts if with_nodes else ():
        yield from _unused_on_node(account)


def may_work_unseen(accounts: Sequence[NodeAccount]) -> bool:
    """Return whether only a gauge shows that some device is unused."""
    for account in accounts:
        for card in account.cards:
            if (
                card.state is CardState.UNUSED
                and card.reading
                and not card.reading.activity.is_averaged
            ):
                return True
    return False


def _unused_on_node(account: NodeAccount) -> Iterator[WasteItem]:
    cards, measured = [], []
    for card in account.cards:
        if card.state is CardState.UNUSED and card.reading and not card.reading.is_certain:
            cards.append(card)
            measured.append(card.reading.activity)
    if not cards:
        return
    whose = "The series do not say which pod has which card"
    if any(card.cell.slots > 1 for card in cards):
        whose = "Its pods may all be on its other cards"
    yield WasteItem(
        kind=WasteKind.UNUSED,
        owner=f"Node/{account.usage.name}",
        cost=account.ownerless.cost(),
        models=tuple(sorted({card.cell.type for card in cards})),
        nodes=(account.usage.name,),
        problem=f"{wording.no_work(measured)}. {whose}.",
        remedy=f"Run `{account.joined.tool}` on the node to see where they are.",
    )


def little_used(accounts: Sequence[NodeAccount]) -> Iterator[DoubtItem]:
    """Yield the workloads whose devices work little, or have not been observed for long."""
    for workload, members in _by_workload(accounts).items():
        low, early, idle_shares = [], [], []
        for member in members:
            measured, reading = member.activity, member.card.reading
            if reading and (own := reading.idle_pods.get(member.holder.name)):
                idle_shares.append(member._replace(activity=own))
            elif _is_low(measured):
                low.append(member)
            elif _is_early(member):
                early.append(member)
        if low:
            cards = [member.activity for member in low]
            sizes_mib = [m.activity.memory_mib or m.card.cell.memory_mib for m in low]
            is_shared = any(member.part < 1 for member in low)
            remedy = wording.low_use_remedy(cards, sizes_mib, is_shared=is_shared)
            yield _doubt(DoubtKind.LOW_USE, workload, low, wording.low_use(cards), remedy)
        if idle_shares:
            period = wording.period([member.activity for member in idle_shares])
            problem = f"No sample has shown work of its own in {period}; other pods use its cards."
            yield _doubt(DoubtKind.LOW_USE, workload, idle_shares, problem, "Ask its owner.")
        if early:
            problem = wording.too_early([member.activity for member in early])
            yield _doubt(DoubtKind.TOO_EARLY, workload, early, problem, "")


def _is_early(member: _Held) -> bool:
    measured, reading = member.activity, member.card.reading
    # A shared card is judged since its newest pod's start, which says nothing of an old one.
    if (
        reading
        and max(reading.starts_s.values()) - reading.starts_s[member.holder.name] > OBSERVED_S_MIN
    ):
        return False
    is_open = measured.is_measured and not (measured.has_worked or measured.is_enough)
    return is_open and measured.observed_s >= HOUR_S


def _is_low(measured: Activity) -> bool:
    if not measured.is_enough or measured.is_unused or measured.mean >= LOW_MEAN:
        return False
    return not measured.works_now or measured.peak < _LIGHT_PEAK


def _by_workload(accounts: Sequence[NodeAccount]) -> dict[str, list[_Held]]:
    """Return the measured cards of the pods that run."""
    members = defaultdict(list)
    for account in accounts:
        for holder in account.holders:
            for card, part in () if holder.fault else holder.cards:
                is_held = card.state is not CardState.UNAVAILABLE
                if is_held and card.reading and card.reading.is_certain:
                    held = _Held(account.usage.name, holder, card, part, card.reading.activity)
                    members[holder.key[0]].append(held)
    return members


def _doubt(
    kind: DoubtKind, workload: str, members: Sequence[_Held], problem: str, remedy: str
) -> DoubtItem:
    amount = Amount()
    for member in members:
        amount.count(member.part, member.card.price)
    return DoubtItem(
        kind=kind,
        owner=workload,
        cost=amount.cost(),
        models=_models(members),
        nodes=tuple(dict.fromkeys(member.node for member in members)),
        problem=problem,
        remedy=remedy,
    )


def _models(members: Sequence[_Held]) -> tuple[str, ...]:
    return tuple(sorted({member.card.cell.type for member in members}))
