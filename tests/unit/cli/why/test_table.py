"""The sections of the listing that `why` prints with `-o wide` or `--all-nodes`."""

from collections.abc import Sequence

import click

from springtide.apps.why.report import (
    ChangeReport,
    DeviceReport,
    NodeDevices,
    NodesVerdict,
    PodWhy,
    State,
    WhyReport,
)
from springtide.cli.output.layout import ROWS_MAX, TableStyle
from springtide.cli.output.progress import CommandTimings
from springtide.cli.why.table import render
from springtide.engine.explain.changes import ChangeKind
from springtide.state.reporting.sections import GroupVerdict, InputReport

TIMES = CommandTimings(reading_s=0.084, computing_s=0.021)
REJECTING = NodesVerdict(
    nodes=("n-1", "n-2"), fits=False, rule="NVIDIA", reason="2/2 Bad", sentence="both are bad"
)
FITTING = NodesVerdict(nodes=("n-3",), fits=True)


def pod_why(
    *pods: str,
    text: str = "It fits on none of the 2 nodes.",
    fits: bool = False,
    verdicts: Sequence[NodesVerdict] = (REJECTING,),
    changes: Sequence[ChangeReport] = (),
    groups: Sequence[GroupVerdict] = (),
    message: str = "",
    last_message: str = "",
    remedy: str = "",
) -> PodWhy:
    """Return the explanation for some pods."""
    return PodWhy(
        pods=pods or ("t/p",),
        state=State.RUNNING if fits and not verdicts else State.WAITING,
        fits=fits,
        answer=text,
        chain=text,
        verdicts=tuple(verdicts),
        changes=tuple(changes),
        groups=tuple(groups),
        message=message,
        last_message=last_message,
        remedy=remedy,
    )


def change(
    text: str, *, kind: ChangeKind = ChangeKind.ASK_LESS, subject: str = "x"
) -> ChangeReport:
    """Return a change."""
    return ChangeReport(kind=kind, text=text, subject=subject, node="n-1")


def lines(*explanations: PodWhy, style: TableStyle | None = None) -> list[str]:
    """Return the lines of the listing without colour."""
    report = WhyReport(
        fits=False,
        pods=explanations,
        not_evaluated=(),
        problems=(),
        input=InputReport(objects=3, kinds={"Pod": 3}, nodes=2, pods=3, skipped=0),
    )
    text = render(report, TIMES, style or TableStyle(), shows_all_nodes=True)
    return click.unstyle(text).splitlines()


def test_summary_comes_first_and_timing_last_in_wide_output() -> None:
    text = lines(pod_why(), style=TableStyle(is_wide=True))

    assert text[0] == "t/p fits on none of the 2 nodes."
    assert text[-1] == "Read 3 objects in 0.08 s. Explained in 0.02 s."


def test_pods_with_the_same_explanation_are_grouped() -> None:
    text = lines(pod_why("t/p-0", "t/p-1", "t/p-2"))

    assert text[0] == "t/p-[0-2]: each fits on none of the 2 nodes."


def test_nodes_with_the_same_verdict_share_a_row() -> None:
    text = lines(pod_why(verdicts=(FITTING, REJECTING)))

    assert text[2:5] == [
        "NODES             REASON   WHY",
        "n-3               fits",
        "2 nodes: n-1 n-2  2/2 Bad  both are bad",
    ]


def test_nodes_are_not_named_if_all_have_the_same_verdict() -> None:
    assert lines(pod_why())[3].startswith("all 2 nodes  ")


def test_wide_names_every_node() -> None:
    assert lines(pod_why(), style=TableStyle(is_wide=True))[3].startswith("n-1 n-2  ")


def test_a_pod_that_fits_everywhere_needs_no_table() -> None:
    text = lines(pod_why(text="It fits on 1 of 1 nodes: n-3.", fits=True, verdicts=(FITTING,)))

    assert text[0] == "t/p fits on 1 of 1 nodes: n-3."
    assert not any(line.startswith("NODES") for line in text)


