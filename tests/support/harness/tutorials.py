"""Follows a page of the documentation as a reader would."""

import os
import re
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
BLOCK = re.compile(r"(.*?)^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def follow(
    text,
    folder,
    *,
    programs=Path(sys.executable).parent,
    variables=None,
    links=("examples", "deploy"),
    repeat_s=0,
):
    """Save `yaml` blocks as instructed, run `sh` blocks, and expect `text` blocks as output.

    A block's last line is repeated for up to `repeat_s` seconds, until it gives that output.
    """
    for name in links:
        (folder / name).symlink_to(ROOT / name)
    environment = os.environ | {"PATH": str(programs)} | (variables or {})

    def run(script):
        command = ["/bin/sh", "-ec", script]
        result = subprocess.run(
            command, cwd=folder, env=environment, text=True, capture_output=True, check=False
        )
        assert result.returncode == 0, f"{script}\n{result.stdout}\n{result.stderr}"
        return result.stdout

    output = last_line = ""
    for prose, language, block in BLOCK.findall(text):
        if language == "yaml":
            (folder / re.search(r"as `(\S+)`", prose)[1]).write_text(block)
        elif language == "sh":
            output, last_line = run(block), block.splitlines()[-1]
        elif language == "text":
            end_s = time.monotonic() + repeat_s
            while block.rstrip("\n") not in output:
                assert time.monotonic() < end_s, f"expected:\n{block}\nbut got:\n{output}"
                output = run(last_line)
    assert output
