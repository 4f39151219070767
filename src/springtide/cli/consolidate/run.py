"""Runs `springtide consolidate` and prints its report."""

import msgspec

from springtide.apps.consolidate.report import ConsolidationReport
from springtide.apps.consolidate.run import run
from springtide.apps.groups import resolve_groups
from springtide.base.escaping import escape_controls
from springtide.cli.consolidate.table import render
from springtide.cli.input import read_input
from springtide.cli.options import ClusterOptions
from springtide.cli.output import formats
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.terminal import standard_output
from springtide.cli.output.warning import print_problems
from springtide.cli.plan.table import CommandTimings, TableStyle
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.engine.scaledown import ScaleDownOptions
from springtide.model.device_model import DeviceModelOption
from springtide.state.registry import PlacementPolicies


class ConsolidateFlags(msgspec.Struct, frozen=True, kw_only=True):
    group_by_label: str
    output: str
    optimize_s: float | None
    allow_incomplete: bool
    scale_down_utilization_threshold: float
    scale_down_gpu_utilization_threshold: float
    ignore_daemonsets_utilization: bool
    skip_nodes_with_system_pods: bool
    skip_nodes_with_local_storage: bool
    skip_nodes_with_custom_controller_pods: bool
    skip_nodes_with_job_pods: bool
    scale_down_allow_smaller_devices: bool
    node_policy: str
    device_policy: str
    strict_hami: bool
    device_model: DeviceModelOption
    warnings: bool
    no_headers: bool
    verbosity: int


def execute(
    paths: tuple[str, ...], cluster: ClusterOptions | None, flags: ConsolidateFlags
) -> ConsolidationReport:
    """Print and return the report."""
    options = ScaleDownOptions(
        utilization_threshold=flags.scale_down_utilization_threshold,
        gpu_utilization_threshold=flags.scale_down_gpu_utilization_threshold,
        ignores_daemon_sets=flags.ignore_daemonsets_utilization,
        skips_system_pods=flags.skip_nodes_with_system_pods,
        skips_local_storage=flags.skip_nodes_with_local_storage,
        skips_custom_controllers=flags.skip_nodes_with_custom_controller_pods,
        skips_unknown_jobs=flags.skip_nodes_with_job_pods,
        allows_smaller_devices=flags.scale_down_allow_smaller_devices,
    )
    policies = PlacementPolicies(
        node=flags.node_policy,
        device=flags.device_policy,
        is_strict=flags.strict_hami,
        device_model=flags.device_model,
    )
    clock = MachineClock()
    started_s = clock.monotonic_s()
    with open_reporter(flags.verbosity) as reporter:
        decoded = read_input(paths, cluster, clock=clock, reporter=reporter)
        decoded = resolve_groups(decoded, label=flags.group_by_label)
        read_s = clock.monotonic_s()
        reporter.progress.begin("Simulating removals")
        report = run(
            decoded,
            options,
            policies,
            now_s=MachineWallClock().unix_s(),
            clock=clock,
            optimize_s=flags.optimize_s,
        )
    timings = CommandTimings(reading_s=read_s - started_s, planning_s=clock.monotonic_s() - read_s)
    print_problems(report.problems, output=flags.output, has_warnings=flags.warnings)
    terminal = standard_output()
    if text := _format(report, timings, flags, terminal.width):
        terminal.write(text)
    return report


def _format(
    report: ConsolidationReport, timings: CommandTimings, flags: ConsolidateFlags, width: int | None
) -> str:
    if flags.output == "json":
        return formats.as_json(report)
    if flags.output == "yaml":
        return formats.as_yaml(report)
    if flags.output == "name":
        # These names may be piped to `kubectl drain`, which does not see the exit code.
        is_incomplete = any(problem.is_blocking for problem in report.problems)
        nodes = () if is_incomplete and not flags.allow_incomplete else report.removable
        return "\n".join(f"node/{escape_controls(node.name)}" for node in nodes)
    style = TableStyle(
        is_wide=flags.output == "wide",
        has_headers=not flags.no_headers,
        has_warnings=flags.warnings,
        width=width,
    )
    return render(report, timings, style)
