"""Prints the problems of the input."""

from collections.abc import Iterable, Sequence
from typing import Final

import click

from springtide.base.escaping import escape_controls
from springtide.cli.output.formats import DisplayFlags
from springtide.cli.output.layout import paragraph
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import standard_output
from springtide.state.reporting.sections import ProblemReport

_BLOCKING_SHOWN_MAX: Final = 10


def print_problems(problems: Sequence[ProblemReport], display: DisplayFlags) -> None:
    """Print blocking problems ahead of the result, and all problems with `--warnings`.

    Blocking problems are part of a table. With machine-readable output they go to standard error.
    """
    if display.warnings:
        warn(problems)
    texts = [f"Incomplete: {problem_text(problem)}" for problem in problems if problem.is_blocking]
    if not texts:
        return
    # The command that supplies missing objects comes first: it may settle the other problems too.
    texts.sort(key=lambda text: "`kubectl get" not in text)
    if hidden := texts[_BLOCKING_SHOWN_MAX:]:
        texts[_BLOCKING_SHOWN_MAX:] = [f"... and {len(hidden)} more; --warnings lists them."]
    if display.output in {"table", "wide"}:
        terminal = standard_output()
        lines = (line for text in texts for line in paragraph(text, width=terminal.width))
        terminal.write("".join(f"{click.style(line, fg='yellow')}\n" for line in lines))
    elif not display.warnings:
        for text in texts:
            write_error(escape_controls(text))


def warn(problems: Iterable[ProblemReport]) -> None:
    """Print a line for each problem."""
    for problem in problems:
        write_error(f"Warning: {escape_controls(problem_text(problem))}")


def problem_text(problem: ProblemReport) -> str:
    """Return a problem of the input as one line."""
    location = f"{problem.object}, {problem.field}" if problem.field else problem.object
    return ": ".join(part for part in (problem.source, location, problem.message) if part)
