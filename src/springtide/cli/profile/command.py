"""Options and exit codes of `springtide profile`."""

from collections.abc import Callable
from typing import Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    SuggestingChoice,
    SuggestingGroup,
    display_options,
    filename_option,
    format_option,
    groups_option,
    paths_argument,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option

FORMATS: Final = ("table", "wide", "json", "yaml", "name")
DOCUMENT_FORMATS: Final = ("yaml", "json")
HOMOGENEITIES: Final = ("Strict", "Minimum", "Majority")
MISMATCH_ACTIONS: Final = ("Quarantine", "Report", "Adopt")
MATCHES, DIFFERS = 0, 1

CAPTURE: Final = """Generate DeviceProfiles from existing nodes, to predict the devices of new ones.

By default, all nodes with registered devices are captured, in one profile per value of the --by
label. A profile contains what its nodes have in common. Accepts the same input as 'springtide plan',
including a live cluster with --kubeconfig, --context or -A. Read-only.

\b
  springtide profile capture -A > profiles.yaml
  springtide profile capture -A -l pool=a100 --name a100-8x | kubectl apply -f -
  springtide profile capture dump.json --groups groups.yaml --group a100 --homogeneity Minimum

Exit codes: 0 success, 1 some nodes disagree or have no registered devices (the other profiles are still
printed), 2 invalid usage or input, 3 cluster unreachable, 4 access to nodes denied.
"""
CHECK: Final = """Validate DeviceProfiles and compare them with the nodes that they select.

Nodes are compared device by device. Accepts the same input as 'springtide plan',
including a live cluster with --kubeconfig, --context or -A. Read-only.

\b
  springtide profile check profiles.yaml -f dump.json
  springtide profile check profiles.yaml --context prod

Exit codes: 0 no node differs from its profile (unregistered nodes are not counted), 1 some differ or a
stored profile is invalid, 2 invalid usage or input, 3 cluster unreachable, 4 access to nodes denied.
"""
LIST: Final = """List DeviceProfiles with their devices, node counts and status.

Accepts the same input as 'springtide plan', including a live cluster with --kubeconfig, --context or -A.

\b
  springtide profile list -A
  springtide profile list profiles.yaml -o wide

Exit codes: 0 success, 2 invalid usage or input, 3 cluster unreachable, 4 access to nodes denied.
"""


@click.group("profile", cls=SuggestingGroup, short_help="Capture, check and list device profiles.")
def profile() -> None:
    """Capture, check and list DeviceProfiles, which describe the devices of new nodes."""


def _input_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    return paths_argument(filename_option(groups_option(command)))


@profile.command(
    "capture", cls=SectionedCommand, help=CAPTURE, short_help="Generate device profiles from nodes."
)
@_input_options
@click.option(
    "-l", "--selector", default="", help="Label selector of the nodes to capture, as in kubectl."
)
@click.option("--group", default="", metavar="NAME", help="Capture the nodes of this node group.")
@click.option(
    "--by",
    default="node.kubernetes.io/instance-type",
    show_default=True,
    metavar="LABEL",
    help="Label that distinguishes node types, without -l or a group's selector.",
)
@click.option(
    "--name",
    default="",
    show_default="the group name or label value",
    metavar="NAME",
    help="Name of the profile.",
)
@click.option(
    "--homogeneity",
    type=SuggestingChoice(HOMOGENEITIES),
    default="Strict",
    show_default=True,
    help="Require identical nodes, take the weakest device in each position, or take what most "
    "nodes have.",
)
@click.option(
    "--on-mismatch",
    type=SuggestingChoice(MISMATCH_ACTIONS),
    default="Quarantine",
    show_default=True,
    help="Action for a node that registers less than its profile.",
)
@format_option(DOCUMENT_FORMATS)
@whole_cluster_options
@verbose_option
@click.pass_context
def capture(ctx: click.Context, /, **options: Any) -> None:
    from springtide.cli.profile import run  # noqa: PLC0415 - keeps --help fast

    is_complete = run.capture(run.CaptureFlags.from_options(options))
    ctx.exit(MATCHES if is_complete else DIFFERS)


@profile.command(
    "check",
    cls=SectionedCommand,
    help=CHECK,
    short_help="Compare device profiles with their nodes.",
)
@_input_options
@format_option(FORMATS, "Output format; 'name' prints only the failing profiles.")
@whole_cluster_options
@display_options
@verbose_option
@click.pass_context
def check(ctx: click.Context, /, **options: Any) -> None:
    from springtide.cli.profile import run  # noqa: PLC0415 - keeps --help fast

    report = run.check(run.ProfileFlags.from_options(options))
    ctx.exit(MATCHES if report.agrees else DIFFERS)


@profile.command(
    "list", cls=SectionedCommand, help=LIST, short_help="List device profiles and their status."
)
@_input_options
@format_option(FORMATS, "Output format; 'name' prints only the names.")
@whole_cluster_options
@display_options
@verbose_option
def list_profiles(**options: Any) -> None:
    from springtide.cli.profile import run  # noqa: PLC0415 - keeps --help fast

    run.list_all(run.ProfileFlags.from_options(options))
