"""Prints the demo of one system, or the tour: all three in short, and one answer of `why`."""

from collections.abc import Iterator
from typing import Final

from springtide.apps.groups import resolve_groups
from springtide.apps.why.run import WhyRequest, run
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.cli.input import current_time_s, read_input
from springtide.cli.output.layout import INDENT, TableStyle, headline, paragraph
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.terminal import standard_output
from springtide.cli.tour import replicas, return_to_node, scale_up
from springtide.cli.tour.chapter import Chapter, in_full, in_short
from springtide.cli.tour.examples import CLUSTER, JOB, NAMESPACE, example_path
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
    "Springtide lets a GPU or NPU cluster on Kubernetes follow its load. Its own code computes "
    "all that follows. The clusters, their users and the clock are simulated."
)
_NEXT: Final = (
    "springtide demo scale-up  # or return, or replicas: in full, with its guide",
    "springtide demo reports   # or ui: the example's waiting jobs and wasted GPUs",
    "springtide why            # on your cluster: which jobs wait, and why?",
    "springtide usage          # on your cluster: which GPUs are wasted?",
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
        chapter = _chapter(name, style)
        yield from in_short(chapter, f"{number}. {chapter.title} (demo {name})", style)
    yield [
        *headline(
            "And when a job waits, ask why. This is an example cluster:", style, colour="cyan"
        ),
        f"$ springtide why -n {NAMESPACE} {JOB}",
        *_why(style),
    ]
    yield [
        *headline(
            "Next. These only read, and need nothing installed in a cluster:", style, colour="cyan"
        ),
        *(INDENT + line for line in _NEXT),
    ]


def _chapter(name: str, style: TableStyle) -> Chapter:
    with open_reporter() as reporter:
        return _CHAPTERS[name](style, reporter)


def _why(style: TableStyle) -> Iterator[str]:
    with open_reporter() as reporter:
        decoded = resolve_groups(read_input((example_path(CLUSTER),), None, reporter=reporter))
    request = WhyRequest(
        names=PodSelection(pods=(JOB,), namespace=NAMESPACE),
        is_brief=True,
        now_s=current_time_s(decoded),
    )
    report = run(decoded, request, clock=MachineClock())
    for lines in answers(report, style, present_s(decoded), ()):
        yield from lines
