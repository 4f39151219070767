"""Parameter types of `springtide bench`: policies, traces, seed ranges and image paths."""

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

import click

from springtide.cli.options import ChoiceListParam

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

ALL: Final = "all"
POLICIES: Final = (
    "prod",
    "fgd",
    "bestfit",
    "dotprod",
    "gpu-packing",
    "gpu-clustering",
    "random",
    "first-fit",
    "hami-binpack",
    "hami-default",
    "hami-spread",
)
TRACES: Final = ("default", "multigpu50", "gpuspec33")
SEEDS_MAX: Final = 10_000
SEED_MAX: Final = 2**63 - 1
IMAGE_SUFFIXES: Final = (".svg", ".png")

_SEEDS: Final = re.compile(r"(?P<first>\d{1,19})(?:-(?P<last>\d{1,19}))?", re.ASCII)


class SubsetParam(ChoiceListParam):
    """A comma-separated subset of choices, or `all`. Duplicates are dropped."""

    def __init__(self, choices: Sequence[str], aliases: Mapping[str, str] | None = None) -> None:
        super().__init__((*choices, ALL), aliases)
        self._all_choices = tuple(choices)

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> tuple[str, ...]:
        selected = super().convert(value, param, ctx)
        return self._all_choices if ALL in selected else tuple(dict.fromkeys(selected))


class SeedRangeParam(click.ParamType[range]):
    """One seed, or an inclusive range."""

    name = "seeds"

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        return "A-B"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> range:
        if isinstance(value, range):
            return value
        match = _SEEDS.fullmatch(str(value).strip())
        if match is None:
            self.fail(f"{value!r} is not a seed or a range; use 42 or 42-51.", param, ctx)
        first, last = int(match["first"]), int(match["last"] or match["first"])
        if last < first:
            self.fail(f"{value!r} is a descending range; use {last}-{first}.", param, ctx)
        if last > SEED_MAX:
            self.fail(f"{value!r}: a seed must not exceed {SEED_MAX}.", param, ctx)
        if last - first >= SEEDS_MAX:
            self.fail(f"{value!r} has more than {SEEDS_MAX:,} seeds; split the range.", param, ctx)
        return range(first, last + 1)


class ImagePathParam(click.ParamType[str]):
    """A path whose suffix selects the image format."""

    name = "picture"

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        return "FILE"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        path = str(value)
        if not path.lower().endswith(IMAGE_SUFFIXES):
            suffixes = " or ".join(IMAGE_SUFFIXES)
            self.fail(f"{path!r} has an unsupported format; use the suffix {suffixes}.", param, ctx)
        return path

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem[str]]:
        """Use the shell's file completion."""
        from click.shell_completion import CompletionItem  # noqa: PLC0415 - seldom needed

        return [CompletionItem(incomplete, type="file")]
