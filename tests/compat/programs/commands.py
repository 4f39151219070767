"""Run the command lines of a JSON file, and print the exit code and the output of each.

They share this process, because a report on a small input spends most of its time on imports.
"""

import io
import json
import sys
from contextlib import redirect_stderr, redirect_stdout
from importlib.metadata import entry_points
from pathlib import Path


def run(main, arguments):
    sys.argv = ["springtide", *arguments]
    stdout = io.TextIOWrapper(io.BytesIO())
    stderr = io.TextIOWrapper(io.BytesIO())
    with redirect_stdout(stdout), redirect_stderr(stderr):
        try:
            code = main()
        except SystemExit as end:
            code = end.code
    stdout.seek(0)
    stderr.seek(0)
    return {"args": arguments, "returncode": code, "stdout": stdout.read(), "stderr": stderr.read()}


if __name__ == "__main__":
    commands = json.loads(Path(sys.argv[1]).read_text())
    entry_point = entry_points(group="console_scripts")["springtide"].load()
    print(json.dumps([run(entry_point, arguments) for arguments in commands]))
