"""The sections of the plan table."""

import click
import pytest
from msgspec.structs import replace

from springtide.apps.plan.report import (
    FittingPod,
    GangReport,
    GroupReport,
    NodeReport,
    PlanReport,
    StuckReport,
)
from springtide.cli.output.layout import ROWS_MAX, TableStyle
from springtide.cli.output.progress import CommandTimings
from springtide.cli.output.warning import problem_text
from springtide.cli.plan.table import render
from springtide.state.reporting.sections import (
    ApartPod,
    GroupVerdict,
    InputReport,
    NotEvaluated,
    ProblemReport,
)

TIMES = CommandTimings(reading_s=0.084, computing_s=0.021)


def report(
    *,
    pending: int = 1,
    fitting: tuple[FittingPod, ...] = (),
    groups: tuple[GroupReport, ...] = (),
    gangs: tuple[GangReport, ...] = (),
    stuck: tuple[StuckReport, ...] = (),
    blocked: tuple[ApartPod, ...] = (),
    not_evaluated: tuple[NotEvaluated, ...] = (),
    problems: tuple[ProblemReport, ...] = (),
    nodes: int = 2,
    notes: tuple[str, ...] = (),
) -> PlanReport:
    """Return a report."""
    return PlanReport(
        summary="1 pod is pending.",
        is_satisfied=not stuck,
        pending=pending,
        fitting=fitting,
        groups=groups,
        gangs=gangs,
        stuck=stuck,
        apart=blocked,
        not_evaluated=not_evaluated,
        problems=problems,
        input=InputReport(objects=3, kinds={"Pod": 3}, nodes=nodes, pods=3, skipped=0, notes=notes),
    )


def group(
    name: str, *, before: int = 0, nodes: tuple[NodeReport, ...] = (), why: str = ""
) -> GroupReport:
    """Return a group that scales up by these nodes."""
    return GroupReport(
        name=name,
        size_before=before,
        size_after=before + len(nodes),
        min_size=0,
        max_size=9,
        why=why,
        nodes=nodes,
    )


def node(name: str, *pods: str) -> NodeReport:
    """Return a new node with these pods."""
    return NodeReport(name=name, pods=pods)


def stuck(*pods: str, closest: GroupVerdict | None = None) -> StuckReport:
    """Return pods that fit nowhere."""
    verdicts = (closest,) if closest is not None else ()
    message = "0/2 nodes are available: 2 8/8 CardInsufficientMemory."
    return StuckReport(pods=pods, message=message, closest=closest, groups=verdicts)


def lines(result: PlanReport, style: TableStyle | None = None) -> list[str]:
    """Return the lines of the text without colour."""
    return click.unstyle(render(result, TIMES, style or TableStyle())).splitlines()


def test_summary_comes_first_and_timing_last_in_wide_output() -> None:
    text = lines(report(groups=(group("a"),)), TableStyle(is_wide=True))

    assert text[0] == "1 pod is pending."
    assert text[-1] == "Read 3 objects in 0.08 s. Planned in 0.02 s."


def test_scaled_up_group_shows_its_sizes_and_pods() -> None:
    scaled_up = group("a", before=2, nodes=(node("a-new-3", "t/x-0", "t/x-1"),), why="least waste")

    text = lines(report(groups=(scaled_up,)))

    assert text[2:4] == [
        "GROUP  NODES  PODS         WHY",
        "a      2 → 3  t/x-0 t/x-1  least waste",
    ]


def test_nodes_with_equivalent_pods_share_a_row() -> None:
    similar = tuple(node(f"a-new-{n}", f"t/x-{2 * n}", f"t/x-{2 * n + 1}") for n in range(1, 4))
    last = node("a-new-4", "t/x-8")

    text = lines(report(groups=(group("a", nodes=(*similar, last)),)))

    start = text.index("NEW NODES    PODS ON EACH")
    assert text[start + 1 : start + 3] == ["a-new-[1-3]  2 of t/x", "a-new-4      t/x-8"]


def test_wide_names_every_node_and_pod() -> None:
    pods = [f"t/x-{number}" for number in range(40)]
    scaled_up = group("a", nodes=(node("a-new-1", *pods[:20]), node("a-new-2", *pods[20:])))

    text = " ".join(lines(report(groups=(scaled_up,)), TableStyle(is_wide=True)))

    assert all(f" {pod} " in text for pod in pods)
    assert "a-new-1" in text
    assert "a-new-2" in text


def test_group_that_is_not_chosen_shows_the_reason() -> None:
    text = lines(report(groups=(group("t4", why="8/8 CardInsufficientMemory"),)))

    assert text[2:4] == ["NOT CHOSEN  WHY NOT", "t4          8/8 CardInsufficientMemory"]


def test_stuck_pods_show_closest_group_and_existing_nodes() -> None:
    closest = GroupVerdict(
        group="a", reason="8/8 CardInsufficientMemory", detail="90000 MiB requested"
    )

    text = lines(report(groups=(group("a"),), stuck=(stuck("t/big-0", closest=closest),)))

    index = text.index(
        "t/big-0 fits nowhere. Closest is a: 8/8 CardInsufficientMemory, 90000 MiB requested."
    )
    assert text[index + 1] == (
        "  Existing nodes: 0/2 nodes are available: 2 node(s) with 8/8 CardInsufficientMemory."
    )


