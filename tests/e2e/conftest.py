"""Control plane fixtures, and component logs for failed tests."""

from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, all_programs, control_plane
from tests.support.harness.ports import free_port

PlaneFactory = Callable[[PlaneOptions], ControlPlane]


@pytest.fixture(scope="session")
def programs() -> Path:
    """Return the directory with the control plane binaries, or skip."""
    folder = all_programs()
    if folder is None:
        pytest.skip(MISSING)
    return folder


@pytest.fixture(scope="module")
def planes(programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlaneFactory]:
    """Return a factory of control planes that stop with the module."""
    with ExitStack() as stack:

        def plane(options: PlaneOptions) -> ControlPlane:
            folder = tmp_path_factory.mktemp("control-plane")
            return stack.enter_context(control_plane(programs, folder, options))

        yield plane


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Function, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Attach the tail of each component's log to a failure."""
    report = yield
    if report.failed:
        for plane in item.funcargs.values():
            if isinstance(plane, ControlPlane):
                for name in plane.processes.names:
                    report.sections.append((f"log tail of {name}", plane.processes.tail(name)))
    return report


@pytest.fixture(scope="module")
def port() -> int:
    return free_port()
