"""Help formatting. As a kubectl plugin, examples start with `kubectl springtide`."""

import re
from typing import Final

import click

PROGRAM: Final = "springtide"


class ProgramNameFormatter(click.HelpFormatter):
    """Replaces the program name in examples with the one that was invoked."""

    called = PROGRAM
    commands: tuple[str, ...] = ()

    def write_text(self, text: str) -> None:
        named = "|".join(map(re.escape, self.commands))
        example = rf"(?<![\w./-]){PROGRAM}(?= (?:{named})\b)"
        super().write_text(re.sub(example, self.called, text))


class HelpContext(click.Context):
    """A click context that formats help with the invoked program name."""

    def make_formatter(self) -> click.HelpFormatter:
        root = self.find_root()
        called = root.info_name or PROGRAM
        if called == PROGRAM or not isinstance(root.command, click.Group):
            return super().make_formatter()
        formatter = ProgramNameFormatter(
            width=self.terminal_width, max_width=self.max_content_width
        )
        formatter.called = called
        formatter.commands = tuple(root.command.list_commands(root))
        return formatter
