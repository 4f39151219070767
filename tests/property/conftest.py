"""A longer timeout for property tests."""

from pathlib import Path
from typing import Final

import pytest

HERE: Final = Path(__file__).parent
LIMIT_S: Final = 300


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Set the timeout on tests that do not have their own."""
    for item in items:
        if HERE in item.path.parents and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(LIMIT_S))
