"""Decides whether standard input that no argument names is a command's input.

It is only if it holds objects: a CI runner gives every step an empty pipe, and in a `while read`
loop the remaining lines are the shell's. So it is looked at without taking anything from it.
"""

import os
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import Enum, auto
from typing import Final

import click

from springtide.base.escaping import escape_controls
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.output.stderr import write_error
from springtide.edge.files import pipes
from springtide.edge.files.reader import STDIN
from springtide.edge.kubeconfig_paths import default_kubeconfigs
from springtide.wire.sniffing import looks_like_manifest, may_hold_objects

IDLE_WAIT_S: Final = 5.0
"""How long a pipe without a producer may stay empty before the current cluster is read instead."""
ONLY_INPUT_WAIT_S: Final = 60.0
"""The same if there is nothing else to read. The producer may be behind `docker run -i` or ssh."""
UNREAD_WAIT_S: Final = 10.0
"""How long a command that has other input waits to see whether a producer writes a manifest."""

_OUTPUT_OPTIONS: Final = frozenset({"output_file", "export", "svg"})
_REMEDY: Final = "Add '-f -' to read it, or '</dev/null' to ignore it."


class _Content(Enum):
    ABSENT = auto()
    """A terminal, /dev/null, or what an option reads."""
    IDLE = auto()
    """An open pipe that nothing writes to."""
    NO_OBJECTS = auto()
    OBJECTS = auto()
    """Also what cannot be told from objects without reading it."""


class StandardInput:
    """What one run of a command has found out about its standard input."""

    def __init__(self) -> None:
        self._descriptor = _descriptor()
        self._content: _Content | None = None
        self._may_be_question = False
        self._is_unread = False
        self._has_warned = False

    def has_objects(self, *, is_only_input: bool = False) -> bool:
        """Return whether to read it. This waits for an empty pipe, longer if it `is_only_input`."""
        if self._content is None:
            has_cluster = bool(default_kubeconfigs(os.environ)) and not is_only_input
            self._content = self._inspect(IDLE_WAIT_S if has_cluster else ONLY_INPUT_WAIT_S)
        if is_only_input and self._content is _Content.NO_OBJECTS:
            self._warn("has no objects.")
        return self._content is _Content.OBJECTS

    @contextmanager
    def as_possible_question(self) -> Iterator[None]:
        """Run a command whose success would be taken for a verdict on a piped manifest."""
        self._may_be_question = True
        yield
        # A manifest may have arrived while the command ran.
        if self._is_unread:
            self._refuse_manifest()

    def leave_unread(self) -> None:
        """Note that the command has other input. Raises `CommandError` if its question is here."""
        descriptor = self._descriptor
        if self._content is _Content.IDLE:
            self._warn(f"is an open pipe without data, so {_fallback()} is read. {_REMEDY}")
        elif self._content is _Content.NO_OBJECTS:
            # The command before the pipe may have failed, and may have meant another cluster.
            self._warn(f"has no objects, so {_fallback()} is read.")
        if not self._may_be_question or self._is_unread:
            return
        if descriptor is None or _is_named() or _is_file_of_argument(descriptor):
            return
        self._is_unread = True
        if pipes.is_silent(descriptor) and pipes.has_producer(descriptor):
            # The answer may be ready long before `helm template` is.
            is_silent = pipes.is_silent(descriptor, UNREAD_WAIT_S)
            if is_silent:
                waited = f"{UNREAD_WAIT_S:g} seconds"
                self._warn(f"has had no data for {waited}, and is not read. {_REMEDY}")
        self._refuse_manifest()

    def _inspect(self, wait_s: float) -> _Content:
        descriptor = self._descriptor
        if sys.stdin is None or sys.stdin.isatty() or _is_named():
            return _Content.ABSENT
        if descriptor is None:
            # A program that calls the command has put its input in memory.
            return _Content.OBJECTS
        if stat.S_ISCHR(os.fstat(descriptor).st_mode):
            return _Content.ABSENT
        if pipes.is_silent(descriptor, wait_s):
            if pipes.has_producer(descriptor):
                # kubectl may take minutes to dump a cluster, which need not be the current one.
                write_error("Waiting for standard input. Add '</dev/null' if it is not the input.")
                pipes.is_silent(descriptor, None)
            elif pipes.is_silent(descriptor):
                return _Content.IDLE
        return _Content.OBJECTS if _may_hold_objects(descriptor) else _Content.NO_OBJECTS

    def _refuse_manifest(self) -> None:
        assert self._descriptor is not None
        # A file that somebody has begun to read is theirs, as in a shell's `while read`.
        if pipes.is_partly_read(self._descriptor):
            return
        head = pipes.peek(self._descriptor)
        if head is None:
            self._warn(f"has data, and is not read. {_REMEDY}")
        elif looks_like_manifest(head):
            message = "standard input has Kubernetes objects, but this command has other input."
            raise CommandError(f"{message} {_REMEDY}", USAGE)

    def _warn(self, text: str) -> None:
        if not self._has_warned:
            write_error(f"Warning: standard input {text}")
        self._has_warned = True


def standard_input() -> StandardInput:
    """Return that of the running command."""
    context = click.get_current_context(silent=True)
    if context is None:
        return StandardInput()
    known: StandardInput = context.meta.setdefault(__name__, StandardInput())
    return known


def _fallback() -> str:
    """Name what is read instead. A pipe is not inspected if a flag names the cluster."""
    from springtide.edge.kube.credentials import current_context  # noqa: PLC0415 - slow to load

    context = current_context(os.environ)
    return f'context "{escape_controls(context)}"' if context else "the current cluster"


def _descriptor() -> int | None:
    """Return None for a terminal, and for a stream that is closed or only in memory."""
    with suppress(OSError, ValueError):
        if sys.stdin is not None and not sys.stdin.isatty():
            return sys.stdin.fileno()
    return None


def _may_hold_objects(descriptor: int) -> bool:
    # Asked first, because the writer may add to the head and then close the pipe.
    is_finished = pipes.is_finished(descriptor)
    head = pipes.peek(descriptor)
    if head is None:
        return True
    is_whole = is_finished and len(head) < pipes.HEAD_BYTES
    return bool(head) and may_hold_objects(head, is_whole=is_whole)


def _is_named() -> bool:
    return not {STDIN, "/dev/stdin"}.isdisjoint(_arguments())


def _is_file_of_argument(descriptor: int) -> bool:
    for path in _arguments():
        with suppress(OSError, ValueError):
            if os.path.samestat(os.stat(path), os.fstat(descriptor)):  # noqa: PTH116 - Path("") is a directory
                return True
    return False


def _arguments() -> Iterator[str]:
    """Yield the running command's arguments that may name something to read."""
    context = click.get_current_context(silent=True)
    if context is None:
        return
    for name, value in context.params.items():
        if name not in _OUTPUT_OPTIONS:
            values = value if isinstance(value, tuple) else (value,)
            yield from (item for item in values if isinstance(item, str))
