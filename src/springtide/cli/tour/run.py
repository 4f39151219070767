"""Prints the demo of one system, or the tour: all three in short, and one answer of `why`."""

from collections.abc import Iterator
from typing import Final

from springtide.apps.groups import resolve_groups
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.cli.input import current_time_s, read_input
from springtide.cli.output.layout import INDENT, TableStyle, headline, paragraph
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.terminal import standard_output
from springtide.cli.tour import replicas, return_to_node, scale_up
from springtide.cli.tour.chapter import Chapter, details_command, in_full, in_short, labelled
from springtide.cli.tour.examples import CLUSTER, OVERSIZED_JOB, OVERSIZED_NAMESPACE, example_path
from springtide.cli.why.summary import answers
from springtide.edge.machine import MachineClock
from springtide.state.present import present_s

_WIDTH_MAX: Final = 80
"""Unlike a report, a demo is prose, so it is also wrapped in a pipe and on a wide terminal."""
_CHAPTERS: Final = {
    "scale-up": scale_up.chapter,
    "return": return_to_node.chapter,
    "replicas": replicas.chapter,
}
_INTRODUCTION: Final = (
    "Springtide has four parts for Kubernetes clusters with GPUs or NPUs, and each part works "
    "alone. This demo runs Springtide's real code on simulated clusters."
)
_REPORTS_TITLE: Final = "Read-only reports"
_REPORTS: Final = (
    "`springtide why` explains why a job is pending, and lists the changes that would help. In this "
    "example, a pod requests two A10G GPUs. A node is eligible if it has the right kind of GPU, and "
    "the pod's selectors and tolerations allow it."
)
_REPORTS_NEED: Final = "a kubeconfig. Nothing is installed in the cluster."
_NEXT: Final = "Next, try the reports on your own cluster:"
_COMMANDS: Final = (
    "springtide why    # which of your jobs are pending, and why?",
    "springtide usage  # which of your GPUs are wasted?",
)


def print_demo(name: str | None) -> None:
    """Print a system's demo, or without a name the tour. Each block appears once it is computed."""
    terminal = standard_output()
    style = TableStyle(width=min(terminal.width or _WIDTH_MAX, _WIDTH_MAX))
    blocks = _tour(style) if name is None else in_full(_chapter(name, style), style)
    for number, lines in enumerate(blocks):
        if number:
            terminal.write("")
        terminal.write("\n".join(lines))


def _tour(style: TableStyle) -> Iterator[list[str]]:
    yield paragraph(_INTRODUCTION, width=style.width)
    for number, name in enumerate(_CHAPTERS, start=1):
        yield from in_short(_chapter(name, style), number, name, style)
    title = headline(f"{len(_CHAPTERS) + 1}. {_REPORTS_TITLE}", style, colour="cyan")
    yield [*title, *paragraph(_REPORTS, width=style.width)]
    yield list(_why(style))
    yield [*labelled("Needs:", _REPORTS_NEED, style), *details_command("reports", style)]
    yield [*headline(_NEXT, style, colour="cyan"), *(INDENT + line for line in _COMMANDS)]


def _chapter(name: str, style: TableStyle) -> Chapter:
    with open_reporter() as reporter:
        return _CHAPTERS[name](style, reporter)


def _why(style: TableStyle) -> Iterator[str]:
    with open_reporter() as reporter:
        decoded = resolve_groups(read_input((example_path(CLUSTER),), None, reporter=reporter))
    request = WhyRequest(
        names=PodSelection(pods=(OVERSIZED_JOB,), namespace=OVERSIZED_NAMESPACE),
        is_brief=True,
        now_s=current_time_s(decoded),
    )
    report = run(decoded, request, clock=MachineClock())
    for lines in answers(report, style, present_s(decoded), ()):
        yield from lines