def test_devices_are_listed_per_node_with_free_capacity() -> None:
    device = DeviceReport(
        family="NVIDIA",
        id="GPU-0",
        type="T4",
        reason="",
        memory_free=10,
        memory=20,
        cores_free=30,
        cores=100,
        slots_free=1,
        slots=4,
    )
    rejected = DeviceReport(
        family="NVIDIA",
        id="GPU-1",
        type="T4",
        reason="Bad",
        memory_free=0,
        memory=20,
        cores_free=0,
        cores=100,
        slots_free=0,
        slots=4,
    )
    devices = (NodeDevices(node="n-3", devices=(device, rejected)),)
    verdict = NodesVerdict(nodes=("n-3",), fits=True, devices=devices)

    text = lines(pod_why(verdicts=(verdict,), fits=True))

    assert text[2:5] == [
        "NODE  DEVICE  TYPE  FREE MIB  CORES   SLOTS  REASON",
        "n-3   GPU-0   T4    10/20     30/100  1/4    fits",
        "      GPU-1   T4    0/20      0/100   0/4    Bad",
    ]


def test_node_rows_with_devices_are_not_truncated() -> None:
    device = DeviceReport(
        family="F", id="d", type="", reason="", memory_free=0, memory=0, cores_free=0, cores=0,
        slots_free=0, slots=0,
    )  # fmt: skip
    verdicts = [
        NodesVerdict(
            nodes=(f"n-{index}",),
            fits=True,
            devices=(NodeDevices(node=f"n-{index}", devices=(device,)),),
        )
        for index in range(ROWS_MAX + 5)
    ]

    text = lines(pod_why(verdicts=verdicts, fits=True))

    assert sum(line.startswith(f"n-{ROWS_MAX + 4}") for line in text) == 2


def test_the_smallest_change_comes_first() -> None:
    text = lines(pod_why(changes=(change("ask x: 1 instead of 2"), change("tolerate y"))))

    assert text[5:8] == [
        "CHANGE    WHAT WOULD HELP        THEN FITS ON",
        "smallest  ask x: 1 instead of 2  n-1",
        "or        tolerate y             n-1",
    ]


def test_many_scale_up_changes_share_one_line() -> None:
    scale_ups = [
        change(
            f"add 1 more node to group g-{index}", kind=ChangeKind.ADD_NODE, subject=f"g-{index}"
        )
        for index in range(6)
    ]

    text = lines(pod_why(changes=[change("ask less"), *scale_ups]))

    assert [line.split("  ")[0] for line in text[6:9]] == ["smallest", "or", "or"]
    assert "add a node to g-[1-5]" in text[8]


def test_reports_that_no_change_helps() -> None:
    assert "No single change was found that lets it fit." in lines(pod_why())


def test_remedy_replaces_the_no_change_message() -> None:
    text = lines(pod_why(remedy="Mend the configuration."))

    assert "Mend the configuration." in text
    assert "No single change was found that lets it fit." not in text


def test_groups_that_do_not_help_show_the_reason() -> None:
    groups = (
        GroupVerdict(group="g", reason="Bad", detail="worse"),
        GroupVerdict(group="h", reason="No"),
        GroupVerdict(group="i", reason="No"),
    )

    short, wide = (
        lines(pod_why(groups=groups), style=TableStyle(is_wide=is_wide))
        for is_wide in (False, True)
    )

    assert "g      Bad: worse" in short
    assert "h i    No" in short
    assert "i      No" in wide


def test_real_scheduler_message_replaces_the_simulated_one() -> None:
    text = lines(pod_why(message="0/2 nodes are available.", last_message="real"))

    assert "  Scheduler message: real" in text
    assert not any("0/2 nodes" in line for line in text)


def test_last_scheduler_message_is_shown_for_a_pod_that_fits() -> None:
    text = lines(pod_why(fits=True, verdicts=(FITTING,), last_message="0/2 nodes are available."))

    assert "  Last scheduler message: 0/2 nodes are available." in text


def test_running_pods_are_listed_in_a_final_table() -> None:
    running = pod_why("t/r", text="It is on node n-1.", fits=True, verdicts=())

    alone, mixed = lines(running), lines(running, pod_why())

    assert alone[0] == "t/r is on node n-1."
    assert mixed[0] == "t/p fits on none of the 2 nodes."
    assert "t/r  is on node n-1" in mixed


def test_explanations_beyond_the_row_limit_are_counted() -> None:
    many = [pod_why(f"t/{index}x") for index in range(ROWS_MAX + 2)]

    short, wide = lines(*many), lines(*many, style=TableStyle(is_wide=True))

    assert "2 more pods; -o wide lists them." in short
    assert sum("fits on none" in line for line in wide) == ROWS_MAX + 2
