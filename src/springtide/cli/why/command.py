"""Options and exit codes of `springtide why`."""

from typing import Any, Final

import click
from click.core import ParameterSource

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    allow_incomplete_option,
    cluster_options,
    display_options,
    filename_option,
    format_option,
    group_by_label_option,
    groups_option,
    policy_options,
)
from springtide.cli.output.verbosity import verbose_option
from springtide.cli.plan.command import FORMATS

FITS: Final = 0
DOES_NOT_FIT: Final = 1
_LOCAL_OPTIONS: Final = (
    "all_namespaces",
    "group_by_label",
    "node_policy",
    "device_policy",
    "strict_hami",
    "device_model",
)

HELP: Final = """Explain why pods are pending, per node and device, and suggest what would help.

POD is NAMESPACE/NAME, pod/NAMESPACE/NAME, or with -n, NAME or pod/NAME. Without POD or -l, the pods of
manifests in the input are explained, or else all unscheduled pods.

-f accepts the same input as 'springtide plan'; without it, a pipe is read. --kubeconfig and --context
add a live cluster; POD, -n and -A read it if there is no other input. For a POD in a live cluster, its
extender is queried if one responds; -A, -f and policy options force local evaluation. Read-only.

\b
  springtide why -A
  springtide why -n team-a pod/train-0
  springtide why team-a/train-0 -f dump.json
  springtide why -f dump.json -f job.yaml
  springtide why team-a/train-0 --server https://127.0.0.1:8443 --insecure-skip-tls-verify
  kubectl get nodes,pods -A -o json | springtide why -n team-a train-0

Exit codes: 0 every selected pod fits or has started, 1 some do not or the result is incomplete,
2 invalid usage or input, 3 cluster or --server unreachable, 4 access to nodes or pods denied.
"""


@click.command(
    "why",
    cls=SectionedCommand,
    sections={"Extender": "--server --insecure-skip-tls-verify", "Output": "--all-nodes"},
    help=HELP,
    short_help="Explain why pods are pending and what would help.",
)
@click.argument("pods", nargs=-1, metavar="[POD]...")
@filename_option
@group_by_label_option
@groups_option
@click.option(
    "-l",
    "--selector",
    default="",
    help="Label selector of the pods to explain, as in kubectl.",
)
@click.option("--all-nodes", is_flag=True, help="Show every node and device separately.")
@format_option(FORMATS, "Output format; 'name' prints only the pods that do not fit.")
@policy_options
@click.option(
    "--server",
    default="",
    metavar="URL",
    help="Query only the extender at this URL.",
)
@click.option(
    "--insecure-skip-tls-verify",
    is_flag=True,
    help="Skip TLS verification for --server.",
)
@allow_incomplete_option
@cluster_options
@display_options
@verbose_option
@click.pass_context
def why(ctx: click.Context, /, *, allow_incomplete: bool, **options: Any) -> None:
    from springtide.cli.why import run  # noqa: PLC0415 - keeps --help fast

    flags = run.WhyFlags.from_options(options)
    if flags.pods and flags.selector:
        ctx.fail("Pod names and -l are mutually exclusive.")
    is_local = bool(flags.input.filenames or flags.input.groups) or _has_local_options(ctx)
    if flags.server and not flags.pods:
        ctx.fail("--server requires at least one pod name.")
    if flags.server and is_local:
        ctx.fail(
            "--server uses the extender's own cache and settings, so it cannot be combined with "
            "-f, --groups, -A or policy options."
        )
    report = run.execute(flags, queries_extender=bool(flags.pods) and not is_local)
    fits = all(pod.fits for pod in report.pods) if allow_incomplete else report.fits
    ctx.exit(FITS if fits else DOES_NOT_FIT)


def _has_local_options(ctx: click.Context) -> bool:
    """Return whether any option requires local evaluation instead of an extender."""
    return any(
        ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE for name in _LOCAL_OPTIONS
    )
