"""Subcommands that are imported on first use, so that start-up does not grow with their number."""

from collections.abc import Iterator, Mapping, MutableMapping
from importlib import import_module

import click

from springtide.cli.help_format import HelpContext


class LazyCommands(MutableMapping[str, click.Command]):
    """The `commands` of a click group, given the module that defines each name."""

    def __init__(self, modules: Mapping[str, str]) -> None:
        self._entries: dict[str, click.Command | str] = dict(modules)

    def __getitem__(self, name: str) -> click.Command:
        entry = self._entries[name]
        if not isinstance(entry, str):
            return entry
        command: click.Command = getattr(import_module(entry), name)
        command.context_class = HelpContext
        return command

    def __setitem__(self, name: str, command: click.Command) -> None:
        self._entries[name] = command

    def __delitem__(self, name: str) -> None:
        del self._entries[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)
