"""Remembers which parts have passed, so that an interrupted or mended run can resume."""

import hashlib
import subprocess
from pathlib import Path
from typing import Final, Literal

import msgspec

from tools.parts.choice import git_paths
from tools.parts.coverage import covers
from tools.parts.parts import ROOT, Part

VERSION_FILE: Final = "src/springtide/__init__.py"
"""Every part depends on it, so that no release inherits a pass."""


class Pass(msgspec.Struct, frozen=True, kw_only=True):
    """`digest` is of the part's command and of the files that it covers."""

    version: Literal[1] = 1
    commit: str
    digest: str
    minutes: float


def digest(part: Part) -> str:
    result = hashlib.sha256(part.command.encode())
    for path in sorted(git_paths("ls-files", "--cached", "--others", "--exclude-standard")):
        if (path == VERSION_FILE or covers(part, path)) and (ROOT / path).is_file():
            result.update(path.encode() + b"\0" + (ROOT / path).read_bytes())
    return result.hexdigest()


def commit() -> str:
    command = ["git", "describe", "--always", "--dirty", "--exclude=*"]
    return subprocess.check_output(command, cwd=ROOT, text=True).strip()


def read_pass(path: Path) -> Pass | None:
    """A record that cannot be read only costs a run."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=Pass)
    except FileNotFoundError, msgspec.DecodeError:
        return None
