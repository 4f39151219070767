"""Chooses parts: by name, by a change, or by the date."""

import subprocess
from collections.abc import Collection, Sequence
from datetime import date
from typing import Final

from tools.parts.coverage import covers
from tools.parts.parts import ROOT, Part, PartsError

NIGHT_MINUTES: Final = 100


def named(parts: Sequence[Part], names: Collection[str]) -> list[Part]:
    """A name that no part has stands for a group, as `e2e` does for `e2e-cli` and `e2e-gang`."""
    chosen = set()
    for name in names:
        found = [part for part in parts if part.name == name]
        if not found:
            found = [part for part in parts if part.name.startswith(f"{name}-")]
        if not found:
            raise PartsError(f"{name}: no such part. `make slow-checks ARGS=--list` lists them.")
        chosen.update(found)
    return [part for part in parts if part in chosen]


def touched(parts: Sequence[Part], paths: Collection[str]) -> list[Part]:
    return [part for part in parts if any(covers(part, path) for path in paths)]


def changed_paths(commit: str) -> list[str]:
    """Return what differs from the last common ancestor with `commit`, committed or not."""
    try:
        changed = git_paths("diff", "--name-only", "--no-renames", "--merge-base", commit, "--")
    except subprocess.CalledProcessError:
        message = f"{commit}: no such commit. Name the one before your change, as in SINCE=HEAD~2."
        raise PartsError(message) from None
    return changed + git_paths("ls-files", "--others", "--exclude-standard")


def git_paths(command: str, *arguments: str) -> list[str]:
    output = subprocess.check_output(
        ["git", command, "-z", *arguments],  # noqa: S607
        cwd=ROOT,
        text=True,
        stderr=subprocess.DEVNULL,
    )
    return output.split("\0")[:-1]


def turn_of(parts: Sequence[Part], day: date) -> list[Part]:
    """Return one night's parts. Those with a peer have no turn, because no workflow builds one."""
    turns: list[list[Part]] = [[]]
    for part in parts:
        if part.nightly or part.peers:
            continue
        if sum(other.minutes for other in turns[-1]) + part.minutes > NIGHT_MINUTES:
            turns.append([])
        turns[-1].append(part)
    return [part for part in parts if part.nightly] + turns[day.toordinal() % len(turns)]
