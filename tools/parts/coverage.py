"""The files on which a part depends: those that it names, and those that its code imports."""

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Final

from tools.parts.commands import benchmarks, selection
from tools.parts.parts import ROOT, Part

SOURCE: Final = "src/"
# Parsing every test takes seconds, and the formatter leaves only these forms.
_IMPORT: Final = re.compile(r"^ *(?:from ([\w.]+) )?import (\([^)]*\)|.*)", re.MULTILINE)


def covers(part: Part, path: str) -> bool:
    return path.startswith(part.covered_prefixes) or path in _own_files(part.command)


@cache
def _own_files(command: str) -> set[str]:
    """Return a command's tests or benchmarks, their helpers, and the source that a test imports.

    Imports are not followed from a helper into the source, nor within it: nearly every part would
    then cover nearly every file.
    """
    tests = selection(command).files()
    files = {path for test in tests for path in _imports(test) if path.startswith(SOURCE)}
    pending = [*tests, *(f"bench/{name}.py" for name in benchmarks(command))]
    pending += (path for test in tests for path in _conftests(test))
    while pending:
        path = pending.pop()
        if path not in files:
            files.add(path)
            pending += (other for other in _imports(path) if not other.startswith(SOURCE))
    return files


def _conftests(test: str) -> Iterator[str]:
    """Leave out tests/conftest.py, which `make test` checks."""
    for folder in Path(test).parents[:-2]:
        if (ROOT / folder / "conftest.py").exists():
            yield f"{folder}/conftest.py"


@cache
def _imports(path: str) -> set[str]:
    modules = []
    for parent, names in _IMPORT.findall((ROOT / path).read_text("utf-8")):
        modules.append(parent)
        for name in re.findall(r"[\w.]+", names):
            modules.append(f"{parent}.{name}" if parent else name)
    return {file for module in modules if (file := _file_of(module))}


@cache
def _file_of(module: str) -> str | None:
    stem = module.replace(".", "/")
    for path in (f"{stem}.py", f"{SOURCE}{stem}.py"):
        if (ROOT / path).is_file():
            return path
    return None
