"""A sidecar that restarts while its StatefulSet's pod drains needs no operator."""

import asyncio
import math
from unittest.mock import AsyncMock, Mock

import pytest

from springtide.edge.http import HttpUnreachableError
from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.wire.config.member import ApplicationEntry
from tests.support.harness.serving.workload import served

pytestmark = pytest.mark.virtual_time


@pytest.mark.parametrize(
    ("answers", "floor"),
    [
        pytest.param([True, False], 1, id="ready and empty"),
        pytest.param([True, True], 2, id="has state"),
        pytest.param([False, False], 2, id="may be recovering"),
        pytest.param([True, HttpUnreachableError("stateful", "refused")], 2, id="no answer"),
    ],
)
async def test_record_ends_only_if_the_application_is_ready_and_has_no_state(answers, floor):
    async with served("StatefulSet", 2) as workload:
        workload.demand = 0
        for pod in workload.pods:
            pod.sessions = [math.inf]
        last = max(workload.pods, key=lambda pod: pod.index)
        await workload.until(lambda: not last.is_endpoint)
        await last.kill_sidecar()
        await workload.run(15)

        client = Mock(get_boolean=AsyncMock(side_effect=answers))
        entry = ApplicationEntry(ready="ready", stateful="stateful")
        application = ApplicationClient(entry, client, log=last.log)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(application.release_earlier_record(last.controller), 5)

        assert last.controller.snapshot().floor == floor
