"""Which tests and benchmarks a part's command runs."""

import argparse
import re
import shlex
from collections.abc import Callable, Collection
from typing import NamedTuple

from tools.parts.parts import ROOT


class Selection(NamedTuple):
    """The arguments by which pytest selects tests. `markers` is `-m`, and `keywords` is `-k`."""

    paths: tuple[str, ...] = ()
    ignored: tuple[str, ...] = ()
    markers: str = ""
    keywords: str = ""

    def has_test(self, node_id: str, markers: Collection[str]) -> bool:
        path = node_id.partition("::")[0]
        if not _is_within(path, self.paths) or _is_within(path, self.ignored):
            return False
        if not _holds(self.markers, markers.__contains__):
            return False
        return self._has_keywords(" ".join([node_id, *markers]))

    def files(self) -> set[str]:
        """Return the test files that are named, and those of a folder whose path matches `-k`."""
        files = {path for path in self.paths if path.endswith(".py")}
        for folder in set(self.paths) - files:
            for file in (ROOT / folder).rglob("test_*.py"):
                path = file.relative_to(ROOT).as_posix()
                if self._has_keywords(path) and not _is_within(path, self.ignored):
                    files.add(path)
        return files

    def _has_keywords(self, text: str) -> bool:
        return _holds(self.keywords, lambda word: word.lower() in text.lower())


def selection(command: str) -> Selection:
    """Return what a pytest command selects. Any other command selects no test."""
    program, *arguments = shlex.split(command)
    if program != "pytest":
        return Selection()
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("-m", default="")
    parser.add_argument("-k", default="")
    parser.add_argument("--ignore", action="append", default=[])
    options, others = parser.parse_known_args(arguments)
    paths = []
    for pattern in others:
        if pattern.startswith("tests"):
            paths += sorted(path.relative_to(ROOT).as_posix() for path in ROOT.glob(pattern))
    return Selection(tuple(paths), tuple(options.ignore), options.m, options.k)


def benchmarks(command: str) -> list[str]:
    """Return the modules of bench/ that a command names, apart from the runner."""
    if command.startswith("pytest "):
        return []
    words = dict.fromkeys(re.findall(r"\w+", command))
    return [word for word in words if word != "run" and (ROOT / f"bench/{word}.py").exists()]


def _is_within(path: str, roots: Collection[str]) -> bool:
    return any(path == root or path.startswith(f"{root}/") for root in roots)


def _holds(expression: str, is_true: Callable[[str], bool]) -> bool:
    """Evaluate an expression of `-m` or `-k`. Without arguments, their syntax is Python's."""
    if not expression:
        return True
    values = {word: is_true(word) for word in re.findall(r"\w+", expression)}
    return bool(eval(expression, {"__builtins__": {}}, values))  # noqa: S307 - from our own list
