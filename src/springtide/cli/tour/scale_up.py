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
    "Nodes with 4 GPUs": "shared-cards/warm-pool.yaml",
    "Nodes with 1 GPU": "shared-cards/from-zero.yaml",
}


def chapter(style: TableStyle, reporter: Reporter) -> Chapter:
    baseline, ours, details = ["Autoscaler alone"], ["With Springtide"], []
    for label, example in CASES.items():
        case = compare_scale_ups(read_input((example_path(example),), None, reporter=reporter))
        baseline.append(_summary(case.baseline))
        ours.append(_summary(case.springtide))
        details += [paragraph(_explanation(label, case), width=style.width), _pools(case, style)]
    return Chapter(
        title="Node autoscaling for shared GPUs",
        problem="With HAMi, a GPU-sharing project, a pod asks for some of one GPU's memory. Cluster "
        "Autoscaler and Karpenter see only a node's total, so a pod can seem to fit a node on "
        "which no single GPU has room.",
        solution="Springtide checks each GPU, and makes your autoscaler add the missing nodes.",
        columns=[label.upper() for label in CASES],
        outcome=[baseline, ours],
        conclusion="Each column is a cluster at which several such pods arrive. The autoscaler is "
        "in its best set-up, in which you have declared each node's total GPU memory. That is "
        "enough only if a node has 1 GPU.",
        needs="one more controller. Your autoscaler and scheduler stay.",
        skip_if="your pods take whole GPUs without HAMi. With 1 GPU per node, Cluster "
        "Autoscaler alone can be enough; the guide has the conditions.",
        details=details,
        simulated="the cluster and the autoscaler. Springtide's side is the real planner. The "
        "autoscaler is the model that `springtide why` also uses, in its best set-up: it knows the "
        "total GPU memory of the right node group, and never buys a node of the wrong group. With "
        "HAMi's default settings, an autoscaler knows no totals, and adds no node in either case.",
        next_step='the guide "Autoscale HAMi" (docs/guides/autoscale-hami.md) installs the '
        "controller. To see first which nodes your pending pods need, run this read-only command:",
        command="springtide plan -A",
    )


def _summary(outcome: ScaleUpOutcome) -> str:
    count = sum(outcome.added.values())
    added = pluralize(count, "node") if count else "no node"
    pods = f"{pluralize(outcome.pending, 'pod')} pending" if outcome.pending else "all pods run"
    return f"adds {added}, {pods}"


def _explanation(label: str, case: ScaleUpComparison) -> str:
    pods = join_words([f"{pluralize(item.pods, 'pod')} of {item.text}" for item in case.demand])
    text = f"{label}: {pods} arrive."
    if case.baseline.reason:
        text += (
            f" The autoscaler alone leaves {case.baseline.pending} pending: {case.baseline.reason}."
        )
    return f"{text} Springtide checks each GPU card of each node group:"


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
    return indented_table(("GROUP", "CARDS PER NODE", "NODES", "WHY"), rows, style)
