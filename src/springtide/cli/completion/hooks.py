"""The completions of parameters whose values are in a kubeconfig or a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem


def complete_job(
    ctx: click.Context, param: click.Parameter, incomplete: str
) -> list[CompletionItem[str]]:
    """Complete the name of a job, or else a path."""
    return param.type.shell_complete(ctx, param, incomplete)
