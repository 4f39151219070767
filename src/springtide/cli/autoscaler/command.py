"""Options of `springtide autoscaler`. They have Cluster Autoscaler's names and defaults."""

import math
from collections.abc import Callable
from typing import Any, Final

import click
from click.core import ParameterSource

from springtide.cli.autoscaler.compatibility import translate_args
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.limits import capacity_options
from springtide.cli.options import (
    ChoiceListParam,
    DurationParam,
    SuggestingGroup,
    WholeSecondsParam,
    connection_options,
    did_you_mean,
    optimize_options,
    output_option,
    policy_options,
    request_timeout_option,
)
from springtide.cli.plan.command import EXPANDERS
from springtide.cli.syntax import BoolParam, option

HELP: Final = """Add nodes for pending pods and remove unneeded ones, counting shared devices exactly.

In companion mode, it runs beside your autoscaler and asks it for the nodes of the pods that it cannot serve. Use placeholder beside Cluster Autoscaler, also on GKE and AKS. No other flag is required.

\b
  springtide autoscaler --cloud-provider placeholder --dry-run
  springtide autoscaler --cloud-provider karpenter --dry-run
  springtide autoscaler status

With another provider, it replaces Cluster Autoscaler and takes its flags. An unsupported one that matters causes a warning or an error.
"""

_WARNINGS: Final = "springtide.ignored_flags"
_Decorator = Callable[[Callable[..., Any]], Callable[..., Any]]


def _option(name: str, default: object, text: str, kind: Any = str, **kwargs: Any) -> _Decorator:
    return option(name, type=kind, default=default, show_default=default != "", help=text, **kwargs)


def _duration(name: str, default: str, text: str) -> _Decorator:
    return _option(name, default, text, DurationParam())


def _count(name: str, default: int, text: str, minimum: int = 0, **kwargs: Any) -> _Decorator:
    return _option(name, default, text, click.IntRange(min=minimum), metavar="N", **kwargs)


def _ratio(name: str, text: str) -> _Decorator:
    return _option(name, 0.5, text, click.FloatRange(0, 1), metavar="RATIO")


def _boolean(name: str, default: str, text: str) -> _Decorator:
    return _option(name, default, text, BoolParam())


def _repeated(name: str, metavar: str, text: str, **kwargs: Any) -> _Decorator:
    return option(name, multiple=True, metavar=metavar, help=f"{text} May be repeated.", **kwargs)


def _connection(command: Callable[..., Any]) -> Callable[..., Any]:
    for decorate in (
        _option(
            "--status-config-map-name",
            "",
            "Name of the status ConfigMap.  [default: cluster-autoscaler-status, or springtide-autoscaler-status in companion mode]",
        ),
        click.option(
            "-n",
            "--namespace",
            default="kube-system",
            show_default=True,
            help="Namespace of the status ConfigMap and the Lease.",
        ),
        connection_options,
    ):
        command = decorate(command)
    return command


