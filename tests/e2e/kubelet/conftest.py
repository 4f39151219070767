"""The cluster of the tests that run our image."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.support.kubelet.image_cluster import ImageCluster, image_cluster


@pytest.fixture
def cluster(programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ImageCluster]:
    with image_cluster(programs, tmp_path_factory.mktemp("control-plane")) as running:
        yield running
        # The logs go with the node. pytest shows them if the test has failed.
        running.print_logs()
