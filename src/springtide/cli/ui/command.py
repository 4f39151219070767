"""Options of `springtide ui`."""

from typing import Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    ClusterOptions,
    filename_option,
    group_by_label_option,
    groups_option,
    policy_options,
    resolve_inputs,
    whole_cluster_options,
)

HELP: Final = """Show devices, pending pods, capacity and gangs in a browser.

Reads files or standard input once, or watches a live cluster. Listens on 127.0.0.1 and prints a URL
with an access token. Read-only.

\b
  springtide ui -A
  springtide ui cluster.json --export report.html

Exit codes: 0 success, 2 invalid usage or input, 3 cluster unreachable, 4 access to nodes or pods
denied.
"""


@click.command(
    "ui",
    cls=SectionedCommand,
    sections={"Page": "--port --export --previous"},
    help=HELP,
    short_help="View the cluster in a browser.",
)
@click.argument("paths", nargs=-1, type=click.Path(allow_dash=True), metavar="[PATH]...")
@filename_option
@group_by_label_option
@groups_option
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=0,
    metavar="PORT",
    help="Port to listen on; by default a free one.",
)
@click.option(
    "--export",
    type=click.Path(dir_okay=False),
    help="Write the page to one self-contained HTML file and exit.",
)
@click.option(
    "--previous",
    multiple=True,
    type=click.Path(),
    help="Earlier dump of pods and pod groups that shows where ranks ran. May be repeated.",
)
@policy_options
@whole_cluster_options
@click.pass_context
def ui(
    ctx: click.Context,
    /,
    *,
    paths: tuple[str, ...],
    filenames: tuple[str, ...],
    groups: tuple[str, ...],
    cluster: ClusterOptions,
    **flags: Any,
) -> None:
    if flags["export"] is not None and flags["port"]:
        ctx.fail("--export starts no server; remove --port.")
    from springtide.cli.ui import run  # noqa: PLC0415 - keeps --help fast

    to_read, live = resolve_inputs(ctx, (*paths, *filenames), cluster)
    run.execute((*to_read, *groups), live, run.UiFlags(**flags))
