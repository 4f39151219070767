"""The `springtide gang` group, and the options of its offline commands."""

import math
from typing import Any

import click
from click.core import ParameterSource

from springtide.cli.exit_codes import INCOMPLETE
from springtide.cli.gang import live_commands
from springtide.cli.options import (
    DurationParam,
    SuggestingGroup,
    allow_incomplete_option,
    filename_option,
    output_option,
    paths_argument,
    policy_options,
    previous_option,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option


@click.group(cls=SuggestingGroup)
def gang() -> None:
    """Schedule gangs by topology and return them to their nodes."""


gang.add_command(live_commands.run)
gang.add_command(live_commands.volcano)
gang.add_command(live_commands.status)


@gang.command(short_help="Show the node and chips of each pending rank.")
@paths_argument
@filename_option
@previous_option
@output_option
@policy_options
@allow_incomplete_option
@whole_cluster_options
@verbose_option
@click.pass_context
def plan(ctx: click.Context, /, *, allow_incomplete: bool, **options: Any) -> None:
    """Show what one cycle of the gang scheduler would decide. Read-only.

    Prints where each pending rank goes, why jobs wait, and which pods would be evicted.
    Accepts the same input as 'springtide plan'.

    \b
      springtide gang plan examples/super-pod
      springtide gang plan --previous yesterday.json

    Exit codes: 0 every pending pod has a place, 1 some do not or the result is incomplete, 2 invalid
    usage or input, 3 cluster unreachable, 4 access denied.
    """
    from springtide.cli.gang import run  # noqa: PLC0415 - keeps --help fast

    report = run.print_plan(run.GangPlanFlags.from_options(options))
    is_placed = all(len(job.ranks) == job.pending for job in report.jobs)
    if not (is_placed if allow_incomplete else report.fits):
        ctx.exit(INCOMPLETE)


@gang.command(short_help="Measure what returning to previous nodes saves.")
@paths_argument
@filename_option
@click.option(
    "--churn",
    type=click.FloatRange(0, 1),
    default=0.0,
    show_default=True,
    metavar="FRACTION",
    help="Short-lived background pods, as a fraction of the number of nodes.",
)
@click.option(
    "--variation",
    type=click.FloatRange(0, 1),
    default=0.2,
    show_default=True,
    metavar="FRACTION",
    help="How far a day's demand may differ from the profile.",
)
@click.option(
    "--job-time",
    type=DurationParam(),
    default="48h",
    show_default=True,
    help="Mean run time of a training job, which a new one then replaces. 0s: jobs never end.",
)
@click.option("--seed", default=0, show_default=True, help="Seed of everything that is random.")
@click.option(
    "--days", type=click.IntRange(1, 90), default=3, show_default=True, help="Days to simulate."
)
@click.option(
    "--cached-images",
    type=click.IntRange(min=1),
    default=3,
    show_default=True,
    help="Number of workload images that fit a node's disk. Unless you pass it, a node whose "
    "disk has a known size goes by that.",
)
@click.option(
    "--pull-time",
    type=DurationParam(),
    default="10m",
    show_default=True,
    help="Time to pull a workload's images if no node lists their size, at most 24h.",
)
@live_commands.setting_option(
    "--pull-bandwidth",
    metavar="QUANTITY",
    help="Bytes that a node pulls per second. Default: pull-bandwidth of the input, or 50M.",
)
@live_commands.pre_pull_option
@live_commands.move_option
@output_option
@click.option("--svg", type=click.Path(dir_okay=False), help="Plot the timeline to this SVG file.")
@whole_cluster_options
@verbose_option
@click.pass_context
def simulate(ctx: click.Context, /, **options: Any) -> None:
    """Simulate daily inference peaks against training jobs. Read-only.

    Compares lost work, evictions, image pulls and waits with a baseline that prefers only nodes
    with the image. The pod annotation springtide.io/daily-replicas gives a workload's replicas
    over a day, such as "1,4,8,2".

    \b
      springtide gang simulate examples/tidal
      springtide gang simulate examples/tidal --churn 0.2 --svg tidal.svg

    Exit codes: 0 success, 1 a job never started or the result is incomplete, 2 invalid usage or
    input, 3 cluster unreachable, 4 access denied.
    """
    from springtide.cli.gang import run  # noqa: PLC0415 - keeps --help fast
    from springtide.cli.output_files import check_outputs  # noqa: PLC0415 - keeps --help fast

    if ctx.get_parameter_source("cached_images") is ParameterSource.DEFAULT:
        options["cached_images"] = None
    flags = run.SimulateFlags.from_options(options)
    for name, fraction in (("churn", flags.churn), ("variation", flags.variation)):
        if math.isnan(fraction):
            ctx.fail(f"--{name} must be a number from 0 to 1.")
    if flags.pull_time > 24 * 3600:
        ctx.fail("--pull-time must be at most 24h.")
    check_outputs({"--svg": [flags.svg]})
    report = run.print_simulation(flags)
    if any(problem.is_blocking for problem in report.problems):
        ctx.exit(INCOMPLETE)
