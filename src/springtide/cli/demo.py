"""`springtide demo`: runs the three systems and the reports on examples that ship with the package."""

from contextlib import suppress
from typing import Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import SuggestingChoice
from springtide.cli.plan.command import plan
from springtide.cli.ui.command import ui
from springtide.cli.usage.command import usage
from springtide.cli.why.command import why

EXAMPLES: Final = {
    "eks-gpu": "an EKS cluster with NVIDIA's device plugin",
    "warm-group": "GPUs shared through HAMi, in several node groups",
    "card-memory": "enough GPU memory in total, but not on one card",
    "cold-zero": "node groups that scale up from zero",
    "device-claims": "devices requested through DRA",
    "gang": "a job whose pods must start together",
    "namespace-quota": "a namespace that has used up its GPU memory quota",
    "npu-modules": "Ascend NPU slices and chip pairs",
}
_LIST: Final = "\n".join(f"  {name:<17}{text}" for name, text in EXAMPLES.items())
SYSTEMS: Final = ("scale-up", "return", "replicas")

HELP: Final = f"""Try Springtide on simulated clusters. Needs no cluster and no files.

Without NAME, take a short tour of Springtide's four parts. The tour compares the first three with the best set-up without Springtide.

\b
  scale-up         add the right nodes for pods that share GPUs
  return           return preempted training jobs to their nodes
  replicas         scale a service down without losing its sessions
  reports          explain the pending jobs and the wasted GPUs
  ui               show the same reports in your browser

Any other NAME runs plan on a small example:

\b
{_LIST}

Exit codes: 0 the example ran, 2 invalid usage.
"""
_NAMES: Final = (*SYSTEMS, "reports", "ui", *EXAMPLES)


@click.command("demo", cls=SectionedCommand, help=HELP, short_help="Try it without a cluster.")
@click.argument("name", type=SuggestingChoice(_NAMES), required=False, metavar="[NAME]")
@click.pass_context
def demo(ctx: click.Context, *, name: str | None) -> None:
    # `springtide --help` loads this module, and must not load the demos.
    from springtide.cli.tour.examples import CLUSTER, JOB, NAMESPACE, PEAK, example_path  # noqa: PLC0415

    if name is None or name in SYSTEMS:
        from springtide.cli.tour.run import print_demo  # noqa: PLC0415

        print_demo(name)
    elif name == "reports":
        _run(ctx, why, "-f", example_path(CLUSTER))
        click.echo()
        _run(ctx, why, "-n", NAMESPACE, JOB, "-f", example_path(CLUSTER))
        click.echo()
        _run(ctx, usage, example_path(CLUSTER))
    elif name == "ui":
        _run(ctx, ui, example_path(CLUSTER), example_path(PEAK))
    else:
        _run(ctx, plan, example_path(name))


def _run(ctx: click.Context, command: click.Command, *arguments: str) -> None:
    """Print a command line, then run it."""
    import shlex  # noqa: PLC0415 - not needed at start-up

    click.echo(f"$ springtide {command.name} {shlex.join(arguments)}", err=True)
    # The examples have jobs that cannot start, which is not a failure of the demo.
    with (
        suppress(click.exceptions.Exit),
        command.make_context(command.name, list(arguments), ctx) as child,
    ):
        command.invoke(child)
