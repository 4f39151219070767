"""`springtide groups`: prints the discovered node groups as a `NodeGroups` document."""

from typing import Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    filename_option,
    format_option,
    group_by_label_option,
    paths_argument,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option

HELP: Final = """Print the discovered node groups as an editable NodeGroups file.

Groups come from node labels and from their definitions, such as Karpenter's NodePools or the output of
gcloud, az and aws. NodeGroups in the input are ignored.

\b
  springtide groups -A > groups.yaml
  springtide plan --groups groups.yaml

Exit codes: 0 groups were found, 1 none was found, 2 invalid usage or input, 3 the cluster is
unreachable, 4 access to nodes or pods is denied.
"""


@click.command(
    "groups",
    cls=SectionedCommand,
    help=HELP,
    short_help="Print the discovered node groups for editing.",
)
@paths_argument
@filename_option
@group_by_label_option
@format_option(
    ("yaml", "json"),
    "Output format. Assumptions are YAML comments, or go to standard error with JSON.",
)
@whole_cluster_options
@verbose_option
def groups(**options: Any) -> None:
    from springtide.cli.groups import run  # noqa: PLC0415 - keeps --help fast

    run.print_groups(run.GroupsFlags.from_options(options))
