"""Options and exit codes of `springtide usage`."""

from typing import Any, Final

import click

from springtide.base.labels import label_key_errors
from springtide.cli.completion_hooks import complete_namespace
from springtide.cli.exit_codes import INCOMPLETE
from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    SuggestingChoice,
    allow_incomplete_option,
    display_options,
    filename_option,
    format_option,
    group_by_label_option,
    groups_option,
    paths_argument,
    policy_options,
    price_options,
    whole_cluster_options,
)
from springtide.cli.output.verbosity import verbose_option
from springtide.cli.prometheus_options import PROMETHEUS_SECTION, prometheus_options

LABEL_PREFIX: Final = "label:"
HELP: Final = """Show which GPUs and NPUs are wasted, who uses the others, and what they cost.

Counts allocations; --prometheus adds measured use. Reads files, standard input ('-f -') or a live cluster.
Read-only.

\b
  springtide usage
  springtide usage -n team-a --by workload
  springtide usage --prometheus monitoring/prometheus-operated:9090
  springtide usage --prometheus http://localhost:9090 --by label:team -o csv
  kubectl get nodes,pods -A -o json | springtide usage -f - --by node

Exit codes: 0 success, 1 the result is incomplete, 2 invalid usage or input, 3 cluster unreachable,
4 access to nodes or pods denied.
"""


class _Rows(SuggestingChoice):
    """One of the choices, or any label's key after the prefix."""

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        text = str(value)
        if not text.startswith(LABEL_PREFIX):
            return super().convert(value, param, ctx)
        if errors := label_key_errors(text.removeprefix(LABEL_PREFIX)):
            self.fail(
                f"{text!r} has no valid key: {errors[0]}. Write, say, label:team.", param, ctx
            )
        return text


@click.command(
    "usage",
    cls=SectionedCommand,
    sections={"Report": "--by --selector", **PROMETHEUS_SECTION},
    help=HELP,
    short_help="Show which GPUs are wasted, and what they cost.",
)
@paths_argument
@filename_option
@group_by_label_option
@groups_option
@price_options
@prometheus_options
@click.option(
    "--by",
    type=_Rows(("namespace", "workload", "queue", "node", "model", f"{LABEL_PREFIX}KEY")),
    default="namespace",
    show_default=True,
    help="Rows of the table and of CSV. JSON and YAML have all but those of a pod label.",
)
@click.option(
    "-n",
    "--namespace",
    default="",
    metavar="NAME",
    shell_complete=complete_namespace,
    help="Count only the pods in this namespace.",
)
@click.option(
    "-l", "--selector", default="", help="Count only the pods with these labels, as in kubectl."
)
@format_option(("table", "wide", "json", "yaml", "csv"))
@allow_incomplete_option
@policy_options
@whole_cluster_options
@display_options
@verbose_option
@click.pass_context
def usage(ctx: click.Context, /, *, allow_incomplete: bool, namespace: str, **options: Any) -> None:
    from springtide.cli.usage import run  # noqa: PLC0415 - keeps --help fast

    options["cluster"] = options["cluster"].in_namespace(namespace)
    if options["by"].startswith(LABEL_PREFIX):
        options |= {"by": "label", "label": options["by"].removeprefix(LABEL_PREFIX)}
    report = run.execute(run.UsageFlags.from_options(options))
    if not allow_incomplete and any(problem.is_blocking for problem in report.problems):
        ctx.exit(INCOMPLETE)
