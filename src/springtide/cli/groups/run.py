"""Reads the input of `springtide groups` and prints the result."""

import textwrap
from typing import Final, Literal

from msgspec.structs import replace

from springtide.apps.groups.discovery import DiscoveredGroups, discover
from springtide.apps.groups.published import AutoscalerGroups, read_published_groups
from springtide.base.escaping import escape_controls
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.flags import Flags
from springtide.cli.input import InputFlags, read_input
from springtide.cli.output import formats
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import standard_output
from springtide.cli.output.warning import warn
from springtide.state.reporting.sections import problem_reports

_COMMENT_WIDTH: Final = 98


class GroupsFlags(Flags, frozen=True):
    input: InputFlags
    output: Literal["yaml", "json"]
    verbosity: int


def print_groups(flags: GroupsFlags) -> None:
    """Print the document. Raises `CommandError` without groups or for an invalid pool."""
    with open_reporter(flags.verbosity) as reporter:
        paths, cluster = flags.input.resolve()
        decoded = read_input(paths, cluster, reporter=reporter, with_published_groups=False)
        label, published = flags.input.group_by_label, AutoscalerGroups()
        if cluster is not None and decoded.is_live and not label:
            now_s = decoded.read_at_s
            published = read_published_groups(decoded, cluster.autoscaler_namespace, now_s)
        discovery = (
            DiscoveredGroups(document=published.documents[0], notes=published.notes)
            if published.documents
            else discover(decoded, label=label, for_file=True)
        )
    warn(problem_reports((*decoded.problems, *published.problems, *discovery.problems)))
    if any(problem.is_blocking for problem in (*published.problems, *discovery.problems)):
        raise CommandError(
            "A node group's definition is invalid. Correct it or remove it from the input.", USAGE
        )
    has_groups = bool(discovery.groups())
    terminal = standard_output()
    if not terminal.is_utf8:
        # YAML is Unicode, even in its comments.
        terminal = replace(terminal, encoding="ascii")
    write_comment = write_error if flags.output == "json" or not has_groups else terminal.write
    for note in (*decoded.notes, *discovery.notes):
        for line in textwrap.wrap(escape_controls(note), _COMMENT_WIDTH, break_on_hyphens=False):
            write_comment(f"# {line}")
    if not has_groups:
        raise CommandError("No node group was found. Name its node label with --group-by-label.", 1)
    terminal.write(
        formats.as_documents(list(published.documents or [discovery.document]), flags.output)
    )
