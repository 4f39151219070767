"""Options of `springtide headroom`."""

from typing import Any, Final

import click

from springtide.cli.exit_codes import INCOMPLETE
from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    ChoiceListParam,
    allow_incomplete_option,
    display_options,
    filename_option,
    format_option,
    group_by_label_option,
    paths_argument,
    policy_options,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option

FORMATS: Final = ("table", "wide", "json", "yaml", "csv", "name")
SHAPES: Final = ("given", "pods", "standard")
TABLE_FORMATS: Final = ("table", "wide")

HELP: Final = """Show how many more pods of each shape fit now, where, and what limits them.

Evaluates the most common pod shapes, and standard sizes of each device type. The count is also the
largest gang that can start. Accepts the same input as 'springtide plan', including a live cluster
with --kubeconfig, --context or -A. Read-only.

\b
  springtide headroom
  springtide headroom DIRECTORY --requests gpu=1,gpumem=16384,cpu=4,memory=16Gi
  kubectl get nodes,pods -A -o json | springtide headroom -f - --chart

Exit codes: 0 success, 1 incomplete result, 2 invalid usage or input, 3 cluster unreachable,
4 access to nodes or pods denied.
"""


@click.command(
    "headroom",
    cls=SectionedCommand,
    sections={"Output": "--by --chart --svg"},
    help=HELP,
    short_help="Show how many more pods of each shape fit now.",
)
@paths_argument
@filename_option
@group_by_label_option
@click.option(
    "--groups",
    multiple=True,
    type=click.Path(),
    help="NodeGroups file by whose groups the nodes are listed. May be repeated.",
)
@click.option(
    "--requests",
    multiple=True,
    metavar="NAME=AMOUNT,...",
    help="Evaluate a pod with these resource requests. Names may omit their domain, and type=WORD "
    "selects a device type. May be repeated.",
)
@click.option(
    "--manifest",
    "manifests",
    multiple=True,
    type=click.Path(),
    help="Evaluate the pods or workloads in this file without counting them as usage. May be "
    "repeated.",
)
@click.option(
    "--shapes",
    type=ChoiceListParam(SHAPES),
    show_default="given with --requests or --manifest, else pods,standard",
    help=f"Sources of the pod shapes to evaluate: {', '.join(SHAPES)}.",
)
@click.option(
    "--max-shapes",
    type=click.IntRange(min=0),
    default=10,
    show_default=True,
    help="Maximum number of shapes taken from existing pods.",
)
@click.option(
    "--by",
    metavar="LABEL",
    default="",
    show_default="node groups, else node.kubernetes.io/instance-type, else devices",
    help="Group nodes by this label, by node group ('group') or by device type ('devices').",
)
@format_option(FORMATS, "Output format; 'name' prints only the shapes that fit.")
@click.option("--chart", is_flag=True, help="Show each group's device usage as a bar chart.")
@click.option(
    "--svg", type=click.Path(dir_okay=False), help="Write the device usage chart to this SVG file."
)
@policy_options
@allow_incomplete_option
@whole_cluster_options
@display_options
@verbose_option
@click.pass_context
def headroom(ctx: click.Context, /, *, allow_incomplete: bool, **options: Any) -> None:
    from springtide.cli.headroom import run  # noqa: PLC0415 - keeps --help fast
    from springtide.cli.output_files import check_outputs  # noqa: PLC0415 - keeps --help fast

    flags = run.HeadroomFlags.from_options(options)
    if flags.chart and flags.display.output not in TABLE_FORMATS:
        ctx.fail(f"--chart cannot be combined with -o {flags.display.output}; use --svg FILE.")
    check_outputs({"--svg": [flags.svg]})
    report = run.execute(flags)
    if not allow_incomplete and any(problem.is_blocking for problem in report.problems):
        ctx.exit(INCOMPLETE)
