"""Options of `springtide headroom`."""

import os
from typing import Final, Literal, cast

import click

from springtide.cli.exit_codes import INCOMPLETE
from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    ChoiceListParam,
    ClusterOptions,
    SuggestingChoice,
    allow_incomplete_option,
    display_options,
    filename_option,
    group_by_label_option,
    policy_options,
    resolve_inputs,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option

FORMATS: Final = ("table", "wide", "json", "yaml", "csv", "name")
ABOUT: Final = ("given", "pods", "ladder")
TABLE_FORMATS: Final = ("table", "wide")

HELP: Final = """Show how many more pods of each shape fit now, where, and what limits them.

Evaluates the most common shapes of running and pending pods, and a ladder of standard sizes: fractions
and multiples of each device type. The count is also the largest gang that can start. Accepts the same
input as 'springtide plan', including a live cluster with --kubeconfig, --context or -A. Read-only.

\b
  springtide headroom -A
  springtide headroom DIRECTORY --ask gpu=1,gpumem=16384,cpu=4,memory=16Gi
  kubectl get nodes,pods -A -o json | springtide headroom --chart

Exit codes: 0 success, 1 incomplete result, 2 invalid usage or input, 3 cluster unreachable,
4 access to nodes or pods denied.
"""

Output = Literal["table", "wide", "json", "yaml", "csv", "name"]


@click.command(
    "headroom",
    cls=SectionedCommand,
    sections={"Output": "--by --chart --svg"},
    help=HELP,
    short_help="Show how many more pods of each shape fit now.",
)
@click.argument("paths", nargs=-1, type=click.Path(allow_dash=True), metavar="[PATH]...")
@filename_option
@group_by_label_option
@click.option(
    "--groups",
    multiple=True,
    type=click.Path(),
    help="NodeGroups file whose groups are used as pools. May be repeated.",
)
@click.option(
    "--ask",
    "asks",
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
    help="Evaluate the pods in this file (Pod, Deployment, Job, ...) without counting them as "
    "usage. May be repeated.",
)
@click.option(
    "--about",
    type=ChoiceListParam(ABOUT),
    show_default="given with --ask or --manifest, else pods,ladder",
    help=f"Sources of the pod shapes to evaluate: {', '.join(ABOUT)}.",
)
@click.option(
    "--max-asks",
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
    help="Group nodes into pools by this label, by node group ('group') or by device type "
    "('devices').",
)
@click.option(
    "-o",
    "--output",
    type=SuggestingChoice(FORMATS),
    default="table",
    show_default=True,
    help="Output format; 'name' prints only the shapes that fit.",
)
@click.option("--chart", is_flag=True, help="Show each pool's device usage as a bar chart.")
@click.option(
    "--svg", type=click.Path(dir_okay=False), help="Write the device usage chart to this SVG file."
)
@policy_options
@allow_incomplete_option
@whole_cluster_options
@display_options
@verbose_option
@click.pass_context
def headroom(
    ctx: click.Context,
    *,
    paths: tuple[str, ...],
    filenames: tuple[str, ...],
    groups: tuple[str, ...],
    group_by_label: str,
    asks: tuple[str, ...],
    manifests: tuple[str, ...],
    about: tuple[str, ...] | None,
    max_asks: int,
    by: str,
    output: Output,
    chart: bool,
    svg: str | None,
    node_policy: str,
    device_policy: str,
    strict_hami: bool,
    device_model: Literal["auto", "hami", "plain"],
    allow_incomplete: bool,
    cluster: ClusterOptions,
    warnings: bool,
    no_headers: bool,
    verbosity: int,
) -> None:
    if chart and output not in TABLE_FORMATS:
        ctx.fail(f"--chart cannot be combined with -o {output}; use --svg FILE.")
    # BLAS is unused, and its thread pool is slow to start.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    # Imported late to keep --help fast.
    from springtide.cli.headroom import run  # noqa: PLC0415

    to_read, live = resolve_inputs(ctx, (*paths, *filenames), cluster)
    report = run.execute(
        run.HeadroomArgs(
            paths=(*to_read, *groups),
            cluster=live,
            group_by_label=group_by_label,
            requests=asks,
            manifests=manifests,
            about=cast("tuple[run.QueryKind, ...]", about or ()),
            shapes_max=max_asks,
            by=by,
            node_policy=node_policy,
            device_policy=device_policy,
            is_strict=strict_hami,
            device_model=device_model,
        ),
        run.HeadroomOutput(
            output=output,
            has_headers=not no_headers,
            has_warnings=warnings,
            has_chart=chart,
            svg=svg,
            verbosity=verbosity,
        ),
    )
    if not allow_incomplete and any(problem.is_blocking for problem in report.problems):
        ctx.exit(INCOMPLETE)
