"""The completions of parameters whose values are in a kubeconfig or a cluster.

Every command imports this module, so it loads the code that finds them only on use.
"""

from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem


def complete_context(ctx: click.Context, _param: click.Parameter, incomplete: str) -> list[str]:
    return _look_up("contexts", ctx, incomplete)


def complete_namespace(ctx: click.Context, _param: click.Parameter, incomplete: str) -> list[str]:
    return _look_up("namespaces", ctx, incomplete)


def complete_job(
    ctx: click.Context, param: click.Parameter, incomplete: str
) -> list[str] | list[CompletionItem[str]]:
    """Complete the name of a job, or else a path. A shell cannot be offered both."""
    import glob  # noqa: PLC0415 - only completion needs it

    pattern = f"{glob.escape(incomplete)}*"
    is_path = incomplete.startswith((".", "/", "~")) or bool(incomplete and glob.glob(pattern))  # noqa: PTH207 - never raises
    # Files may be a dump of another cluster than the current one.
    is_live = ctx.params["kubeconfig"] or ctx.params["context"] or not ctx.params["filenames"]
    names = _look_up("jobs", ctx, incomplete) if is_live and not is_path else []
    return names or param.type.shell_complete(ctx, param, incomplete)


def _look_up(subject: str, ctx: click.Context, incomplete: str) -> list[str]:
    from springtide.cli.name_lookup import look_up  # noqa: PLC0415 - only completion needs it

    return look_up(subject, ctx.params, incomplete)
