"""Each report and server makes about as many calls as counts.txt says."""

import pytest

from tests.golden.expected import is_regenerating
from tests.work import stored_counts
from tests.work.cases import CASES
from tests.work.limits import STOP_RATIO, objection
from tests.work.stored_counts import REGENERATE


@pytest.mark.parametrize("name", CASES)
def test_calls_stay_near_the_stored_count(runner, name):
    case = CASES[name]
    if is_regenerating():
        calls = {size: measure(runner, name, size, None).calls for size in case.sizes}
        stored_counts.record(name, calls)
        return

    counts = stored_counts.read()
    if not stored_counts.has_both_sizes(counts, case):
        pytest.fail(f"{name} has no stored counts. Run `{REGENERATE}`.", pytrace=False)
    for size, stored in counts[name].items():
        measurement = measure(runner, name, size, STOP_RATIO * stored)
        if message := objection(measurement, stored):
            pytest.fail(f"{name} at size {size}: {message}", pytrace=False)


def test_file_has_current_ratios_and_no_removed_case():
    if not is_regenerating():
        expected = stored_counts.render(stored_counts.read())
        assert stored_counts.PATH.read_text() == expected, f"Run `{REGENERATE}`."


def measure(runner, name, size, calls_max):
    measurement = runner.measure(name, size, calls_max)
    if measurement.error:
        message = f"{name} at size {size} did not do its work:\n{measurement.error}"
        pytest.fail(message, pytrace=False)
    return measurement
