"""The process that measures, which all tests of one worker share."""

from contextlib import closing

import pytest

from tests.work.runner import Runner


@pytest.fixture(scope="session")
def runner():
    with closing(Runner()) as started:
        yield started