def test_existing_nodes_line_is_omitted_without_nodes() -> None:
    text = lines(report(groups=(group("a"),), stuck=(stuck("t/big-0"),), nodes=0))

    assert not any("nodes are available" in line for line in text)


def test_stuck_pod_classes_beyond_the_row_limit_are_counted() -> None:
    classes = tuple(stuck(f"t/kind{number}") for number in range(ROWS_MAX + 2))

    text = lines(report(stuck=classes))

    assert "2 more pods in 2 classes fit nowhere; -o wide lists them." in text
    assert len(lines(report(stuck=classes), TableStyle(is_wide=True))) > len(text)


def test_pods_that_fit_many_nodes_are_counted_by_workload() -> None:
    fitting = tuple(FittingPod(pod=f"t/x-{n}", node=f"node-{n}") for n in range(ROWS_MAX + 5))

    owners = {"Job/t/train": [item.pod for item in fitting[1:]]}

    text = lines(replace(report(fitting=fitting), workloads=owners))

    assert "These fit now, on 25 nodes: t/train (24 pods), t/x-0." in text


def test_blocked_pods_are_listed_as_skipped() -> None:
    blocked = (ApartPod(pod="t/gated", reason="is blocked by scheduling gates: quota"),)

    text = lines(report(blocked=blocked))

    assert text[2:4] == [
        "SKIPPED  REASON",
        "t/gated  is blocked by scheduling gates: quota",
    ]


def test_unevaluated_fields_are_reported_with_their_rule() -> None:
    required = NotEvaluated(
        field="topologySpreadConstraints", rule="PodTopologySpread", is_required=True, pods=3
    )
    preferred = NotEvaluated(
        field="affinity.preferred", rule="InterPodAffinity", is_required=False, pods=1
    )
    result = report(groups=(group("a"),), not_evaluated=(required, preferred))

    short, wide = lines(result), lines(result, TableStyle(is_wide=True))

    sentence = (
        "Not evaluated: topologySpreadConstraints of 3 pods. This version does not apply "
        "PodTopologySpread; the scheduler may reject a node that this result relies on."
    )
    assert sentence in short
    assert not any("InterPodAffinity" in line for line in short)
    assert any("InterPodAffinity" in line for line in wide)


def test_unevaluated_claims_are_reported_as_missing_input() -> None:
    claims = NotEvaluated(
        field="volumes.persistentVolumeClaim", rule="VolumeBinding", is_required=True, pods=1
    )

    text = lines(report(not_evaluated=(claims,)))

    assert (
        "Not evaluated: volumes.persistentVolumeClaim of 1 pod. The input lacks claims that "
        "VolumeBinding needs; the scheduler may reject a node that this result relies on."
    ) in text


def test_one_problem_is_named_and_many_are_counted() -> None:
    problem = ProblemReport(source="a.json", object="Node n", field="spec", message="Mend it.")

    single = lines(report(problems=(problem,)))[-1]
    multiple = lines(report(problems=(problem, problem)))[-1]
    with_warnings = lines(report(problems=(problem, problem)), TableStyle(has_warnings=True))[-1]

    assert single == "1 warning about Node n; see --warnings."
    assert multiple == "2 warnings about the input; see --warnings."
    assert "warning" not in with_warnings


@pytest.mark.parametrize(
    ("source", "field", "text"),
    [
        ("a.json", "spec", "a.json: Node n, spec: Mend it."),
        ("", "spec", "Node n, spec: Mend it."),
        ("a.json", "", "a.json: Node n: Mend it."),
    ],
)
def test_a_problem_is_one_line(source: str, field: str, text: str) -> None:
    problem = ProblemReport(source=source, object="Node n", field=field, message="Mend it.")

    assert problem_text(problem) == text


@pytest.mark.parametrize("width", [60, 80, 120])
def test_on_a_terminal_no_line_is_wider_than_it(width: int) -> None:
    pods = tuple(f"team-with-a-name/training-run-{number}" for number in range(3))
    scaled_up = group("a100-80g", nodes=(node("a100-80g-new-1", *pods),), why="least waste " * 9)
    other = group("h100", why="would help, but is dearer " * 6)
    closest = GroupVerdict(group="h100", reason="4/4 CardInsufficientMemory", detail="asked " * 20)
    result = report(groups=(scaled_up, other), stuck=(stuck("t/big-0", closest=closest),))

    text = lines(result, TableStyle(width=width))

    assert max(map(len, text)) <= width


def gang(name: str, *, running: int, minimum: int, why: str) -> GangReport:
    return GangReport(
        gang=name,
        api="springtide.io",
        minimum=minimum,
        running=running,
        standing=0,
        is_met=running >= minimum,
        short_by=max(0, minimum - running),
        why=why,
        pods=(),
    )


def test_gangs_that_are_short_come_first() -> None:
    result = report(
        gangs=(
            gang("team/met", running=3, minimum=2, why="reaches its minimum"),
            gang("team/short", running=6, minimum=8, why="short by 2"),
        )
    )

    assert section(lines(result), "GANG") == [
        "GANG        WOULD RUN  MINIMUM  WHY",
        "team/short  6          8        short by 2",
        "team/met    3          2        reaches its minimum",
    ]


def section(text: list[str], heading: str) -> list[str]:
    """Return the lines from a heading to the next empty one."""
    start = next(index for index, line in enumerate(text) if line.startswith(heading))
    return text[start : text.index("", start)]
