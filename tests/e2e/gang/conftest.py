"""Fixtures of the tests that play one peak against one job."""

import pytest


@pytest.fixture
def pool(bed):
    """Each module gives its own `bed`."""
    with bed.pool() as created:
        yield created
