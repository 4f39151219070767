"""How a container starts its program, and whether SIGTERM reaches that.

Process 1 ignores a signal for which it has no handler, and a shell has none. The kubelet then waits
for all the rest of the grace period, which the sidecar makes long.
"""

import re
from contextlib import suppress
from functools import cached_property
from typing import Final

from springtide.replicas.apps.inject.container_inputs import read_file
from springtide.replicas.apps.inject.servers import SERVERS, KnownServer
from springtide.replicas.apps.inject.shell import ShellCommand, ShellSyntaxError, split_script
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import WorkloadContainer

_SHELL: Final = re.compile(r"(.*/)?(a|ba|da|z)?sh")
_INIT: Final = re.compile(r"(.*/)?(tini(-static)?|dumb-init|catatonit)")
_PREFIX: Final = re.compile(
    rf"{_INIT.pattern}|(.*/)?(env|busybox|nvidia_entrypoint\.sh)|-.*|\w+=.*"
)
"""What may stand before the shell in a container's command."""
_NO_PROGRAM: Final = re.compile(
    r"|[.:)}[]|\[\[|fi|done|esac|builtin|cd|command|declare|echo|eval|exit|export|false|printf|read"
    r"|set|source|time|trap|true|ulimit|umask|unset|wait|.*[$`].*"
)
_NO_HANDLER: Final = re.compile(rf"sleep|tail|cat|.*\.sh|{_SHELL.pattern}")
_ONLY_MENTIONS: Final = frozenset(
    {"echo", "printf", "export", "grep", "pgrep", "pkill", "ps", "which"}
)
_PROGRAM_FILE: Final = re.compile(r"python[\d.]*|vllm|sglang|llama-server|text-generation-launcher")


