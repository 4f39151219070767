"""A release: the jobs that open its stored data, and the writers of that data."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import msgspec

from tests.compat.harness.files import fixtures_of

STORED_GROUPS = ("stored:", "etcd:", "config:")
"""The checks that stay with their release. All others belong to the baseline of the interface."""


class Job(msgspec.Struct, frozen=True):
    """A call of `function(workspace, *arguments)`, which returns what it saw for each check."""

    function: Callable[..., dict]
    arguments: tuple

    def __str__(self) -> str:
        return " ".join([self.function.__name__, *map(str, self.arguments)])


def job(function, *arguments) -> Job:
    return Job(function, arguments)


def with_control(function, *omitted) -> tuple[Job, Job]:
    """Run a job on the stored data, and again without the fields of these names."""
    return job(function), job(function, *omitted)


class Release(msgspec.Struct, frozen=True, kw_only=True):
    version: str
    jobs: Sequence[Job]
    writers: Mapping[str, Callable] = {}
    """For `make freeze`: the `function(workspace, path)` that writes each of these fixtures."""

    @property
    def fixtures(self) -> Path:
        return fixtures_of(self.version)
