"""Deterministic samples that keep `make test` short; other targets run the whole."""

from collections.abc import Iterable
from itertools import islice
from typing import NamedTuple

import pytest
from hypothesis import settings

STRIDE = 7
"""A prime, so that a sample does not fall into step with cases that were generated in a cycle."""


class Sample(NamedTuple):
    """The value of the `sample` fixture: every `stride`-th case."""

    stride: int

    def __call__(self, cases: Iterable) -> list:
        selected = list(islice(cases, 0, None, self.stride))
        assert selected
        return selected

    def minimum(self, count: int) -> int:
        """Scale a lower bound that holds for all cases; a sample may have half of its share."""
        return count if self.stride == 1 else max(1, count // (2 * self.stride))


def exhaustive(*values):
    """Return parameters that `make test` leaves to `make exhaustive`."""
    return pytest.param(*values, marks=pytest.mark.exhaustive)


def sampled(values: Iterable, stride: int = STRIDE) -> list:
    """Return parameters of which `make test` runs a sample, and `make exhaustive` the rest."""
    return [exhaustive(value) if index % stride else value for index, value in enumerate(values)]


def examples(count: int) -> int:
    """Scale a number of examples as the Hypothesis profile scales the default of 100."""
    return max(1, count * settings().max_examples // 100)
