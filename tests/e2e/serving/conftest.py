"""Fixtures on each module's `cluster`, and the workload's state in the report of a failed test."""

import socket
from collections.abc import Generator

import pytest

from tests.e2e.support.kubelet.configuration import NODE_IP
from tests.e2e.support.serving.diagnosis import diagnosis
from tests.e2e.support.serving.workload import WAIT_S, serving_workload


@pytest.fixture
def workload(cluster):
    with serving_workload(cluster, "Deployment") as created:
        yield created


@pytest.fixture
def queue(cluster):
    async def listen():
        return socket.create_server((NODE_IP, 0))

    with cluster.node_loop.run(listen()) as listener:
        listener.settimeout(WAIT_S)
        yield listener


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Function,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and report.when == "call":
        try:
            report.sections.extend(diagnosis(item.funcargs["workload"]))
        except (AssertionError, OSError) as error:
            # An exception in a hook would end the whole run.
            report.sections.append(("incomplete diagnosis", repr(error)))
    return report
