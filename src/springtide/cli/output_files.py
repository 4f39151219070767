"""Keeps a command from writing over a file that it reads."""

import os
import sys
from collections.abc import Container, Iterable, Iterator, Mapping

import click

from springtide.cli.options import STDIN
from springtide.edge.files import find_input


def check_outputs(
    outputs: Mapping[str, Iterable[str | None]], *, also_read: Iterable[str] = ()
) -> None:
    """Raise a usage error if an output is an input, another output, or an unsupported `-`.

    `outputs` maps every output option of the running command to the paths that it writes. The
    inputs are the command's other file parameters, their defaults from the environment, and
    `also_read`.
    """
    ctx = click.get_current_context()
    types = {name: param.type for param in ctx.command.params for name in param.opts}
    inputs = (*_input_paths(ctx, outputs), *also_read)
    writers: dict[str, str] = {}
    for option, paths in outputs.items():
        for path in filter(None, paths):
            if path == STDIN:
                if getattr(types[option], "allow_dash", False):
                    continue
                ctx.fail(f"{option} cannot write to standard output ('-'). Specify a path.")
            target = os.path.realpath(path)
            if target in writers:
                ctx.fail(f"{writers[target]} and {option} both write {path}. Choose another path.")
            writers[target] = option
            if name := find_input(target, inputs, sys.stdin.buffer):
                alias = "" if name == path else f" as {name}"
                ctx.fail(
                    f"{option} would overwrite {path}, which this command reads{alias}. "
                    "Choose another path."
                )


def _input_paths(ctx: click.Context, outputs: Container[str]) -> Iterator[str]:
    for param in ctx.command.params:
        is_path = isinstance(param.type, click.Path) and param.metavar != "PREFIX"
        if (is_path or param.metavar == "FILE") and param.opts[-1] not in outputs:
            value = ctx.params[param.name or ""]
            yield from filter(None, value if isinstance(value, tuple) else (value,))
    if ctx.params.get("prometheus") and (ca_file := os.environ.get("SSL_CERT_FILE")):
        yield ca_file
    if ctx.params.get("kubeconfig") == "":
        from springtide.edge.kubeconfig_paths import default_kubeconfigs  # noqa: PLC0415 - loads pathlib

        yield from map(str, default_kubeconfigs(os.environ))
