"""The size of a benchmark: the real one, or a tiny one that only shows that the benchmark runs.

At the tiny size, a benchmark runs the same code and yields figures of the same names, whose values
mean nothing.
"""

import os
from typing import Final

VARIABLE: Final = "SPRINGTIDE_BENCH_TINY"
"""Selects the tiny size. An environment variable reaches a benchmark's subprocesses too."""


def sized[SizeT](real: SizeT, *, tiny: SizeT) -> SizeT:
    """Return `tiny` if the environment selects the tiny size, and otherwise `real`."""
    return tiny if os.environ.get(VARIABLE) else real
