"""Options of `springtide snapshot`."""

from typing import Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    STDIN,
    SuggestingChoice,
    filename_option,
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
_REPORT_FORMATS: Final = ("table", "wide", "text", "csv", "name")


class FormatOrFileParam(SuggestingChoice):
    """A format. Any word that is no command's format is a file, as `-o FILE` was released."""

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        is_format = value in (*self.choices, *_REPORT_FORMATS)
        return super().convert(value, param, ctx) if is_format else str(value)


@click.command(
    "snapshot",
    cls=SectionedCommand,
    sections={"Output": "--output-file"},
    help=HELP,
    short_help="Save a cluster to a file, optionally anonymised.",
)
@paths_argument
@filename_option
@click.option(
    "-o",
    "--output",
    type=FormatOrFileParam(FORMATS, aliases={STDIN: "json"}),
    default=STDIN,
    show_default=True,
    help="Output format. Any other value is taken as --output-file.",
)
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
    from springtide.cli.snapshot import run  # noqa: PLC0415 - keeps --help fast

    if options["output"] not in FORMATS:
        if options["output_file"] != STDIN:
            ctx.fail("With --output-file, -o must be json or yaml.")
        options.update(output="json", output_file=options["output"])
    flags = run.SnapshotFlags.from_options(options)
    if flags.anonymise and flags.keep_arguments:
        ctx.fail("--anonymise and --keep-arguments are mutually exclusive.")
    run.save(flags)
