"""Options of `springtide doctor`."""

import re
from typing import Any

import click

from springtide.cli.completion_hooks import complete_namespace
from springtide.cli.exit_codes import INCOMPLETE
from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    connection_options,
    impersonation_options,
    output_option,
    request_timeout_option,
)


@click.command(cls=SectionedCommand, short_help="Check a cluster before or after installation.")
@connection_options
@impersonation_options
@click.option(
    "-n",
    "--namespace",
    default="default",
    show_default=True,
    metavar="NAME",
    shell_complete=complete_namespace,
    help="Namespace of the dry-run pod that tests the webhook.",
)
@request_timeout_option
@output_option
@click.pass_context
def doctor(ctx: click.Context, /, **options: Any) -> None:
    """Check a cluster before or after installation, and print a remedy for each finding.

    Changes nothing and reads no Secrets.

    Exit codes: 0 no findings, 1 findings, 2 invalid usage, 3 cluster unreachable, 4 access to nodes
    or pods denied.
    """
    from springtide.cli.doctor import run  # noqa: PLC0415 - keeps --help fast

    flags = run.DoctorFlags.from_options(options)
    if not re.fullmatch(r"[-a-z0-9]{1,63}", flags.namespace):
        ctx.fail("--namespace must be up to 63 lowercase letters, digits and '-'.")
    if run.execute(flags).findings:
        ctx.exit(INCOMPLETE)
