"""A longer timeout for property tests."""

from pathlib import Path
from typing import Final

import pytest

HERE: Final = Path(__file__).parent
LIMIT_S: Final = 300


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Set the timeout on tests that do not have their own."""
    for each in items:
        if HERE in each.path.parents and each.get_closest_marker("timeout") is None:
            each.add_marker(pytest.mark.timeout(LIMIT_S))
