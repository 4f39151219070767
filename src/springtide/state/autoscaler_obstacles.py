"""What keeps an autoscaler from removing the nodes that its rules let go.

These nodes are still removable: a user can drain them, or repair what stops the autoscaler.
"""

from collections.abc import Collection

from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.reuse import workload
from springtide.model.node_labels import KARPENTER_POOL
from springtide.state.evaluation import Evaluation
from springtide.state.pool_budgets import PoolBudgets
from springtide.state.timeline.names import AUTOSCALER, KARPENTER
from springtide.state.usage.availability import is_being_removed
from springtide.wire.k8s.disruption_rules import Disruption


def autoscaler_obstacles(
    evaluation: Evaluation, cluster: ScaleDownInput, removable: Collection[str], now_s: float
) -> dict[str, str]:
    """Return by node why its autoscaler leaves it, as a sentence without its full stop."""
    if not removable:
        return {}
    ledger, pools = cluster.tables.ledger, PoolBudgets.of(evaluation.decoded)
    outages: dict[str, str] = {}
    obstacles = {}
    for name in removable:
        node = ledger.nodes[ledger.rows[name]]
        if is_being_removed(node):
            continue
        pool = node.labels.get(KARPENTER_POOL, "")
        actor = KARPENTER if pool else AUTOSCALER
        if actor not in outages:
            outages[actor] = evaluation.steps.autoscalers.outage(actor)
        if outages[actor]:
            obstacles[name] = f"{actor} removes no node: {outages[actor]}"
        elif pool in pools.rules:
            reason = Disruption.consolidation(is_empty=not workload(cluster, name, now_s))
            if cause := _used_up_budget(pools, pool, reason):
                obstacles[name] = f"{actor} removes no node of {pool}: {cause}"
    return obstacles


def _used_up_budget(pools: PoolBudgets, pool: str, reason: Disruption) -> str:
    """Return which nodes leave no disruption."""
    allowed, nodes = pools.allowed(pool, reason), pools.disrupted(pool)
    not_ready = [node.name for node in nodes if not node.is_ready]
    leaving = [node.name for node in nodes if node.is_ready]
    disrupted = [*not_ready, *leaving]
    if not allowed or len(disrupted) < allowed:
        return ""
    states = []
    if not_ready:
        states.append("not ready")
    if leaving:
        states.append("being removed")
    names, state = disrupted[0], " or ".join(states)
    if others := len(disrupted) - 1:
        names += f" and {others} more"
    verb, uses, them = ("is", "uses", "it") if len(disrupted) == 1 else ("are", "use", "them")
    cause = f"{names} {verb} {state} and {uses} up the disruption budget of {allowed}"
    return cause if leaving else f"{cause}; repair or delete {them}"
