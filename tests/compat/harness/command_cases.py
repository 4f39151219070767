"""Run many short commands in one process.

A *case* is a function that gets `Sources`. It yields a check's name, its command lines by variant,
and a function that reads the result of one. The variant `without` is the control.
"""

from contextlib import ExitStack

from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.stored_clusters import without_fields
from tests.compat.harness.workspace import read_report

JSON = ("-o", "json")


class Sources:
    """Turns objects into the arguments with which a command reads them."""

    def __init__(self, workspace, clusters):
        self._workspace = workspace
        self._clusters = clusters

    def cluster(self, items):
        return self._clusters.enter_context(fake_cluster(self._workspace, items))

    def live(self, items):
        return ["--kubeconfig", self.cluster(items).kubeconfig]

    def file(self, items):
        return ["-f", self._workspace.list_file(items)]


def commands(workspace, fixtures, *chosen):
    lines, readers = {}, {}
    with ExitStack() as clusters:
        sources = Sources(workspace, clusters)
        for cases in chosen:
            for check, variants, read in cases(sources):
                readers[check] = read
                lines |= {(check, variant): line for variant, line in variants.items()}
        seen = {check: {} for check in readers}
        for (check, variant), done in workspace.batch(lines, cwd=fixtures).items():
            # A failure must not hide the other checks.
            try:
                seen[check][variant] = readers[check](done)
            except LookupError, RuntimeError, ValueError:
                seen[check][variant] = {"exit": done.returncode}
    return seen


def report_of(done):
    return read_report(done)[1]


def with_and_without(command, source, items, field):
    controls = {"with": items, "without": without_fields(items, field)}
    return {name: [*command.split(), *source(each), *JSON] for name, each in controls.items()}
