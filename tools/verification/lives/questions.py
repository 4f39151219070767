"""Asks `why` in this process, since starting an interpreter takes ten times as long."""

import io
import tempfile
import traceback
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

from springtide.cli.main import run
from tools.verification.lives.checker import DUMP, Answer

INTERNAL_ERROR = 70


def ask_dump(arguments: list[str], dump: bytes) -> Answer:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / DUMP
        path.write_bytes(dump)
        return Answer([*arguments, "-f", DUMP], *_run([*arguments, "-f", str(path)]))


def ask_cluster(arguments: list[str], kubeconfig: str) -> Answer:
    return Answer(arguments, *_run([*arguments, "--kubeconfig", kubeconfig]))


def _run(arguments: list[str]) -> tuple[int, str, str]:
    output, errors = io.BytesIO(), io.BytesIO()
    stdout = io.TextIOWrapper(output, "utf-8", write_through=True)
    stderr = io.TextIOWrapper(errors, "utf-8", write_through=True)
    with redirect_stdout(stdout), redirect_stderr(stderr):
        try:
            exit_code = run(arguments)
        except Exception:  # noqa: BLE001 - a crash is a violation, not the end of the run
            return INTERNAL_ERROR, "", traceback.format_exc()
    return exit_code, output.getvalue().decode(), errors.getvalue().decode()
