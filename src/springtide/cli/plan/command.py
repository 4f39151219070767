"""Options and exit codes of `springtide plan`."""

from typing import Any, Final

import click
from click.core import ParameterSource

from springtide.cli.help_format import SectionedCommand
from springtide.cli.limits import capacity_options
from springtide.cli.options import (
    ChoiceListParam,
    DurationParam,
    LimitParam,
    allow_incomplete_option,
    cluster_options,
    display_options,
    filename_option,
    format_option,
    group_by_label_option,
    groups_option,
    optimize_options,
    paths_argument,
    policy_options,
    price_options,
)
from springtide.cli.output.verbosity import verbose_option

FORMATS: Final = ("table", "wide", "json", "yaml", "name")
EXPANDERS: Final = ("least-waste", "price", "priority", "most-pods", "least-nodes", "random")

SATISFIED: Final = 0
UNSATISFIED: Final = 1
EXTENDER_FAILED: Final = 3

HELP: Final = """Plan which node groups to scale up, and by how many nodes, so that pending pods can run.

Reads Kubernetes objects, NodeGroups and DeviceProfiles from files, directories or standard input
('-f -'). --kubeconfig and --context add a live cluster; -n and -A read it if there is no
other input. Read-only. Scheduler extenders are contacted only with --call-extenders.

\b
  springtide plan
  springtide plan --context prod job.yaml --groups groups.yaml
  springtide plan DIRECTORY
  kubectl get nodes,pods,daemonsets -A -o json | springtide plan -f -

Exit codes: 0 every pending pod can run after the plan, 1 some cannot or the result is incomplete,
2 invalid usage or input, 3 cluster unreachable or a required extender failed, 4 access to nodes or
pods denied.
"""


@click.command(
    "plan",
    cls=SectionedCommand,
    sections={
        "Scale-up": "--expander --seed --optimize* --enforce-* --balance-* --balancing-*",
        "Limit": "--max-* --*-total",
        "Extender": "--call-extenders --extender-*",
    },
    help=HELP,
    short_help="Plan the scale-up that pending pods need.",
)
@paths_argument
@filename_option
@group_by_label_option
@groups_option
@price_options
@format_option(FORMATS, "Output format; 'name' prints only the groups to scale up.")
@click.option(
    "--expander",
    type=ChoiceListParam(EXPANDERS),
    default="least-waste",
    show_default=True,
    help=f"Strategies for choosing a node group, applied in order: {', '.join(EXPANDERS)}.",
)
@click.option(
    "--seed", type=int, default=0, show_default=True, help="Seed for the random expander."
)
@optimize_options("Choose the cheapest mix of nodes across all groups.")
@click.option(
    "--max-nodes-total",
    type=click.IntRange(min=0),
    default=0,
    show_default="no limit",
    metavar="N",
    help="Maximum number of nodes in the cluster.",
)
@click.option(
    "--max-nodes-per-step",
    type=click.IntRange(min=0),
    default=1000,
    show_default=True,
    metavar="N",
    help="Most nodes that one iteration of the planner adds to a group; 0 is unlimited.",
)
@capacity_options
@click.option(
    "--max-resource-total",
    type=LimitParam("NAME:QUANTITY", "ephemeral-storage:20Ti"),
    multiple=True,
    help="Maximum total node capacity of a resource. May be repeated.",
)
@click.option(
    "--enforce-node-group-min-size",
    is_flag=True,
    help="Scale groups up to their minimum size.",
)
@click.option(
    "--balance-similar-node-groups",
    is_flag=True,
    help="Spread new nodes over similar groups.",
)
@click.option(
    "--balancing-ignore-label",
    multiple=True,
    metavar="LABEL",
    help="A label in which similar groups may differ. May be repeated.",
)
@policy_options
@click.option(
    "--call-extenders",
    is_flag=True,
    help="Call the extenders in the scheduler configuration, instead of assuming that they "
    "accept every node.",
)
@click.option(
    "--extender-budget",
    type=DurationParam(),
    default=60.0,
    show_default=True,
    help="Total time limit for extender calls; 0 is unlimited.",
)
@click.option(
    "--extender-max-calls",
    type=click.IntRange(min=0),
    default=10_000,
    show_default=True,
    metavar="N",
    help="Maximum number of extender calls; 0 is unlimited.",
)
@click.option(
    "--extender-strict-tls",
    is_flag=True,
    help="Reject extenders that have enableHTTPS but no CA.",
)
@allow_incomplete_option
@cluster_options
@display_options
@verbose_option
@click.pass_context
def plan(ctx: click.Context, /, *, allow_incomplete: bool, **options: Any) -> None:
    # Imported late to keep --help fast. numpy loads faster here than inside a deep chain of
    # imports, where CPython maps and unmaps a chunk of its frame stack hundreds of times.
    import numpy as np  # noqa: F401, PLC0415

    from springtide.cli.plan import run  # noqa: PLC0415

    flags = run.PlanFlags.from_options(options)
    if not flags.call_extenders:
        _require_call_extenders(ctx, "extender_budget", "extender_max_calls", "extender_strict_tls")
    report = run.execute(flags)
    if any(extender.is_missing for extender in report.extenders):
        ctx.exit(EXTENDER_FAILED)
    is_blocked = (
        report.stuck
        or not all(gang.is_met for gang in report.gangs)
        or any(pod.is_denied or pod.is_queued for pod in report.apart)
    )
    ctx.exit(
        SATISFIED if report.is_satisfied or (allow_incomplete and not is_blocked) else UNSATISFIED
    )


def _require_call_extenders(ctx: click.Context, *parameters: str) -> None:
    """Reject these options, which have no effect without `--call-extenders`."""
    for name in parameters:
        if ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            option = f"--{name.replace('_', '-')}"
            ctx.fail(f"{option} requires --call-extenders.")
