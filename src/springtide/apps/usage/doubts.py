"""Lists the devices that look wasted in the cluster's own records, but work or may work."""

from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.usage.accounts import NodeAccount
from springtide.apps.usage.amounts import Amount
from springtide.apps.usage.cards import Card
from springtide.apps.usage.measured import wording
from springtide.apps.usage.report import CardState, DoubtItem, DoubtKind
from springtide.base.formatting import join_truncated

_REQUEST: Final = "Make the pod request its devices, or others will get them too."
_DOUBTED = frozenset({CardState.UNREQUESTED, CardState.UNKNOWN})


def node_doubts(account: NodeAccount) -> Iterator[DoubtItem]:
    """Yield the items of one node."""
    if _DOUBTED.isdisjoint(account.totals.states) and not account.disputed:
        return
    if cards := [card for card in account.cards if card.state is CardState.UNREQUESTED]:
        yield _item(DoubtKind.UNREQUESTED, account, cards, *_unrequested(account, cards))
    unknown = [card for card in account.cards if card.state is CardState.UNKNOWN]
    if unknown and account.suspects:
        problem = f"No pod requests them, but {_suspects(account)}."
        yield _item(DoubtKind.UNREQUESTED, account, unknown, problem, _REQUEST)
    if cards := list(account.disputed):
        yield _item(
            DoubtKind.DISPUTED, account, cards, _dispute(account, cards), _outdated(account)
        )


def _unrequested(account: NodeAccount, cards: Sequence[Card]) -> tuple[str, str]:
    """Return the problem and the remedy."""
    readings = [card.reading for card in cards if card.reading]
    named = sorted({pod for reading in readings for card in reading.cards for pod in card.pods})
    if named:
        pods = join_truncated(named, limit=1)
        return f"Prometheus shows work for {pods}, which has no device in the input.", _outdated(
            account
        )
    problem = f"No pod requests them, but {_work(cards)}"
    if account.suspects:
        return f"{problem}; {_suspects(account)}.", _REQUEST
    return f"{problem}.", f"Run `{account.joined.tool}` on the node to find the process."


def _outdated(account: NodeAccount) -> str:
    return f"If the input is not out of date, run `{account.joined.tool}` on the node."


def _work(cards: Sequence[Card]) -> str:
    measured = [card.reading.activity for card in cards if card.reading]
    is_now = any(card.works_now for card in measured)
    return f"Prometheus shows work {'now' if is_now else wording.last_work(measured)}"


def _suspects(account: NodeAccount) -> str:
    pods = join_truncated([pod.key for pod in account.suspects], limit=1)
    return f"{pods} can use them through NVIDIA_VISIBLE_DEVICES"


def _dispute(account: NodeAccount, cards: Sequence[Card]) -> str:
    names = {share.pod for card in cards for share in card.cell.shares}
    for holder in account.holders:
        if holder.name in names and holder.fault and holder.charge.pod:
            return f"{_work(cards)}, although {holder.name} is {holder.fault.problem}."
    return f"{_work(cards)}, although no pod should run. {account.usage.problem}".rstrip()


def _item(
    kind: DoubtKind, account: NodeAccount, cards: Sequence[Card], problem: str, remedy: str
) -> DoubtItem:
    amount = Amount()
    for card in cards:
        amount.count(1, card.price)
    return DoubtItem(
        kind=kind,
        owner=f"Node/{account.usage.name}",
        cost=amount.cost(),
        models=tuple(sorted({card.cell.type for card in cards})),
        nodes=(account.usage.name,),
        problem=problem,
        remedy=remedy,
    )
