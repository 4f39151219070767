"""Options of `springtide snapshot`."""

from typing import Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    STDIN,
    filename_option,
    format_option,
    paths_argument,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option
from springtide.cli.syntax import option

HELP: Final = """Save a cluster's scheduling state to one file, for offline planning or bug reports.

Reads a live cluster with --kubeconfig, --context or -A, or the same files as 'springtide plan'. Secrets
are never read. Environment values, arguments and last-applied manifests are removed.

\b
  springtide snapshot -A --output-file cluster.json.gz
  springtide snapshot -A --anonymise --output-file report.json.gz
  springtide plan report.json.gz

Exit codes: 0 success, 2 invalid usage or input, 3 cluster unreachable, 4 access to nodes or pods denied.
"""

FORMATS: Final = ("json", "yaml")


@click.command(
    "snapshot",
    cls=SectionedCommand,
    sections={"Output": "--output-file"},
    help=HELP,
    short_help="Save a cluster to a file, optionally anonymised.",
)
@paths_argument
@filename_option
@format_option(FORMATS)
@click.option(
    "--output-file",
    type=click.Path(allow_dash=True),
    default=STDIN,
    metavar="FILE",
    help="File to write, compressed if its name ends in .gz. Default: standard output.",
)
@option(
    "--anonymise",
    aliases=["--anonymize"],
    is_flag=True,
    help="Keep only allowlisted fields and values, and replace other text with pseudonyms.",
)
@click.option(
    "--keep-arguments",
    is_flag=True,
    help="Keep container commands and arguments. Not allowed with --anonymise.",
)
@whole_cluster_options
@verbose_option
@click.pass_context
def snapshot(ctx: click.Context, /, **options: Any) -> None:
    from springtide.cli.output_files import check_outputs  # noqa: PLC0415 - keeps --help fast
    from springtide.cli.snapshot import run  # noqa: PLC0415 - keeps --help fast

    flags = run.SnapshotFlags.from_options(options)
    if flags.anonymise and flags.keep_arguments:
        ctx.fail("--anonymise and --keep-arguments are mutually exclusive.")
    check_outputs({"--output-file": [flags.output_file]})
    run.save(flags)
