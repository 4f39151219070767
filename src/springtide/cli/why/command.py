"""Options and exit codes of `springtide why`."""

import os
from typing import Any, Final

import click
from click.core import ParameterSource

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    STDIN,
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

FORMATS: Final = ("table", "wide", "json", "yaml", "name")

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
"""The options that require local evaluation instead of an extender."""
_INPUT_OPTIONS: Final = (
    "filenames",
    "kubeconfig",
    "context",
    "namespace",
    "all_namespaces",
    "as_user",
    "server",
)
_SUFFIXES: Final = (".json", ".yaml", ".yml", ".gz")

HELP: Final = """Say when a job starts, explain why pods are pending, and suggest what would help.

NAME is a job, as KIND/NAMESPACE/NAME or with -n, KIND/NAME: job/train, pytorchjob/train, deploy/web.
Or it is a pod, as NAMESPACE/NAME, or with -n, NAME or pod/NAME. Without NAME or -l, the manifests in the
input are explained, or else the waiting jobs are listed. -o wide shows the result for each pod and node.

PATH and -f accept the same input as 'springtide plan'; without them, a pipe is read. Beside -f, -n or a
cluster option, write a directory as ./DIRECTORY. --kubeconfig and --context add a live cluster; the current one is read if the input has no node. For a pod in a live cluster, its
extender is queried if one responds; -A, -f and policy options force local evaluation. Read-only.

\b
  springtide why
  springtide why DIRECTORY
  springtide why -f job.yaml --allow-scale-up
  springtide why -n team-a job/train
  springtide why -n team-a pod/train-0
  springtide why team-a/train-0 -f dump.json
  springtide why -f dump.json -f job.yaml
  springtide why team-a/train-0 --server https://127.0.0.1:8443 --insecure-skip-tls-verify
  kubectl get nodes,pods -A -o json | springtide why -n team-a train-0

Exit codes: 0 all that is selected fits or has started, 1 some do not or the result is incomplete,
2 invalid usage or input, 3 cluster or --server unreachable, 4 access to the pods denied.
"""


@click.command(
    "why",
    cls=SectionedCommand,
    sections={"Extender": "--server --insecure-skip-tls-verify", "Output": "--all-nodes"},
    help=HELP,
    short_help="Say when a job starts, and why pods are pending.",
)
@click.argument(
    "arguments",
    nargs=-1,
    type=click.Path(allow_dash=True, readable=False),
    metavar="[NAME|PATH]...",
)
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
@click.option(
    "--allow-scale-up", is_flag=True, help="Exit with 0 also if a job starts after a scale-up."
)
@click.option(
    "--allow-preemption",
    is_flag=True,
    help="Exit with 0 also if a job starts by preempting others.",
)
@click.option(
    "--allow-waiting",
    is_flag=True,
    help="Exit with 0 also if a job needs a scale-up, preempts or has to wait.",
)
@allow_incomplete_option
@cluster_options
@display_options
@verbose_option
@click.pass_context
def why(
    ctx: click.Context,
    /,
    *,
    arguments: tuple[str, ...],
    allow_incomplete: bool,
    allow_scale_up: bool,
    allow_preemption: bool,
    allow_waiting: bool,
    **options: Any,
) -> None:
    from springtide.cli.why import run  # noqa: PLC0415 - keeps --help fast

    has_input = _is_given(ctx, _INPUT_OPTIONS)
    paths = tuple(arg for arg in arguments if _is_path(arg, has_input=has_input))
    options["pods"] = tuple(arg for arg in arguments if arg not in paths)
    options["filenames"] = (*paths, *options["filenames"])
    flags = run.WhyFlags.from_options(options)
    if flags.pods and flags.selector:
        ctx.fail("Pod names and -l are mutually exclusive.")
    is_local = bool(flags.input.filenames or flags.input.groups) or _is_given(ctx, _LOCAL_OPTIONS)
    if flags.server and not flags.pods:
        ctx.fail("--server requires at least one pod name.")
    if flags.server and is_local:
        ctx.fail(
            "--server uses the extender's own cache and settings, so it cannot be combined with "
            "-f, --groups, -A or policy options."
        )
    report = run.execute(flags, queries_extender=bool(flags.pods) and not is_local)
    passes = run.passes(
        report,
        incomplete=allow_incomplete,
        scale_up=allow_scale_up,
        preemption=allow_preemption,
        waiting=allow_waiting,
    )
    ctx.exit(FITS if passes else DOES_NOT_FIT)


def _is_given(ctx: click.Context, names: tuple[str, ...]) -> bool:
    return any(ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE for name in names)


def _is_path(argument: str, *, has_input: bool) -> bool:
    """Tell a path from a name. Where options select the input, a doubtful one is a name."""
    if argument == STDIN or argument.startswith((".", "/")) or argument.endswith("/"):
        return True
    signs = (os.path.exists(argument), argument.endswith(_SUFFIXES))  # noqa: PTH110 - never raises
    return all(signs) if has_input else any(signs)
