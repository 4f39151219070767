"""`springtide demo scale-up`: pods that share cards, on a warm pool and from zero."""

from typing import Final

from springtide.apps.demo.scale_up import ScaleUpComparison, ScaleUpOutcome, compare_scale_ups
from springtide.base.formatting import pluralize
from springtide.cli.input import read_input
from springtide.cli.output.layout import TableStyle, paragraph
from springtide.cli.tour.chapter import Chapter, indented_table
from springtide.cli.tour.examples import example_path
from springtide.engine.explain.units import format_memory
from springtide.state.reporting.reporter import Reporter
from springtide.state.reporting.text import join_words

CASES: Final = {
    "Nodes of four cards": "shared-cards/warm-pool.yaml",
    "One card, from zero": "shared-cards/from-zero.yaml",
}


def chapter(style: TableStyle, reporter: Reporter) -> Chapter:
    baseline, ours, details = ["Stock, told the totals"], ["Springtide's companion"], []
    for label, example in CASES.items():
        case = compare_scale_ups(read_input((example_path(example),), None, reporter=reporter))
        baseline.append(_summary(case.baseline))
        ours.append(_summary(case.springtide))
        details += [paragraph(_explanation(label, case), width=style.width), _pools(case, style)]
    return Chapter(
        title="Add the right nodes for pods that share GPUs",
        problem="A pod that shares a GPU needs its memory on one card, but Cluster Autoscaler and "
        "Karpenter see only a node's totals, so the pod stays pending.",
        columns=[label.upper() for label in CASES],
        outcome=[baseline, ours],
        conclusion="Springtide runs one more controller. For whole GPUs, or nodes of one card whose "
        "totals you declare, a stock autoscaler is as good.",
        details=details,
        simulated="the cluster. The planner is the one that Springtide's autoscaler runs. The stock "
        "autoscaler is a model, which `springtide why` also uses. It is told the total GPU "
        "memory of the right group, and never buys a node of the wrong group. With the default settings of HAMi, it "
        "knows no such totals and adds no node in either case.",
        next_step='the guide "Autoscale HAMi" (docs/guides/autoscale-hami.md) adds Springtide '
        "beside your autoscaler. This command only reads, and shows the nodes that your pending "
        "pods need:",
        command="springtide plan -A",
    )


def _summary(outcome: ScaleUpOutcome) -> str:
    nodes = [pluralize(count, f"{group} node") for group, count in outcome.added.items()]
    added = join_words(nodes) if nodes else "no node"
    pods = f"{pluralize(outcome.pending, 'pod')} pending" if outcome.pending else "all run"
    return f"{added}, {pods}"


def _explanation(label: str, case: ScaleUpComparison) -> str:
    pods = join_words([f"{pluralize(item.pods, 'pod')} of {item.text}" for item in case.demand])
    text = f"{label}: {pods} arrive."
    if case.baseline.reason:
        text += (
            f" A stock autoscaler leaves {case.baseline.pending} pending: {case.baseline.reason}."
        )
    return f"{text} Springtide checks each card:"


def _pools(case: ScaleUpComparison, style: TableStyle) -> list[str]:
    rows = []
    for group in case.report.groups:
        cards = case.cards[group.name]
        sizes = f"{len(cards)} × {format_memory(cards[0].memory_mib)}" if cards else "unknown"
        pods = sum(len(node.pods) for node in group.nodes)
        details = [objection.detail for objection in group.objections if objection.detail]
        if pods:
            why = f"the new cards take {pluralize(pods, 'pod')}"
        else:
            why = details[0] if details else group.why
        rows.append((group.name, sizes, f"{group.size_before} → {group.size_after}", why))
    return indented_table(("GROUP", "CARDS OF A NODE", "NODES", "WHY"), rows, style)
