"""Decides whether standard input is a command's input, and refuses objects there that nothing reads.

A pipe that is open and empty is either that of a slow command, or one that a CI system never uses.
The first must not be missed, and the second must not block.
"""

import os
import re
import sys
import zlib
from contextlib import suppress
from functools import cached_property
from typing import Final

import click

from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.output.stderr import write_error
from springtide.edge.files import pipes
from springtide.edge.files.reader import STDIN
from springtide.edge.kubeconfig_paths import default_kubeconfigs

IDLE_WAIT_S: Final = 5.0
"""How long a pipe without a producer may stay empty before the current cluster is read instead."""
ONLY_INPUT_WAIT_S: Final = 60.0
"""The same if there is nothing else to read. The producer may be behind `docker run -i` or ssh."""
UNREAD_WAIT_S: Final = 10.0
"""How long a command that has other input waits to see what a producer writes."""

_OUTPUT_OPTIONS: Final = frozenset({"output_file", "export", "svg"})
_TEXT_BYTES: Final = 1 << 16
_REMEDY: Final = "Add '-f -' to read it, or '</dev/null' to ignore it."
_YAML_PREAMBLE: Final = r"(?:\s*(?:#.*|---.*)\n)*\s*"
_YAML_START: Final = r"(?:- +)?\w+:\s"


class StandardInput:
    """What one run of a command has found out about its standard input."""

    def __init__(self, descriptor: int | None) -> None:
        self._descriptor = descriptor
        self._is_unread = False
        self._has_warned = False

    @cached_property
    def is_idle(self) -> bool:
        """Return whether it is an open pipe that nothing writes to. The first answer stands."""
        has_cluster = bool(default_kubeconfigs(os.environ))
        return self._stays_idle(IDLE_WAIT_S if has_cluster else ONLY_INPUT_WAIT_S)

    def is_missing(self) -> bool:
        """Return whether it stays idle even for a command that has nothing else to read."""
        if self.is_idle and default_kubeconfigs(os.environ):
            return self._stays_idle(ONLY_INPUT_WAIT_S - IDLE_WAIT_S)
        return self.is_idle

    def leave_unread(self, *, was_expected: bool) -> None:
        """Note that the command has other input. Raises `CommandError` if objects are piped in.

        If the pipe `was_expected` to be the input, the user is told that it is not.
        """
        descriptor = self._descriptor
        if descriptor is None or self._is_unread or _is_named(descriptor):
            return
        self._is_unread = True
        if was_expected and self.is_idle:
            self._warn("is an open pipe without data")
        elif pipes.is_silent(descriptor) and pipes.has_producer(descriptor):
            # The answer may be ready long before `helm template` is.
            is_silent = pipes.is_silent(descriptor, UNREAD_WAIT_S)
            if is_silent:
                self._warn(f"has had no data for {UNREAD_WAIT_S:g} seconds")
        self.check_unread()

    def check_unread(self) -> None:
        """Raise `CommandError` if the command does not read it, and it has objects by now."""
        if self._descriptor is None or not self._is_unread:
            return
        try:
            head = pipes.peek(self._descriptor)
        except OSError:
            # `nohup` leaves one that is open only for writing.
            return
        if head is None:
            self._warn("has data")
        elif looks_like_objects(head):
            message = "standard input has Kubernetes objects, but this command has other input."
            raise CommandError(f"{message} {_REMEDY}", USAGE)

    def _stays_idle(self, wait_s: float) -> bool:
        descriptor = self._descriptor
        if descriptor is None or not pipes.is_silent(descriptor):
            return False
        return not pipes.has_producer(descriptor) and pipes.is_silent(descriptor, wait_s)

    def _warn(self, state: str) -> None:
        if not self._has_warned:
            write_error(f"Warning: standard input {state}, and is not read. {_REMEDY}")
        self._has_warned = True


def standard_input() -> StandardInput:
    """Return that of the running command."""
    context = click.get_current_context(silent=True)
    if context is None:
        return StandardInput(None)
    known: StandardInput = context.meta.setdefault(__name__, StandardInput(_descriptor()))
    return known


def _descriptor() -> int | None:
    """Return None for a terminal, and for a stream that is closed or only in memory."""
    with suppress(OSError, ValueError):
        if sys.stdin is not None and not sys.stdin.isatty():
            return sys.stdin.fileno()
    return None


def _is_named(descriptor: int) -> bool:
    """Return whether an argument reads it: as `-`, as /dev/stdin, or as the same file."""
    for name, value in click.get_current_context().params.items():
        if name in _OUTPUT_OPTIONS:
            continue
        for path in value if isinstance(value, tuple) else (value,):
            if path == STDIN:
                return True
            with suppress(OSError, ValueError):
                if isinstance(path, str) and os.path.samestat(os.stat(path), os.fstat(descriptor)):  # noqa: PTH116 - Path("") is a directory
                    return True
    return False


def looks_like_objects(head: bytes) -> bool:
    """Return whether data starts as JSON or YAML does, and has an `apiVersion`.

    A script that merely contains a manifest does not.
    """
    with suppress(zlib.error):
        head = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16).decompress(head, _TEXT_BYTES) or head
    is_utf16 = head.startswith((b"\xff\xfe", b"\xfe\xff"))
    text = head.decode("utf-16" if is_utf16 else "utf-8-sig", errors="replace")
    text = re.sub(_YAML_PREAMBLE, "", text, count=1)
    if re.match(r'[\[\s]*\{\s*(?:"|\w+:)', text):
        return re.search(r'\bapiVersion"?\s*:', text) is not None
    if re.match(_YAML_START, text):
        return re.search(r"(?m)^[- ]*apiVersion:", text) is not None
    return False
