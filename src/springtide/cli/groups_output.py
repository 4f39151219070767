"""Reads the input of `springtide groups` and prints the result."""

import textwrap
from typing import Final, Literal

import click

from springtide.apps.groups.discovery import discover
from springtide.apps.planner.shared_report import problem_reports
from springtide.base.escaping import escape_controls
from springtide.cli import formats
from springtide.cli.endings import USAGE, Ended
from springtide.cli.input import read_input
from springtide.cli.options import Cluster
from springtide.cli.warning import warn
from springtide.cli.watching import watched
from springtide.edge.machine import MachineClock

_COMMENT_WIDTH: Final = 98


def print_groups(
    paths: tuple[str, ...],
    cluster: Cluster | None,
    *,
    label: str,
    output: Literal["yaml", "json"],
    verbosity: int,
) -> None:
    """Print the document, or raise `Ended` if there is no group or a pool definition is invalid."""
    with watched(verbosity) as onlooker:
        found = read_input(paths, cluster, clock=MachineClock(), onlooker=onlooker)
        discovery = discover(found, label=label)
    warn(problem_reports((*found.problems, *discovery.problems)))
    if discovery.problems:
        raise Ended("A pool definition is invalid. Correct it or remove it from the input.", USAGE)
    has_groups = bool(discovery.groups())
    for note in (*found.notes, *discovery.notes):
        for line in textwrap.wrap(escape_controls(note), _COMMENT_WIDTH, break_on_hyphens=False):
            click.echo(f"# {line}", err=output == "json" or not has_groups)
    if not has_groups:
        raise Ended("No node group was found. Name the pool label with --group-by-label.", 1)
    click.echo(formats.as_documents([discovery.document], output))
