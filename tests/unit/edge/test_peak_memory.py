"""Peak memory measurement."""

import pytest

from springtide.edge.peak_memory import peak_mib, reset_peak

pytestmark = pytest.mark.linux

MIB = 1 << 20


def test_peak_rises_with_an_allocation() -> None:
    reset_peak()
    before_mib = peak_mib()

    buffer = bytearray(64 * MIB)

    assert peak_mib() >= before_mib + 60
    del buffer


@pytest.mark.exhaustive
def test_reset_clears_a_past_peak() -> None:
    buffer = bytearray(64 * MIB)
    peak = peak_mib()
    del buffer

    reset_peak()

    assert peak_mib() <= peak - 60
