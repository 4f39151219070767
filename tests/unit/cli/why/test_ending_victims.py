"""`why` says which victims may end for good, which depends on who takes their pods."""

import pytest

from tests.support.builders.applied import Reports, job, node, running
from tests.support.harness.victim_owners import FAIL_ON_1, IGNORE

GANG, STOCK = "springtide-gang", "default-scheduler"


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.mark.parametrize(
    ("scheduler", "spec", "succeeded", "may_end"),
    [
        (GANG, {"backoffLimit": 0}, 0, False),
        (STOCK, {"backoffLimit": 0}, 0, True),
        (STOCK, {}, 0, False),
        (GANG, {}, 1, True),
        (STOCK, {}, 1, True),
        (GANG, {"completions": 2}, 1, False),
        (GANG, {"podFailurePolicy": {"rules": [FAIL_ON_1, IGNORE]}}, 0, True),
        (GANG, {"podFailurePolicy": {"rules": [IGNORE, FAIL_ON_1]}}, 0, False),
    ],
)
def test_a_victim_that_may_end_is_marked(reports, scheduler, spec, succeeded, may_end):
    low, high = job(name="low", parallelism=1, **spec), job(name="high")
    low["spec"]["template"]["spec"] |= {"schedulerName": scheduler, "priority": 1}
    high["spec"]["template"]["spec"] |= {"schedulerName": scheduler, "priority": 9}
    owner, pod = running(low, ["a"])
    owner["status"] = {"active": 1, "succeeded": succeeded}

    answer = reports.verdict([node("a"), owner, pod], [high])

    assert [victim["mayEnd"] for victim in answer["victims"]] == [may_end]
    assert ("(1 pod, 1 device, may end for good)" in answer["answer"]) == may_end
