"""The syntax that all commands share: booleans, and aliases for other spellings.

An alias is mostly an option's name in Cluster Autoscaler or HAMi. It is accepted and listed in the
reference, but left out of the help and of completion.
"""

from collections.abc import Callable, Iterator, Sequence
from copy import copy
from typing import TYPE_CHECKING, Any, Final

import click

if TYPE_CHECKING:
    from click.parser import _OptionParser
    from click.shell_completion import CompletionItem


TRUE: Final = ("true", "t", "1", "yes", "y", "on")
FALSE: Final = ("false", "f", "0", "no", "n", "off")


class BoolParam(click.ParamType[bool]):
    """One of `TRUE` or `FALSE`, in any case. Unlike click's, it rejects an empty value."""

    name = "boolean"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> bool:
        if str(value).lower() not in (*TRUE, *FALSE):
            self.fail(f"expected true or false, got {value!r}.", param, ctx)
        return str(value).lower() in TRUE


class Option(click.Option):
    """An option that also accepts `aliases`."""

    def __init__(self, *args: Any, aliases: Sequence[str] = (), **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.aliases = tuple(aliases)
        self.opts.extend(aliases)


def option[CommandT: Callable[..., Any]](
    *names: str, **attributes: Any
) -> Callable[[CommandT], CommandT]:
    """Like `click.option`, with `aliases`."""
    return click.option(*names, cls=Option, **attributes)


def is_boolean(param: click.Parameter) -> bool:
    return isinstance(param.type, BoolParam | click.types.BoolParamType)


def displayed(param: click.Option) -> click.Option:
    """Return the option as the help shows it: without aliases, and with its default as typed."""
    shown = copy(param)
    shown.opts = [name for name in param.opts if name not in getattr(param, "aliases", ())]
    if is_boolean(param):
        shown.is_flag = True
        shown.default = "true"
        shown.show_default = str(param.default).lower() in TRUE or param.show_default == "true"
    elif param.show_default is True and (spell := getattr(param.type, "spell", None)):
        shown.default = spell(param.default)
    return shown


class Command(click.Command):
    """A command whose booleans are `--name`, `--name=true` or `--name=false`, as in kubectl."""

    def get_help_option_names(self, ctx: click.Context) -> list[str]:
        """Return the same names in any context, because click caches those of the first."""
        return ["-h", "--help"]

    def make_parser(self, ctx: click.Context) -> _OptionParser:
        parser = super().make_parser(ctx)
        for name, param in self._options(ctx).items():
            if is_boolean(param) and name.startswith("--"):
                parser.add_option(param, [name], param.name)
        return parser

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, list(self._with_boolean_values(ctx, args)))
        except click.NoSuchOption as error:
            shown = self.displayed_names(ctx)
            close = [name for name in error.possibilities or () if name in shown]
            raise click.NoSuchOption(error.option_name, possibilities=close, ctx=ctx) from error

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem[str]]:
        shown = self.displayed_names(ctx)
        items = super().shell_complete(ctx, incomplete)
        return [item for item in items if item.value in shown or not item.value.startswith("-")]

    def _with_boolean_values(self, ctx: click.Context, args: list[str]) -> Iterator[str]:
        """Yield the arguments, with a value for each long boolean option."""
        options, remaining = self._options(ctx), args[::-1]
        while remaining:
            arg = remaining.pop()
            if arg == "--" or not (arg.startswith("-") or ctx.allow_interspersed_args):
                yield from (arg, *reversed(remaining))
                return
            name, equals, value = arg.partition("=")
            param = options.get(name)
            if param is None or not (is_boolean(param) and name.startswith("--")):
                yield arg
                if param and not (equals or param.is_flag) and remaining:
                    yield remaining.pop()
            elif equals:
                if not ctx.resilient_parsing:
                    BoolParam().convert(value, param, ctx)
                yield arg
            else:
                yield f"{name}=true"

    def _options(self, ctx: click.Context) -> dict[str, click.Option]:
        params = (param for param in self.get_params(ctx) if isinstance(param, click.Option))
        return {name: param for param in params for name in param.opts}

    def displayed_names(self, ctx: click.Context) -> set[str]:
        """Return the option names that the help shows."""
        params = (param for param in self._options(ctx).values() if not param.hidden)
        return {name for param in params for name in displayed(param).opts}
