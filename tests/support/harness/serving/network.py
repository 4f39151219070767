"""One pod's way to the API server, which can be cut, and can hold back a change of the count."""

import asyncio
from contextlib import asynccontextmanager

from springtide.edge.cluster.errors import ClusterTimeoutError, ConnectionLostError
from tests.support.fakes.kube_api import DirectTransport


class PodNetwork(DirectTransport):
    def __init__(self, workload, pod):
        super().__init__(workload.api)
        self._workload = workload
        self._pod = pod

    async def send(self, request):
        workload = self._workload
        self._check()
        if not (request.method == "PATCH" and request.path.endswith("/scale")):
            return await super().send(request)
        if workload.holds_next_scale_down and request.body["spec"]["replicas"] < workload.replicas:
            workload.holds_next_scale_down = False
            workload.held_requests.append(request)
            workload.on_held()
            raise ClusterTimeoutError("The request is held back.")
        return await super().send(request)

    @asynccontextmanager
    async def stream(self, path, query):
        self._check()
        async with super().stream(path, query) as lines:
            read = lines.chunk

            async def chunk():
                # A watch does not notice a partition. It only falls behind.
                line = await read()
                while self._pod.is_cut_from_api:  # noqa: ASYNC110 - virtual time
                    await asyncio.sleep(1)
                return line

            lines.chunk = chunk
            yield lines

    def _check(self):
        if self._pod.is_cut_from_api:
            raise ConnectionLostError("The pod is cut off.")
