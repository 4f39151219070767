"""Lists the devices that are paid for and do no work, by owner, the most expensive first."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from springtide.apps.headroom.pools import NO_GROUP
from springtide.apps.usage.accounts import Holder, NodeAccount
from springtide.apps.usage.amounts import Amount, total
from springtide.apps.usage.report import CardState, Cost, DoubtItem, WasteItem, WasteKind
from springtide.state.reporting.text import pluralize_is

_CONSOLIDATE: Final = "Run `springtide consolidate`."


def ranked[ItemT: (WasteItem, DoubtItem)](items: Iterable[ItemT]) -> tuple[ItemT, ...]:
    """Return the items by their known cost, and then by their number of devices."""
    return tuple(
        sorted(items, key=lambda item: (-item.cost.monthly_price, -item.cost.devices, item.owner))
    )


def not_running(accounts: Sequence[NodeAccount]) -> Iterator[WasteItem]:
    """Yield an item for each workload that holds devices and does not run."""
    by_workload = defaultdict[str, list[tuple[Holder, str]]](list)
    for account in accounts:
        for holder in account.holders:
            if holder.fault and holder.charge.wasted.devices:
                by_workload[holder.key[0]].append((holder, account.usage.name))
    for workload, members in by_workload.items():
        holders = [holder for holder, _ in members]
        faults = [holder.fault for holder in holders if holder.fault]
        # A pod that fails says more than those that have yet to start.
        fault = min(faults, key=lambda fault: fault.is_starting)
        alike = sum(other.problem == fault.problem for other in faults)
        problem = f"{pluralize_is(alike, 'pod')} {fault.problem}"
        if others := len(faults) - alike:
            problem += f", and {others} more {'does' if others == 1 else 'do'} not run"
        yield WasteItem(
            kind=WasteKind.NOT_RUNNING,
            owner=workload,
            cost=_sum(holder.charge.wasted for holder in holders),
            models=tuple(sorted({model for holder in holders for model in holder.charge.models})),
            nodes=tuple(dict.fromkeys(node for _, node in members)),
            problem=f"{problem}." if holders[0].charge.pod else fault.problem,
            remedy=fault.remedy,
        )


def idle(accounts: Sequence[NodeAccount]) -> Iterator[WasteItem]:
    """Yield an item for each pool with idle devices."""
    by_pool = defaultdict(list)
    for account in accounts:
        if CardState.IDLE in account.totals.states:
            by_pool[account.pool].append(account)
    for members in by_pool.values():
        unused = sum(not account.usage.allocated for account in members)
        state = "unused" if unused else "partly used"
        problem = f"{pluralize_is(unused or len(members), 'node')} {state}"
        if 0 < unused < len(members):
            problem += f", and {len(members) - unused} partly used"
        yield _node_item(
            WasteKind.IDLE,
            members,
            _sum(account.totals.of(CardState.IDLE) for account in members),
            f"{problem}.",
            _CONSOLIDATE,
        )


def unavailable(accounts: Sequence[NodeAccount]) -> Iterator[WasteItem]:
    """Yield an item for the nodes of each pool that have the same problem."""
    by_problem = defaultdict(list)
    for account in accounts:
        node = account.usage
        if CardState.UNAVAILABLE in account.totals.states:
            by_problem[account.pool, node.problem, node.remedy].append(account)
    for (_, problem, remedy), members in by_problem.items():
        first, others = members[0].usage.name, len(members) - 1
        yield _node_item(
            WasteKind.UNAVAILABLE,
            members,
            _sum(account.totals.of(CardState.UNAVAILABLE) for account in members),
            f"{first} and {others} more: {problem}" if others else problem,
            remedy,
        )


def _node_item(
    kind: WasteKind, members: Sequence[NodeAccount], cost: Cost, problem: str, remedy: str
) -> WasteItem:
    nodes = [account.usage for account in members]
    pool = members[0].pool
    is_one_node = len(nodes) == 1 and (kind is WasteKind.UNAVAILABLE or not pool)
    return WasteItem(
        kind=kind,
        owner=f"Node/{nodes[0].name}" if is_one_node else f"NodeGroup/{pool or NO_GROUP}",
        cost=cost,
        models=tuple(sorted({model for node in nodes for model in node.models})),
        nodes=tuple(node.name for node in nodes),
        problem=problem,
        remedy=remedy,
    )


def _sum(amounts: Iterable[Amount]) -> Cost:
    return total(amounts).cost()
