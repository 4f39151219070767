"""Creates the console scripts of pyproject.toml so that they run this checkout."""

import os
import sys
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


def install_entry_points(folder: Path) -> dict[str, str]:
    """Write the scripts and return an environment with them first on PATH."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
    for name, target in project["scripts"].items():
        module, _, function = target.partition(":")
        program = folder / name
        program.write_text(f"#!{sys.executable}\nfrom {module} import {function}\n{function}()\n")
        program.chmod(0o755)
    path = os.pathsep.join([str(folder), os.environ.get("PATH", os.defpath)])
    sources = os.pathsep.join([str(ROOT / "src"), os.environ.get("PYTHONPATH", "")])
    return {**os.environ, "PATH": path, "PYTHONPATH": sources}
