"""Options of `springtide ui`."""

from typing import Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    filename_option,
    group_by_label_option,
    groups_option,
    paths_argument,
    policy_options,
    previous_option,
    price_options,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option
from springtide.cli.prometheus_options import PROMETHEUS_SECTION, prometheus_options

HELP: Final = """Show what needs attention, usage, waiting jobs and capacity in a browser.

Reads files or standard input ('-f -') once, or watches a live cluster. Listens on 127.0.0.1 and prints a URL
with an access token. Read-only.

\b
  springtide ui
  springtide ui cluster.json --export report.html

Exit codes: 0 success, 2 invalid usage or input, 3 cluster unreachable, 4 access to nodes or pods
denied.
"""


@click.command(
    "ui",
    cls=SectionedCommand,
    sections={"Page": "--port --export --previous", **PROMETHEUS_SECTION},
    help=HELP,
    short_help="View the cluster in a browser.",
)
@paths_argument
@filename_option
@group_by_label_option
@groups_option
@price_options
@prometheus_options
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=0,
    metavar="PORT",
    help="Port to listen on; by default a free one.",
)
@click.option(
    "--export",
    type=click.Path(dir_okay=False, allow_dash=True),
    help="Write the page to one self-contained HTML file, or with '-' to standard output, and exit.",
)
@previous_option
@policy_options
@whole_cluster_options
@verbose_option
@click.pass_context
def ui(ctx: click.Context, /, **options: Any) -> None:
    from springtide.cli.output_files import check_outputs  # noqa: PLC0415 - keeps --help fast
    from springtide.cli.ui import run  # noqa: PLC0415 - keeps --help fast

    flags = run.UiFlags.from_options(options)
    if flags.export is not None and flags.port:
        ctx.fail("--export starts no server; remove --port.")
    check_outputs({"--export": [flags.export]})
    run.execute(flags)
