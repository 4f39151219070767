"""What was wrong with the input, told on standard error."""

from collections.abc import Iterable

from springtide.apps.planner.report import ProblemReport
from springtide.base.escaping import escape_controls
from springtide.cli.plan_table import problem_text
from springtide.cli.stderr import write_error


def warn(problems: Iterable[ProblemReport]) -> None:
    """Print a line for each problem."""
    for problem in problems:
        write_error(f"Warning: {escape_controls(problem_text(problem))}")
