"""A release: its jobs, and the results that it expects of them."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import msgspec

from tests.compat.harness.exit_code_table import read_rows
from tests.compat.harness.files import ROOT, fixtures_of, read_json

# Some frozen check names have a path with a release's commit in it, and a correction may name a
# release by its commit. Later releases need no entry.
VERSION_OF_COMMIT = {
    "b7ea037": "0.1.0",
    "a459451d": "0.1.0.post1",
    "c36da886": "0.2.0",
    "cf0583bb": "0.2.0.post1",
    "1c3da6fb": "0.3.0",
    "9a566694": "0.4.0",
}
MODULES_CHECK = "modules: every module imports, and every name that a package exported resolves"


class Job(msgspec.Struct, frozen=True):
    """A call of `function(workspace, *arguments)`, which returns what it saw for each check."""

    function: Callable[..., dict]
    arguments: tuple

    def __str__(self) -> str:
        return " ".join([self.function.__name__, *map(str, self.arguments)])

    def without_fixtures(self) -> "Job":
        return job(self.function, *(each for each in self.arguments if not isinstance(each, Path)))


def job(function, *arguments) -> Job:
    return Job(function, arguments)


class Release(msgspec.Struct, frozen=True, kw_only=True):
    version: str
    own_jobs: Sequence[Job]
    extends: "Release | None" = None
    """This release shares the jobs of that one, and expects of them only what it added."""
    writers: Mapping[str, Callable] = {}
    """For `make freeze`: the `function(workspace, path)` that writes each of these fixtures."""
    supplements: Mapping[str, Sequence[Job]] = {}
    """Jobs that were added once the release was frozen, by the name of their results' file."""

    @property
    def fixtures(self) -> Path:
        return fixtures_of(self.version)

    @property
    def expected_file(self) -> Path:
        return self.fixtures / "expected.json.gz"

    def supplement_file(self, name: str) -> Path:
        return self.fixtures / f"expected-{name}.json"

    def jobs(self) -> list[Job]:
        """An own job replaces a shared one that differs only in its fixtures.

        Both report the same checks, so the shared one could otherwise hide a failure.
        """
        own = list(self.own_jobs)
        for jobs in self.supplements.values():
            own += jobs
        if self.extends is None:
            return own
        replaced = {each.without_fixtures() for each in own}
        shared = [each for each in self.extends.jobs() if each.without_fixtures() not in replaced]
        return [*shared, *own]

    def expected(self) -> dict:
        frozen = read_json(self.expected_file)
        expected = {with_versions(check): result for check, result in frozen.items()}
        modules_file = self.fixtures / "modules.json.gz"
        if modules_file.exists():
            expected[MODULES_CHECK] = held_modules(read_json(modules_file))
        for name in self.supplements:
            expected |= read_json(self.supplement_file(name))
        for row in read_rows():
            if row.release == self.version:
                expected[row.check] = row.cells
        return expected

    def corrections(self) -> dict[str, str]:
        """Return the reason for each check whose released result was wrong."""
        reasons = {}
        for line in (ROOT / "tests/corrected-results.txt").read_text("utf-8").splitlines():
            subject, _, reason = line.partition(" # ")
            version, _, check = with_versions(subject.strip()).partition(" ")
            is_correctable = check.startswith(("json:", "stored:", "objects:"))
            if version == self.version and is_correctable and reason.strip():
                reasons[check] = reason
        return reasons


def with_versions(text: str) -> str:
    for commit, version in VERSION_OF_COMMIT.items():
        text = text.replace(commit, version)
    return text


def held_modules(names_by_module: dict) -> dict:
    """The path of every module is held, but only the names of packages."""
    packages = {module.rpartition(".")[0] for module in names_by_module}
    held = {}
    for module, names in names_by_module.items():
        held[module] = dict.fromkeys(names, 1) if module in packages else {}
    return held
