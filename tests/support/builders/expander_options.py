"""Builders for expander options."""

from collections.abc import Sequence

from springtide.engine.scaleup.estimation_context import DeviceTotals
from springtide.engine.scaleup.estimator import NewNode, NodeEstimate
from springtide.engine.scaleup.expander import Expander, ExpansionOption
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.policies.expanders import PriceExpander, PriceModel
from tests.support.builders.records import cards, group, node, pod, replicas
from tests.support.harness.estimator import template

CARD_MIB = 24576


def option(
    name: str,
    *,
    nodes: int = 1,
    pods: Sequence[Pod] = (),
    template_node: Node | None = None,
    price: float | None = None,
    priority: int = 0,
    card_count: int = 0,
    card_memory_used: int = 0,
) -> ExpansionOption:
    """Return an option that adds `nodes` nodes for these pods."""
    devices = (
        DeviceTotals(
            family="NVIDIA",
            memory_used_mib=card_memory_used,
            memory_total_mib=nodes * card_count * CARD_MIB,
            cores_total=nodes * card_count * 100,
        ),
    )
    return ExpansionOption(
        group=group(name, price=price, priority=priority),
        template=template(template_node or node(), devices=cards(card_count)),
        estimate=NodeEstimate(
            nodes=tuple(NewNode(f"{name}-{index}", ()) for index in range(nodes)),
            placed=tuple(pods),
            unplaced=(),
            devices=devices if card_count else (),
        ),
        size=0,
    )


def best_groups(expander: Expander, options: Sequence[ExpansionOption]) -> list[str]:
    """Return the names of the groups whose options the expander keeps."""
    return [verdict.option.group.name for verdict in expander.evaluate(options) if verdict.is_kept]


def priced_option(
    name: str, price: float, *, nodes: int, pods: int = 1, cores: int = 2
) -> ExpansionOption:
    pending = replicas(pods, pod(cpu="500m", memory="500Mi"))
    return option(name, nodes=nodes, pods=pending, template_node=node(cpu=cores), price=price)


def price_expander(*, preferred: int) -> PriceExpander:
    """Return the price expander with a preferred node size in cores."""
    return PriceExpander(
        PriceModel(per_core_hour=20.0, per_gib_hour=0.0, preferred_cpu_milli=preferred * 1000)
    )
