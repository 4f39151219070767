"""Adds the workload's state to the report of a failed test."""

from collections.abc import Generator

import pytest

from tests.e2e.support.serving.diagnosis import diagnosis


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
