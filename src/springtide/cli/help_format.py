"""Help formatting: option sections, and the program name when run as a kubectl plugin."""

import re
from collections.abc import Mapping
from typing import Any, Final

import click

from springtide.cli.syntax import Command, displayed, is_boolean

PROGRAM: Final = "springtide"
_SHARED_SECTIONS: Final = {
    "Input": "--filename --groups --group-by-label",
    "Price": "--prices --discount --spot-discount",
    "Placement": "--node-policy --device-policy --device-model --strict-hami",
    "Cluster": "--kubeconfig --context --namespace --all-namespaces --as --as-group --as-uid "
    "--request-timeout --server-dry-run --autoscaler-namespace",
    "Output": "--output --allow-incomplete --warnings --no-headers --v",
}


class SectionedCommand(Command):
    """A command whose help lists options under headings. Every command has this class.

    `sections` maps a heading to space-separated flags, where a trailing `*` matches any suffix.
    It extends and overrides the sections of the shared options. Unlisted options come first.
    """

    def __init__(
        self, *args: Any, sections: Mapping[str, str] | None = None, **kwargs: Any
    ) -> None:
        super().__init__(*args, **kwargs)
        self._sections = [*(sections or {}).items(), *_SHARED_SECTIONS.items()]

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        rows: dict[str, list[tuple[str, str]]] = {"Options": []}
        for param in self.get_params(ctx):
            option = displayed(param) if isinstance(param, click.Option) else None
            if option and (row := option.get_help_record(ctx)):
                suffix = "[=false]" if is_boolean(option) and option.show_default else ""
                rows.setdefault(self._heading(option), []).append((row[0] + suffix, row[1]))
        for heading, section in rows.items():
            with formatter.section(heading):
                formatter.write_dl(section)

    def _heading(self, option: click.Option) -> str:
        for heading, flags in self._sections:
            pattern = "|".join(flags.split()).replace("*", ".*")
            if any(re.fullmatch(pattern, name) for name in option.opts):
                return f"{heading} options"
        return "Options"


class ProgramNameFormatter(click.HelpFormatter):
    """Replaces the program name in examples with the one that was invoked."""

    prog_name = PROGRAM
    commands: tuple[str, ...] = ()

    def write_text(self, text: str) -> None:
        pattern = "|".join(map(re.escape, self.commands))
        example = rf"(?<![\w./-]){PROGRAM}(?= (?:{pattern})\b)"
        super().write_text(re.sub(example, self.prog_name, text))


class HelpContext(click.Context):
    """A click context that formats help with the invoked program name."""

    def make_formatter(self) -> click.HelpFormatter:
        root = self.find_root()
        prog_name = root.info_name or PROGRAM
        if prog_name == PROGRAM or not isinstance(root.command, click.Group):
            return super().make_formatter()
        formatter = ProgramNameFormatter(
            width=self.terminal_width, max_width=self.max_content_width
        )
        formatter.prog_name = prog_name
        formatter.commands = tuple(root.command.list_commands(root))
        return formatter
