"""Extracts and runs the command blocks with which the guides roll replicas out."""

import re
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import pytest

from tools.kubectl import MISSING as KUBECTL_MISSING
from tools.kubectl import find_kubectl

ROOT: Final = Path(__file__).resolve().parents[3]
STATE_GUIDE: Final = ROOT / "docs" / "guides/replicas-state.md"
SESSIONS_GUIDE: Final = ROOT / "docs" / "guides/replicas-sessions.md"
HPA_GUIDE: Final = ROOT / "docs" / "guides/replicas-hpa.md"
FILES: Final = ROOT / "examples" / "replicas-rollout"
BLOCK: Final = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMAND_S_MAX: Final = 60


def guide() -> str:
    """Return the sections that a reader follows to roll out with an HPA and back, in their order."""
    steps = [_section(HPA_GUIDE, title) for title in ("Roll out", "The way back", "Operations")]
    return "".join(steps)


def _section(page: Path, title: str) -> str:
    parts = re.split(r"(?m)^(?=## )", page.read_text("utf-8"))
    (section,) = [part for part in parts if part.startswith(f"## {title}\n")]
    return section


def blocks(text: str) -> list[tuple[bool, list[str]]]:
    """Return the commands of each block, and whether they need no cluster."""
    return [(language == "sh", block.splitlines()) for language, block in BLOCK.findall(text)]


def commands(text: str, heading: str) -> list[str]:
    """Return the commands between this heading and the next one."""
    (section,) = [part for part in re.split(r"(?m)^#+ ", text) if part.startswith(heading)]
    lines = []
    for language, block in BLOCK.findall(section):
        if not language:
            lines += block.replace("\\\n", "").splitlines()
    return lines


class Shell:
    """A shell with the guide's files, and springtide and kubectl on PATH."""

    def __init__(self, folder: Path, files: Path = FILES, **environment: str) -> None:
        kubectl = find_kubectl()
        if kubectl is None:
            pytest.skip(KUBECTL_MISSING)
        self.folder = folder / "work"
        programs = folder / "bin"
        programs.mkdir()
        (programs / "kubectl").symlink_to(kubectl)
        springtide = programs / "springtide"
        springtide.write_text(f'#!/bin/sh\nexec {sys.executable} -m springtide "$@"\n')
        springtide.chmod(0o755)
        shutil.copytree(files, self.folder)
        self._environment: Mapping[str, str] = {
            "PATH": f"{programs}:/usr/bin:/bin",
            "PYTHONPATH": str(ROOT / "src"),
            **environment,
        }

    def run(self, command: str, *, timeout_s: float = COMMAND_S_MAX) -> str:
        """Run a command, assert success and return its output."""
        result = subprocess.run(
            ["/bin/sh", "-e", "-c", command],
            cwd=self.folder,
            env=self._environment,
            capture_output=True,
            text=True,
            check=False,
            timeout=timeout_s,
        )
        assert result.returncode == 0, f"{command}\n{result.stderr}"
        return result.stdout
