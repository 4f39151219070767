"""`why` on whole lives of workloads, with the real Kueue and operators."""

import pytest

from tests.e2e.support.autoscaler.addons import addon
from tools import verify
from tools.addons.build import OPERATORS

pytestmark = [pytest.mark.kueue, pytest.mark.operators, pytest.mark.usefixtures("programs")]


def run(seed, numbers, output):
    for name in OPERATORS:
        addon(name)
    selection = [f"--case={number}" for number in numbers]
    return verify.main(["--lives", f"--seed={seed}", *selection, f"--output={output}"])


@pytest.mark.timeout(900)
def test_a_few_lives_have_no_violation(tmp_path):
    # The last three have a late claim, a scale-up from zero, and a RayJob that fails.
    assert run(1, [*range(12), 33, 24, 39], tmp_path) == 0


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_many_lives_have_no_violation(tmp_path):
    assert run(2, range(40), tmp_path) == 0