class _AutoscalerGroup(SuggestingGroup):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Name all unsupported flags at once, since they often come from a copied Deployment."""
        known = [name for param in self.get_params(ctx) for name in param.opts]
        args, ctx.meta[_WARNINGS], errors = translate_args(args, known)
        if errors and not ctx.resilient_parsing:
            ctx.fail(" ".join(errors))
        passed = [arg.partition("=")[0] for arg in args if arg.startswith("--")]
        try:
            return super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            unknown = [flag for flag in passed if flag not in known] or [error.option_name]
            shown = sorted(self.displayed_names(ctx))
            hint = did_you_mean(unknown[0], shown) if len(unknown) == 1 else ""
            ctx.fail(f"Remove the flags that are not implemented: {', '.join(unknown)}.{hint}")


@click.group(
    "autoscaler",
    cls=_AutoscalerGroup,
    invoke_without_command=True,
    sections={
        "Companion": "--scale-down-in-companion-mode --scale-down-handover-timeout",
        "Node group": "--cloud-config --clusterapi-* --nodes --node-group-auto-discovery --filename",
        "Server": "--address --leader-* --other-autoscaler-lease --*status-config* --scan-interval",
        "Extender": "--scheduler-config-file --extender-*",
        "Scale-up": "--exp* --optimize* --*-total --enforce-* --balanc* --new-pod-* --bypassed-* "
        "--nominate-*",
        "ProvisioningRequest": "--enable-provisioning-requests --check-capacity-*",
        "CapacityBuffer": "--capacity-buffer-*",
        "Node health": "--sta*-taint --max-node-* --*-backoff-* --*-total-unready-*",
        "Scale-down": "--scale-down-* --ignore-* --skip-* --unremovable-* --max-* --node-delet*",
    },
    help=HELP,
    short_help="Add and remove nodes for pods that share devices.",
)
@_option(
    "--cloud-provider",
    "",
    "Required: placeholder or karpenter for companion mode; otherwise aws, clusterapi, externalgrpc or kwok.",
    metavar="NAME",
)
@_boolean(
    "--scale-down-in-companion-mode",
    "false",
    "Drain nodes for the other autoscaler to remove, and replace drifted ones. This evicts pods. "
    "It changes four defaults: --scale-down-gpu-utilization-threshold to 1, "
    "--scale-down-delay-after-add to 0s, --unremovable-node-recheck-timeout to 1m, and "
    "--scale-down-unneeded-time to 1m, or to 10m while the load swings.",
)
@_duration(
    "--scale-down-handover-timeout",
    "30m",
    "How long that autoscaler has to remove a node, after any consolidateAfter.",
)
@_option("--cloud-config", "", "Configuration file of the provider.", metavar="FILE")
@_boolean(
    "--clusterapi-cloud-config-authoritative",
    "false",
    "Without --cloud-config, find Cluster API in the pod's own cluster, not in that of --kubeconfig.",
)
@_repeated("--nodes", "MIN:MAX:NAME", "A node group of the provider.")
@_repeated("--node-group-auto-discovery", "SPEC", "Discover groups, for example asg:tag=KEY.")
@click.option(
    "-f",
    "--filename",
    multiple=True,
    metavar="PATH",
    help="NodeGroups, DeviceProfiles, priorities or a device configuration; in companion mode, also what az, gcloud or aws prints of the groups. May be repeated.",
)
@_option(
    "--scheduler-config-file",
    "",
    "KubeSchedulerConfiguration; its extenders are called.",
    metavar="FILE",
)
@_connection
@_boolean("--dry-run", "false", "Log decisions and change nothing.")
@_option("--address", ":8085", "Address of /metrics, /healthz and /readyz.")
@_boolean("--leader-elect", "true", "Act only while holding a Lease.")
@_option("--leader-elect-resource-name", "springtide-autoscaler", "Name of the Lease.")
@_repeated(
    "--other-autoscaler-lease",
    "NAMESPACE/NAME",
    "Pause while its holder may manage the same groups. The default is cluster-autoscaler in "
    "--namespace and in kube-system; none turns the check off.",
)
@_boolean(
    "--write-status-configmap", "true", "Write the status, and keep backoffs across restarts."
)
@_duration("--scan-interval", "10s", "Time between loops. An unschedulable pod starts one early.")
@option(
    "--expander",
    type=ChoiceListParam(EXPANDERS),
    default="least-waste",
    help=f"Strategies for choosing a node group, applied in order: {', '.join(EXPANDERS)}.  "
    "[default: least-waste; in companion mode, priority and then the cheapest plan]",
)
@optimize_options(
    "Add the cheapest mix of nodes, and pass its placements to the extender. Every group needs a price."
)
@_count("--max-nodes-total", 0, "Maximum number of nodes in the cluster; 0 is unlimited.")
@capacity_options
@_boolean("--enforce-node-group-min-size", "false", "Scale groups up to their minimum size.")
@_boolean("--balance-similar-node-groups", "false", "Spread new nodes over similar groups.")
@_repeated("--balancing-ignore-label", "LABEL", "A label in which similar groups may differ.")
@_option(
    "--expendable-pods-priority-cutoff",
    -10,
    "Pods below this priority cause no scale-up and keep no node.",
    int,
)
@_boolean("--nominate-pods", "true", "Steer pending pods to their planned nodes.")
@_duration("--new-pod-scale-up-delay", "0s", "Pods younger than this cause no scale-up.")
@_repeated(
    "--bypassed-scheduler-names",
    "NAMES",
    "Schedulers whose pods count before they are marked unschedulable.",
)
@_boolean(
    "--enable-provisioning-requests", "false", "Serve ProvisioningRequests, such as those of Kueue."
)
@_option(
    "--check-capacity-processor-instance",
    "",
    "Serve only Springtide's own classes, and the checks whose processorInstance is this name.",
    metavar="NAME",
)
@_boolean(
    "--capacity-buffer-controller-enabled",
    "false",
    "Serve CapacityBuffers: keep their room, add nodes and write their status.",
)
@_boolean(
    "--capacity-buffer-pod-injection-enabled",
    "false",
    "Keep the room of CapacityBuffers whose status another controller writes.",
)
@_repeated(
    "--startup-taint",
    "KEY",
    "A taint that marks a node as still starting.",
    aliases=["--ignore-taint"],
)
@_repeated("--status-taint", "KEY", "A taint that new nodes will not have.")
@_duration("--max-node-provision-time", "15m", "Time until a scale-up counts as failed.")
@_duration(
    "--max-node-startup-time", "15m", "Time that a new node has to get ready and register devices."
)
@_duration("--initial-node-group-backoff-duration", "5m", "First backoff after a failed scale-up.")
@_duration("--max-node-group-backoff-duration", "30m", "Longest backoff of a group.")
@_duration("--node-group-backoff-reset-timeout", "3h", "Time after which failures are forgotten.")
@_count("--ok-total-unready-count", 3, "Number of unready nodes that is always tolerated.")
@_option(
    "--max-total-unready-percentage",
    45,
    "Share of unready nodes that pauses autoscaling.",
    click.FloatRange(0, 100),
    metavar="PERCENT",
)
@_boolean("--scale-down-enabled", "true", "Remove unneeded nodes.")
@_duration("--scale-down-unneeded-time", "10m", "How long a node is unneeded before its removal.")
@_duration(
    "--scale-down-unready-time", "20m", "How long an unready node is unneeded before its removal."
)
@_duration("--scale-down-delay-after-add", "10m", "Pause of scale-down after a scale-up.")
@_duration("--scale-down-delay-after-delete", "0s", "Pause of scale-down after a removal.")
@_duration(
    "--scale-down-delay-after-failure", "3m", "First backoff of a node whose removal failed."
)
@_boolean("--scale-down-delay-type-local", "false", "Pause only the group that was scaled.")
@_ratio("--scale-down-utilization-threshold", "Nodes with higher CPU or memory requests stay.")
@_ratio("--scale-down-gpu-utilization-threshold", "Nodes with higher device utilization stay.")
@_boolean("--scale-down-unready-enabled", "true", "Also remove unneeded nodes that are unready.")
@_boolean("--ignore-mirror-pods-utilization", "false", "Leave static pods out of utilization.")
@_boolean("--ignore-daemonsets-utilization", "false", "Leave DaemonSet pods out of utilization.")
@_boolean(
    "--skip-nodes-with-system-pods", "true", "Keep nodes with kube-system pods without a PDB."
)
@_boolean("--skip-nodes-with-local-storage", "true", "Keep nodes with emptyDir or hostPath pods.")
@_boolean(
    "--skip-nodes-with-custom-controller-pods",
    "true",
    "Keep nodes with pods of custom controllers.",
)
@_boolean("--skip-nodes-with-job-pods", "true", "Keep nodes with Jobs' pods, unless safe to evict.")
@_boolean(
    "--scale-down-allow-smaller-devices",
    "false",
    "Let pods with whole GPUs move to less or unknown device memory.",
)
@_duration(
    "--unremovable-node-recheck-timeout", "5m", "Time until an unremovable node is checked again."
)
@_count(
    "--max-scale-down-parallelism",
    10,
    "Number of nodes that are removed at once.",
    1,
    aliases=["--max-empty-bulk-delete"],
)
@_count("--max-drain-parallelism", 1, "Number of nodes with pods that are drained at once.", 1)
@_count("--max-bulk-soft-taint-count", 10, "Number of PreferNoSchedule taints changed per loop.")
@_duration("--node-delete-delay-after-taint", "5s", "Time between tainting and draining a node.")
@_duration("--max-pod-eviction-time", "2m", "How long to retry an eviction or await a replacement.")
@_option(
    "--max-graceful-termination-sec",
    600,
    "How long to wait for an evicted pod, unless its grace period is longer.",
    WholeSecondsParam(),
)
@_duration(
    "--node-deletion-delay-timeout", "2m", "How long delay-deletion annotations keep a node."
)
@_duration("--extender-budget", "20s", "Time for extender calls per loop; 0 is unlimited.")
@_count("--extender-max-calls", 5000, "Extender calls per loop; 0 is unlimited.")
@_boolean("--extender-strict-tls", "false", "Reject extenders that have enableHTTPS but no CA.")
@policy_options
@click.pass_context
def autoscaler(ctx: click.Context, /, **options: Any) -> None:
    """Run the autoscaler, unless a subcommand is given."""
    if ctx.invoked_subcommand is not None:
        if any(ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE for name in options):
            ctx.fail(f"Put the flags after {ctx.invoked_subcommand!r}.")
        return
    for name, value in options.items():
        if isinstance(value, float) and not math.isfinite(value):
            raise CommandError(f"--{name.replace('_', '-')} must be a finite number.", USAGE)
    options["given"] = frozenset(
        name for name in options if ctx.get_parameter_source(name) is not ParameterSource.DEFAULT
    )
    if "expander" not in options["given"]:
        options["expander"] = ()  # The provider decides.
    from springtide.cli.autoscaler import flags, run  # noqa: PLC0415 - keeps --help fast

    run.execute(flags.AutoscalerFlags.from_options(options), ctx.meta[_WARNINGS])


@autoscaler.command("status")
@_connection
@request_timeout_option
@output_option
@click.pass_context
def status(ctx: click.Context, /, **options: Any) -> None:
    """Show node groups, scale-ups in progress, backoffs and pods that no group helps.

    Exits with 1 if the autoscaler is paused or has written no status for five minutes.
    """
    from springtide.cli.autoscaler.status import StatusFlags, show_status  # noqa: PLC0415 - keeps --help fast

    ctx.exit(0 if show_status(StatusFlags.from_options(options)) else 1)
