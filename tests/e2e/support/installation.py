"""Fresh Python environments, for tests that install Springtide as a user would."""

import subprocess
import sys
from pathlib import Path

UV = Path(sys.executable).with_name("uv")


def fresh_environment(parent: Path, python: str) -> Path:
    """Create an empty environment of this interpreter, and return its `bin` folder."""
    subprocess.check_call([UV, "venv", "--python", python, "fresh"], cwd=parent)
    return parent / "fresh/bin"


def uv_pip(programs: Path, *arguments: str | Path) -> str:
    """Run `uv pip` for the environment with this `bin` folder, and return its output."""
    command = [UV, "pip", *arguments, "--python", programs / "python"]
    return subprocess.check_output(command, cwd=programs.parent, text=True)
