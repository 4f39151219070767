"""A sandbox for each module, which is emptied after each test."""

import pytest

from tests.e2e.support.autoscaler.sandbox import running_sandbox


@pytest.fixture(scope="module")
def shared_sandbox(tmp_path_factory):
    with running_sandbox(tmp_path_factory.mktemp("sandbox")) as sandbox:
        yield sandbox


@pytest.fixture
def sandbox(shared_sandbox):
    yield shared_sandbox
    shared_sandbox.reset()


@pytest.fixture
def report(request, capsys):
    """Return a function that prints a figure for the benchmarks, with the test's name."""

    def show(outcome):
        with capsys.disabled():
            print(f"\n{request.node.name}: {outcome}")  # noqa: T201

    return show
