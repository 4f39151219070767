"""Options and help of `springtide replicas manifest`."""

from typing import Any, Final

import click
from click.core import ParameterSource

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import SuggestingChoice, WholeSecondsParam

HELP: Final = """Generate a workload's Kubernetes objects from its ReplicasConfiguration.

Prints an HPA (with scale-down disabled by default), RBAC objects with an admission policy that
narrows them, a PodMonitor, alerts and a PodDisruptionBudget. With `scaler: leader`, it prints only
the RBAC objects, the policy and the budget.
To add the sidecar to existing manifests too, use `replicas inject`.

\b
  springtide replicas manifest --config chat.yaml --workload statefulset.yaml | kubectl apply -f -
  springtide replicas manifest --config chat.yaml --workload statefulset.yaml --patch > patch.yaml
  springtide replicas manifest --config chat.yaml --workload statefulset.yaml --hpa hpa.yaml --check

Exit codes: 0 success, 2 invalid usage, configuration or installed object.
"""
KINDS: Final = (
    "ServiceAccount",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "Role",
    "RoleBinding",
    "PodDisruptionBudget",
    "PodMonitor",
    "PrometheusRule",
    "APIService",
    "HorizontalPodAutoscaler",
    "ScaledObject",
)
FALLBACKS: Final = ("cluster-flag", "executor")
WINDOW_S_MAX: Final = 3600
PERIOD_S_MAX: Final = 1800
REPLICAS_MAX: Final = 2**31 - 1


@click.command(
    "manifest",
    help=HELP,
    short_help="Generate a workload's Kubernetes objects.",
    cls=SectionedCommand,
    sections={
        "Scale-down": "--allow-scale-down --scale-down-* --floor",
        "Output": "--patch --check --without --output-dir",
    },
)
@click.option("--config", required=True, metavar="FILE", help="ReplicasConfiguration file.")
@click.option(
    "--workload",
    default="",
    metavar="FILE",
    help="The StatefulSet or Deployment with the rest of its chart, to validate and take defaults from.",
)
@click.option("--hpa", default="", metavar="FILE", help="Manifest with installed HPAs to validate.")
@click.option(
    "-n",
    "--namespace",
    default="",
    show_default="from the workload",
    help="Namespace of the generated objects.",
)
@click.option(
    "-l",
    "--selector",
    default="",
    show_default="from the workload",
    help="Label selector for the workload's pods.",
)
@click.option(
    "--service-account",
    default="",
    metavar="NAME",
    show_default="from the workload, or its name",
    help="Service account of the members.",
)
@click.option(
    "--container",
    default="",
    metavar="NAME",
    show_default="the sidecar, the configured one, or the first",
    help="Container that runs the member.",
)
@click.option(
    "--app-container",
    multiple=True,
    metavar="NAME",
    show_default="all others, if the member is a sidecar",
    help="A container that must keep running until the member has drained. May be repeated.",
)
@click.option(
    "--metrics-api",
    type=SuggestingChoice(("external", "custom", "keda", "none")),
    default="external",
    show_default=True,
    help="What applies the count: an HPA on the adapter's external or custom metrics, a "
    "ScaledObject of KEDA, or with none an executor.",
)
@click.option(
    "--ordinals-start",
    type=click.IntRange(0, REPLICAS_MAX),
    show_default="from the workload, or 0",
    help="First pod ordinal of the StatefulSet.",
)
@click.option(
    "--floor",
    type=click.IntRange(0, REPLICAS_MAX),
    help="Highest index that holds state (hpa_stateful_index). replicas.max must not be below it.",
)
@click.option(
    "--kubernetes-version",
    default="1.35",
    show_default=True,
    metavar="1.N",
    help="Cluster version. A per-HPA tolerance requires 1.33 or later.",
)
@click.option(
    "--tolerance-fallback",
    type=SuggestingChoice(FALLBACKS),
    help="How to scale exactly before 1.33: with a cluster-wide tolerance of 0, or with an "
    "executor.",
)
@click.option("--allow-scale-down", is_flag=True, help="Enable scale-down in the HPA.")
@click.option(
    "--scale-down-window",
    type=WholeSecondsParam(0, WINDOW_S_MAX),
    default=60,
    show_default=True,
    help="Scale-down stabilization window of the HPA.",
)
@click.option(
    "--scale-down-pods",
    type=click.IntRange(1, REPLICAS_MAX),
    default=1,
    show_default=True,
    help="Maximum number of pods removed per --scale-down-period.",
)
@click.option(
    "--scale-down-period",
    type=WholeSecondsParam(1, PERIOD_S_MAX),
    default=30,
    show_default=True,
    help="Period to which --scale-down-pods applies.",
)
@click.option(
    "--metrics-port",
    default="metrics",
    show_default=True,
    metavar="NAME",
    help="Name of the container port that serves metrics.",
)
@click.option(
    "--prestop-port",
    default="",
    metavar="NAME",
    show_default="the metrics port",
    help="Name or number of the port that serves /hpa/prestop.",
)
@click.option(
    "--stop-time",
    type=WholeSecondsParam(),
    default=30,
    show_default=True,
    help="Time that a member needs to exit after draining.",
)
@click.option(
    "--monitor-label",
    multiple=True,
    metavar="KEY=VALUE",
    help="Label by which Prometheus selects the PodMonitor and PrometheusRule. May be repeated.",
)
@click.option(
    "--ca-bundle",
    default="",
    metavar="FILE",
    help="PEM CA bundle for the adapter's certificate. Adds the APIService to the output.",
)
@click.option(
    "--without",
    multiple=True,
    type=SuggestingChoice(KINDS),
    help="Omit this kind of object. May be repeated.",
)
@click.option("--patch", is_flag=True, help="Print the workload patch instead of the objects.")
@click.option("--check", is_flag=True, help="Validate only; print no objects.")
@click.option(
    "-o",
    "--output",
    type=SuggestingChoice(("yaml", "json")),
    default="yaml",
    show_default=True,
    help="Output format.",
)
@click.option(
    "--output-dir",
    default="",
    metavar="DIR",
    help="Write one file per object to DIR, and the workload patch to DIR/patch.",
)
@click.pass_context
def manifest(context: click.Context, /, **flags: Any) -> None:
    if flags["patch"] and flags["check"]:
        raise click.UsageError("--patch and --check are mutually exclusive.")
    if flags["output_dir"] and (flags["patch"] or flags["check"]):
        raise click.UsageError(
            "--output-dir cannot be combined with --patch or --check; it already includes the "
            "patch."
        )
    # Imported lazily to keep --help fast.
    from springtide.cli.replicas import manifest_run  # noqa: PLC0415

    manifest_run.run(flags, given_flags(context))


def given_flags(context: click.Context) -> list[str]:
    """Return the options that the user passed, even with their default values."""
    return [
        option.opts[-1]
        for option in context.command.params
        if context.get_parameter_source(option.name or "") is not ParameterSource.DEFAULT
    ]
