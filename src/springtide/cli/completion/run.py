"""Completion for bash, zsh, fish and kubectl.

Candidates and scripts come from click, with fixes where its scripts drop part of a candidate.
"""

from collections.abc import Sequence
from typing import Final

import click
from click.shell_completion import (
    BashComplete,
    CompletionItem,
    FishComplete,
    ShellComplete,
    ZshComplete,
)

PROGRAM: Final = "springtide"
VARIABLE: Final = "_SPRINGTIDE_COMPLETE"
PLUGIN: Final = "kubectl springtide"

UNKNOWN: Final = 1
_JOINERS: Final = (":", "@")

# Shell directives of Cobra's completion protocol.
FILES: Final = 0
NO_FILES: Final = 4
FOLDERS: Final = 16


class BashCompleter(BashComplete):
    """Completion for bash, which splits `--option=value`, `arn:aws` and `admin@prod` into three words."""

    def get_completion_args(self) -> tuple[list[str], str]:
        before, incomplete = super().get_completion_args()
        words: list[str] = []
        for word in (*(word for word in before if word != "="), incomplete):
            if words and (word in _JOINERS or words[-1].endswith(_JOINERS)):
                words[-1] += word
            else:
                words.append(word)
        return words[:-1], words[-1]

    def format_completion(self, item: CompletionItem[str]) -> str:
        # Bash replaces only what follows the last colon, or what starts with the last `@`.
        _, word = self.get_completion_args()
        kept = max(word.rfind(":") + 1, word.rfind("@"))
        return f"{item.type},{item.value[kept:]}"


class _WholeWords(ShellComplete):
    """Keeps the `--option=` of a word, because zsh and fish replace all of it."""

    def get_completions(self, args: list[str], incomplete: str) -> list[CompletionItem[str]]:
        items = super().get_completions(args, incomplete)
        option, equals, _ = incomplete.partition("=")
        for item in items:
            if equals and option.startswith("-") and item.type == "plain":
                item.value = f"{option}={item.value}"
        return items


class ZshCompleter(_WholeWords, ZshComplete):
    """Completion for zsh."""


class FishCompleter(_WholeWords, FishComplete):
    """Completion for fish that allows commas in candidates and descriptions."""

    source_template = FishComplete.source_template.replace(
        'string split ","', 'string split --max 1 ","'
    )


_SHELLS: Final[dict[str, type[ShellComplete]]] = {
    "bash": BashCompleter,
    "zsh": ZshCompleter,
    "fish": FishCompleter,
}


def script(shell: str, command: click.Command) -> str:
    """Return a shell's completion script."""
    # Bypass BashComplete.source, which starts bash to check its version.
    return ShellComplete.source(_SHELLS[shell](command, {}, PROGRAM, VARIABLE))


def print_completions(command: click.Command, instruction: str) -> int:
    """Handle a request from a completion script and return the exit code."""
    shell, _, _ = instruction.partition("_")
    if shell not in _SHELLS:
        return UNKNOWN
    completer = _SHELLS[shell](command, {}, PROGRAM, VARIABLE)
    click.echo(completer.complete().encode())
    return 0


def candidates(command: click.Command, words: Sequence[str]) -> str:
    """Complete the last word in Cobra's format, for kubectl.

    Each line is a candidate with a tab-separated description; the last is the directive.
    """
    *before, incomplete = [*words] or [""]
    items = ShellComplete(command, {}, PLUGIN, VARIABLE).get_completions(before, incomplete)
    plain = [item for item in items if item.type == "plain"]
    return "\n".join([*map(_line, plain), f":{_directive(items)}", ""])


def _line(item: CompletionItem[str]) -> str:
    description = " ".join((item.help or "").split())
    return f"{item.value}\t{description}" if description else item.value


def _directive(items: Sequence[CompletionItem[str]]) -> int:
    kinds = {item.type for item in items}
    if "file" in kinds:
        return FILES
    return FOLDERS if "dir" in kinds else NO_FILES
