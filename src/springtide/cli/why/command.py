"""Options and exit codes of `springtide why`."""

import math
import os
from typing import Any, Final

import click
from click.core import ParameterSource

from springtide.cli.completion_hooks import complete_job
from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    STDIN,
    DurationParam,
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
from springtide.model.outlook import PATIENCE_S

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
_NOT_WITH_WAIT: Final = (
    "server",
    "server_dry_run",
    "allow_scale_up",
    "allow_preemption",
    "allow_waiting",
    "allow_incomplete",
)
"""These are about a prediction, and --wait ends on what has happened."""
_SUFFIXES: Final = (".json", ".yaml", ".yml", ".gz")

HELP: Final = """Say whether a job will start, why it waits, and what would help. Read-only.

Without arguments, list the waiting jobs of the current cluster. With -f and a manifest, check that job before you
submit it. With NAME, explain a job or pod that exists.

NAME is a job or a pod as kubectl takes it, such as job/train, 'deploy web' or pod/train-0, or as a report prints
it, such as team-a/train or job/team-a/train. Without a kind, it is the pod of that name, or else the workload.
-o wide shows each pod and node.

PATH and -f take the same files as 'springtide plan'; '-' is standard input. If they contain nodes, they are used instead of the
current cluster; --kubeconfig or --context adds a cluster to them. If you also pass -f, -n or a cluster option,
write a directory as ./DIRECTORY, so that it is not taken for a name.

With --wait, follow jobs that have been submitted: print a line whenever a cause changes, and exit with 0 once they
run or have succeeded, or with 1 once one has failed, is deleted or will not start.

If Springtide's scheduler extender runs in the cluster, it is asked about a named pod. To evaluate the pod here
instead, pass -A, -f or a policy option.

\b
  springtide why
  springtide why DIRECTORY
  springtide why -f job.yaml --allow-scale-up
  springtide why -n team-a job/train
  springtide why -n team-a job/train --wait --timeout 2h
  springtide why -n team-a pod train-0
  springtide why team-a/train-0 -f dump.json
  springtide why -f dump.json -f job.yaml
  springtide why team-a/train-0 --server https://127.0.0.1:8443 --insecure-skip-tls-verify
  kubectl get nodes,pods -A -o json | springtide why -f - -n team-a train-0

Exit codes: 0 all that is selected fits, runs or has succeeded, 1 otherwise or if the result is incomplete,
2 invalid usage or input, 3 cluster or --server unreachable, 4 access to the pods denied.
"""


@click.command(
    "why",
    cls=SectionedCommand,
    sections={"Extender": "--server --insecure-skip-tls-verify", "Output": "--all-nodes"},
    help=HELP,
    short_help="Say whether a job will start, and why it waits.",
)
@click.argument(
    "arguments",
    nargs=-1,
    type=click.Path(allow_dash=True, readable=False),
    metavar="[NAME|PATH]...",
    shell_complete=complete_job,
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
@click.option("--wait", is_flag=True, help="Follow the jobs until they run, or never will.")
@click.option(
    "--timeout",
    type=DurationParam(),
    help="Give up --wait after this long, such as 30m; 0 checks once. No limit by default.",
)
@click.option(
    "--patience",
    type=DurationParam(),
    default=f"{PATIENCE_S // 60}m",
    show_default=True,
    help="Give up --wait once an object, label, resource or image has been absent this long.",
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
    help="Exit with 0 also if a job needs a scale-up, preempts, has to wait or is starting.",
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
    wait: bool,
    timeout: float | None,
    patience: float,
    **options: Any,
) -> None:
    from springtide.apps.why.success import passes  # noqa: PLC0415 - keeps --help fast
    from springtide.cli.why import run  # noqa: PLC0415 - keeps --help fast

    has_input = _is_given(ctx, _INPUT_OPTIONS)
    paths = tuple(arg for arg in arguments if _is_path(arg, has_input=has_input))
    options["pods"] = tuple(arg for arg in arguments if arg not in paths)
    options["filenames"] = (*paths, *options["filenames"])
    flags = run.WhyFlags.from_options(options)
    if flags.pods and flags.selector:
        ctx.fail("Pod names and -l are mutually exclusive.")
    if wait:
        _check_wait(ctx, flags.display.output)
        from springtide.cli.why.wait import execute  # noqa: PLC0415 - seldom needed

        timeout_s = math.inf if timeout is None else timeout
        ctx.exit(FITS if execute(flags, timeout_s, patience) else DOES_NOT_FIT)
    if _is_given(ctx, ("patience",)):
        ctx.fail("--patience limits --wait. Add that, or leave it out.")
    if timeout is not None:
        ctx.fail("--timeout limits --wait. Add that, or use --request-timeout.")
    is_local = bool(flags.input.filenames or flags.input.groups) or _is_given(ctx, _LOCAL_OPTIONS)
    if flags.server and not flags.pods:
        ctx.fail("--server requires at least one pod name.")
    if flags.server and is_local:
        ctx.fail(
            "--server uses the extender's own cache and settings, so it cannot be combined with "
            "-f, --groups, -A or policy options."
        )
    report = run.execute(flags, queries_extender=bool(flags.pods) and not is_local)
    is_success = passes(
        report,
        incomplete=allow_incomplete,
        scale_up=allow_scale_up,
        preemption=allow_preemption,
        waiting=allow_waiting,
    )
    ctx.exit(FITS if is_success else DOES_NOT_FIT)


def _check_wait(ctx: click.Context, output: str) -> None:
    for name in _NOT_WITH_WAIT:
        if _is_given(ctx, (name,)):
            flag = f"--{name.replace('_', '-')}"
            ctx.fail(f"--wait follows what the cluster does, so it cannot be combined with {flag}.")
    if output == "name":
        ctx.fail("--wait prints changes, not names. Use -o json, or leave out -o.")


def _is_given(ctx: click.Context, names: tuple[str, ...]) -> bool:
    return any(ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE for name in names)


def _is_path(argument: str, *, has_input: bool) -> bool:
    """Tell a path from a name. Where options select the input, a doubtful one is a name."""
    if argument == STDIN or argument.startswith((".", "/")) or argument.endswith("/"):
        return True
    signs = (os.path.exists(argument), argument.endswith(_SUFFIXES))  # noqa: PTH110 - never raises
    return all(signs) if has_input else any(signs)
