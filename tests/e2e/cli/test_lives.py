"""`why` on whole lives of workloads, with the real Kueue and operators."""

import pytest

from tests.e2e.support.autoscaler.addons import addon
from tools import verify
from tools.verification.lives.runner import ADDONS

pytestmark = pytest.mark.usefixtures("programs")


def run(seed, cases, output):
    for name in ADDONS:
        addon(name)
    return verify.main(["--lives", f"--seed={seed}", f"--cases={cases}", f"--output={output}"])


@pytest.mark.timeout(900)
def test_a_few_lives_have_no_violation(tmp_path):
    assert run(1, 12, tmp_path) == 0


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_many_lives_have_no_violation(tmp_path):
    assert run(2, 100, tmp_path) == 0
