"""Options and exit codes of `springtide replay`."""

from typing import TYPE_CHECKING, Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    DEVICE_POLICIES,
    NODE_POLICIES,
    did_you_mean,
    display_options,
    filename_option,
    format_option,
    paths_argument,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

FORMATS: Final = ("table", "wide", "json", "yaml", "csv", "name")
RECORDED: Final = "recorded"
PAIRS: Final = tuple(f"{node}/{device}" for node in NODE_POLICIES for device in DEVICE_POLICIES)
POLICIES: Final = (*PAIRS, RECORDED)
SPREAD: Final = "spread/binpack"

SAME: Final = 0
DIFFERS: Final = 1

HELP: Final = """Reschedule a cluster's pods under two policies and compare the placements.

Pods arrive on empty nodes in creation order. A policy is a
node policy and a device policy, such as binpack/spread; 'recorded' is the placement in the input. Accepts
the same input as 'springtide plan', including a live cluster with --kubeconfig, --context or -A, or a CSV
trace with --nodes and --pods. Read-only.

\b
  springtide replay DIRECTORY
  springtide replay DIRECTORY --policy fragmentation/fragmentation --against binpack/spread
  springtide replay --nodes nodes.csv --pods pods.csv --against spread/binpack
  kubectl get nodes,pods -A -o json | springtide replay -f - -o wide

Exit codes: 0 no pod differs, 1 some differ, 2 invalid usage or input, 3 cluster unreachable, 4 access to
nodes or pods denied.
"""

POLICY_HINT: Final = (
    f"Use NODES/DEVICES with {', '.join(NODE_POLICIES)} for nodes and {', '.join(DEVICE_POLICIES)} "
    f"for devices, or {RECORDED}."
)


class PolicyPairParam(click.ParamType[str]):
    """`NODE_POLICY/DEVICE_POLICY`, or `recorded`."""

    name = "policy"

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        return "NODES/DEVICES"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        if value not in POLICIES:
            # A single word is equally close to every pair that contains it.
            suggestion = did_you_mean(str(value), POLICIES if "/" in str(value) else (RECORDED,))
            self.fail(
                f"{value!r} is not a valid policy.{suggestion or f' {POLICY_HINT}'}", param, ctx
            )
        return str(value)

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem[str]]:
        from click.shell_completion import CompletionItem  # noqa: PLC0415 - seldom needed

        return [CompletionItem(name) for name in POLICIES if name.startswith(incomplete)]


@click.command(
    "replay",
    cls=SectionedCommand,
    sections={"Input": "--nodes --pods", "Output": "--limit"},
    help=HELP,
    short_help="Compare pod placements under two policies.",
)
@paths_argument
@filename_option
@click.option(
    "--nodes",
    "trace",
    type=click.Path(dir_okay=False),
    help="CSV node list of a trace. Requires --pods.",
)
@click.option(
    "--pods", type=click.Path(dir_okay=False), help="CSV pod list of a trace. Requires --nodes."
)
@click.option(
    "--with-departures",
    is_flag=True,
    help="Remove a trace's pods at their deletion times. By default no pod departs.",
)
@click.option(
    "--policy",
    type=PolicyPairParam(),
    default="binpack/spread",
    show_default=True,
    help="Baseline node and device policy, or 'recorded'.",
)
@click.option(
    "--against",
    type=PolicyPairParam(),
    default=None,
    show_default=f"{RECORDED}, or {SPREAD} for a trace",
    help="Policy to compare with the baseline, or 'recorded'.",
)
@click.option(
    "--devices-only",
    is_flag=True,
    help="Replay only pods that request devices; the others stay on their nodes.",
)
@click.option(
    "--limit",
    type=click.IntRange(min=0),
    default=None,
    show_default="20, or all with -o wide",
    help="Maximum number of differing pods to list.",
)
@format_option(FORMATS, "Output format; 'csv' and 'name' print only the pods that differ.")
@whole_cluster_options
@display_options
@verbose_option
@click.pass_context
def replay(ctx: click.Context, /, *, against: str | None, **options: Any) -> int:
    from springtide.cli.replay import run  # noqa: PLC0415 - keeps --help fast

    options["against"] = against or (RECORDED if options["trace"] is None else SPREAD)
    flags = run.ReplayFlags.from_options(options)
    if (flags.trace is None) != (flags.pods is None):
        present, missing = ("--nodes", "--pods") if flags.pods is None else ("--pods", "--nodes")
        ctx.fail(f"{present} requires {missing}: a trace has one file for nodes and one for pods.")
    cluster = flags.input.cluster
    is_live = cluster.kubeconfig or cluster.context or cluster.has_all_namespaces
    if flags.trace is not None and (flags.input.paths or flags.input.filenames or is_live):
        ctx.fail("--nodes and other input are mutually exclusive.")
    if flags.with_departures and flags.trace is None:
        ctx.fail("--with-departures requires --nodes: only a trace has deletion times.")
    return SAME if run.execute(flags).is_same else DIFFERS