class Launch:
    """`commands` is empty if a script cannot be read, and has one entry if there is no shell."""

    def __init__(self, chart: Chart, container: WorkloadContainer) -> None:
        self.container = container
        self._words = [str(word) for word in (*container.command, *container.args)]
        self._index, self._is_inline = _find_script(self._words)
        self._shares_processes = bool(chart.pod.share_process_namespace or chart.pod.host_pid)
        self.commands: tuple[ShellCommand, ...] = ()
        self.script_arguments: list[str] = []
        if self._index is None:
            self.commands = (ShellCommand(words=self._words),)
            return
        word, *self.script_arguments = self._words[self._index :]
        script = word if self._is_inline else read_file(chart, container, word) or ""
        if any(word.endswith("bash") for word in self._words[: self._index]):
            # Other shells read this as `&`. The replacement keeps all positions.
            script = script.replace("&>", " >")
        with suppress(ShellSyntaxError):
            self.commands = split_script(script)

    def commands_of(self, server: KnownServer) -> list[ShellCommand]:
        return [command for command in self.commands if _starts(command, server)]

    @property
    def text(self) -> str:
        """The command line, and the commands of a script that it only names."""
        words = [word for c in self.commands for word in (*c.assignments, *c.words)]
        return " ".join((self.container.command_line, *words))

    @property
    def has_shell(self) -> bool:
        return self._index is not None

    @property
    def gets_sigterm(self) -> bool:
        """Whether the program is process 1, or else the child of an init."""
        if not self.has_shell:
            first = next(iter(self._words), "")
            return bool(_PREFIX.fullmatch(first)) or not _NO_HANDLER.fullmatch(
                self.commands[0].name
            )
        return bool(self._main) and all(map(_replaces_shell, self._main))

    @property
    def ends_on_sigterm(self) -> bool:
        foreground = [command for command in self._main if command.after != "&"]
        if self.gets_sigterm or (foreground and all(map(_replaces_shell, foreground))):
            return True
        if self._has_trap:
            # A shell runs a trap only between commands, or during `wait`.
            names = {command.name for command in self.commands}
            return "wait" in names or ("done" in names and not (self._servers and foreground))
        # The shell is not process 1 then.
        return self._shares_processes or any(map(_INIT.fullmatch, self._words[:1]))

    @property
    def outlives_server(self) -> bool:
        """Whether the script ends with a loop or an endless wait."""
        last = [word for command in self.commands[-1:] for word in command.words if word != "exec"]
        return ShellCommand(words=last).name in {"done", "sleep", "tail"}

    def with_exec(self) -> Document:
        """Return the fields in which the last command replaces the shell, if that is plainly safe."""
        if not self._is_inline or not self.commands or self._has_trap:
            return {}
        last = self.commands[-1]
        # `exec` runs only files.
        is_function = any(
            (command.after == "(" and command.name == last.name)
            or command.words[:2] == ["function", last.name]
            or (command.name in {".", "source"} and not _PROGRAM_FILE.fullmatch(last.name))
            for command in self.commands
        )
        if last not in self._main or last.is_in_subshell or last.name == "exec" or is_function:
            return {}
        if _NO_PROGRAM.fullmatch(last.name) or _NO_HANDLER.fullmatch(last.name):
            return {}
        return self._insert("exec ", [last.start])

    def with_flag(self, server: KnownServer, flag: str) -> Document:
        """Return the fields that pass the flag to the server, if the template shows its command."""
        commands = [command for command in self.commands_of(server) if flag not in command.words]
        if commands and not self.has_shell:
            return {"args": [*self.container.args, flag]}
        if commands and self._is_inline and not any(c.words[-1].endswith("\\") for c in commands):
            return self._insert(f" {flag}", [command.end for command in commands])
        return {}

    @cached_property
    def _servers(self) -> list[ShellCommand]:
        return [command for server in SERVERS.values() for command in self.commands_of(server)]

    @property
    def _main(self) -> list[ShellCommand]:
        """The commands that may run until the pod is deleted."""
        execs = [c for c in self.commands if c.name == "exec" and c.words[1:]]
        return self._servers or execs or [*self.commands[-1:]]

    @property
    def _has_trap(self) -> bool:
        return any(
            command.name == "trap" and re.search(r"TERM|EXIT|\b(0|15)\b", str(command.words[2:]))
            for command in self.commands
        )

    def _insert(self, text: str, positions: list[int]) -> Document:
        assert self._index is not None
        script, length = self._words[self._index], len(self.container.command)
        for position in reversed(positions):
            script = script[:position] + text + script[position:]
        words = [*self.container.command, *self.container.args]
        words[self._index] = script
        return {"command": words[:length]} if self._index < length else {"args": words[length:]}


def _find_script(words: list[str]) -> tuple[int | None, bool]:
    """Return the index of a shell's script, and whether that is its text rather than its path."""
    first = next((index for index, word in enumerate(words) if not _PREFIX.fullmatch(word)), None)
    if words[:1] == ["-c"] and any(
        re.match(s.program, " ".join(words[1:2])) for s in SERVERS.values()
    ):
        # The image's entry point is the shell.
        return 1, True
    if first is None or words[0].startswith("-"):
        return None, False
    if words[first].endswith(".sh"):
        return first, False
    if not _SHELL.fullmatch(words[first]):
        return None, False
    is_inline = False
    for index in range(first + 1, len(words)):
        if words[index].startswith("-"):
            is_inline |= "c" in words[index] and not words[index].startswith("--")
        elif not re.fullmatch(r"-\w*[oO]", words[index - 1]):
            return index, is_inline
    return None, False


def _starts(command: ShellCommand, server: KnownServer) -> bool:
    """A word with spaces is a text for another program."""
    text = " ".join(word for word in command.words if " " not in word)
    return command.name not in _ONLY_MENTIONS and bool(re.search(server.program, text))


def _replaces_shell(command: ShellCommand) -> bool:
    program = ShellCommand(words=command.words[1:]).name
    return command.name == "exec" and not (command.is_in_subshell or _NO_HANDLER.fullmatch(program))
