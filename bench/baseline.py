"""An earlier commit to compare with. It runs on the libraries that are installed now."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Final

VARIABLE: Final = "SPRINGTIDE_BASELINE"
"""Passes the baseline's executable to a benchmark process."""
CURRENT: Final = str(Path(sys.executable).with_name("springtide"))


def export_commit(commit: str, folder: Path) -> Path:
    """Write a commit's files to `folder`, and return an executable that runs them."""
    archive = subprocess.run(
        ["git", "archive", "--end-of-options", commit],
        cwd=Path(__file__).parent.parent,
        stdout=subprocess.PIPE,
        check=False,
    )
    if archive.returncode:
        sys.exit(f"--baseline: {commit} is not a commit of this repository; fetch it first.")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    # A script's directory precedes the installed package on the import path.
    script = folder / "src" / "springtide-baseline"
    script.write_text(f"#!{sys.executable}\nfrom springtide.__main__ import main\nmain()\n")
    script.chmod(0o755)
    return script


def executables() -> dict[str, str]:
    """Return the `current` executable and, if one was requested, the `baseline`."""
    baseline = os.environ.get(VARIABLE)
    return {"current": CURRENT} | ({"baseline": baseline} if baseline else {})
