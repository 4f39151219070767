"""Options and exit codes of `springtide consolidate`."""

from typing import Any, Final

import click

from springtide.cli.autoscaler.command import autoscaler
from springtide.cli.exit_codes import INCOMPLETE
from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    allow_incomplete_option,
    display_options,
    filename_option,
    format_option,
    group_by_label_option,
    groups_option,
    optimize_options,
    paths_argument,
    policy_options,
    price_options,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option

HELP: Final = """Show which nodes can be removed, where their pods would go, and what blocks the other nodes.

Each node follows the rules of its autoscaler: Karpenter, Cluster Autoscaler or Springtide's. A
scale-down flag that you pass applies to all nodes. Read-only.

\b
  springtide consolidate
  kubectl get -A -o json \\
    nodes,pods,pdb,jobs,rs,sts,ns,quota,limits,pc,pvc,pv,sc,csinodes \\
    | springtide consolidate -f -

With DRA, a dump also needs resourceclaims,resourceclaimtemplates,resourceslices,deviceclasses.

Exit codes: 0 success, 1 the result is incomplete, 2 invalid usage or input, 3 cluster unreachable,
4 access to nodes or pods denied.
"""

_AUTOSCALER_FLAGS: Final = (
    "scale_down_utilization_threshold",
    "scale_down_gpu_utilization_threshold",
    "ignore_daemonsets_utilization",
    "skip_nodes_with_system_pods",
    "skip_nodes_with_local_storage",
    "skip_nodes_with_custom_controller_pods",
    "skip_nodes_with_job_pods",
    "scale_down_allow_smaller_devices",
)


@click.command(
    "consolidate",
    cls=SectionedCommand,
    sections={"Scale-down": "--scale-down-* --ignore-* --skip-* --optimize*"},
    params=[param for param in autoscaler.params if param.name in _AUTOSCALER_FLAGS],
    help=HELP,
    short_help="Find the nodes that can be removed.",
)
@paths_argument
@filename_option
@group_by_label_option
@groups_option
@price_options
@format_option(
    ("table", "wide", "json", "yaml", "name"),
    "Output format; 'name' prints only the nodes that `kubectl drain` can empty.",
)
@optimize_options("Also replace nodes with cheaper ones.")
@allow_incomplete_option
@policy_options
@whole_cluster_options
@display_options
@verbose_option
@click.pass_context
def consolidate(ctx: click.Context, /, **options: Any) -> None:
    from springtide.cli.consolidate import run  # noqa: PLC0415 - keeps --help fast

    flags = run.ConsolidateFlags.from_options(options)
    if flags.optimize_s and flags.display.output == "name":
        ctx.fail("-o name would hide the nodes that --optimize adds first; use -o json.")
    default = click.core.ParameterSource.DEFAULT
    given = {name for name in _AUTOSCALER_FLAGS if ctx.get_parameter_source(name) is not default}
    report = run.execute(flags, given)
    if not flags.allow_incomplete and any(problem.is_blocking for problem in report.problems):
        ctx.exit(INCOMPLETE)
