"""Options and help of `springtide replicas keep-count`."""

from typing import Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import connection_options

HELP: Final = """Let a running workload keep its count when spec.replicas leaves its manifest.

Without this step, the apply that drops the field shrinks the workload to one pod. The command
removes the field from what kubectl and Helm have recorded, and gives it a second field manager for
a server-side apply. It changes neither the count nor a pod, and can be repeated.

WORKLOAD is deployment/NAME or statefulset/NAME.

\b
  springtide replicas keep-count deployment/chat -n inference

Exit codes: 0 done, 1 the count is not protected, 2 invalid usage or no such workload, 3 cluster
unreachable, 4 access denied.
"""


@click.command(
    "keep-count", cls=SectionedCommand, help=HELP, short_help="Prepare to remove spec.replicas."
)
@click.argument("workload")
@click.option(
    "-n",
    "--namespace",
    default="",
    metavar="NAME",
    show_default="the context's",
    help="Namespace of the workload.",
)
@connection_options
def keep_count(**options: Any) -> None:
    from springtide.cli.replicas import keep_count_run  # noqa: PLC0415 - keeps --help fast

    keep_count_run.run(keep_count_run.KeepCountFlags.from_options(options))
