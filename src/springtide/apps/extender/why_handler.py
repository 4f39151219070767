"""Serves `/v1/why` from the extender's caches.

The search is CPU-bound, so it runs in a subprocess, one request at a time. Up to `WAITING_MAX`
requests queue; further ones get 503.
"""

import asyncio
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.extender.driver import NOT_READY, STOPPING, SchedulerDriver
from springtide.apps.extender.informers import ExtenderInformers
from springtide.apps.extender.settings import PlacementSettings
from springtide.apps.why.pod_selection import PodSelection, candidate_keys
from springtide.apps.why.worker_protocol import (
    RECORDS_PER_CHUNK,
    WhyWorkerRequest,
    WhyWorkerResult,
    encode_chunk,
)
from springtide.edge.json_log import Log
from springtide.edge.serving import HttpRequest, HttpResponse
from springtide.edge.worker import WorkerError, run_worker
from springtide.engine.extender import DeviceScheduler, effective_node, effective_pods
from springtide.model.pod import Pod
from springtide.state.registry import default_device_config

TIME_S_MAX: Final = 60.0
WAITING_MAX: Final = 8
PODS_MAX: Final = 16
"""Maximum pods per request."""
POD_REQUIRED: Final = "The pod parameter is required: /v1/why?pod=NAMESPACE/NAME."
BUSY: Final = "Too many requests are queued. Retry later."
_WORKER_MODULE: Final = "springtide.apps.why.worker"
_RESULT_DECODER: Final = msgspec.json.Decoder(WhyWorkerResult)


class WhyWorkerInput:
    """A point-in-time snapshot of the caches. Records are immutable, so none is copied."""

    def __init__(
        self, live: DeviceScheduler, pods: Mapping[str, Pod], question: WhyWorkerRequest
    ) -> None:
        self._families = live.families
        self._nodes = live.stock.all()
        self._held = effective_pods(live, apart_from=_uids(live, question.names))
        # A pod from a recent filter call may not be in the informer cache yet.
        uncached = (pod for uid, pod in live.tracking.waiting.items() if uid not in pods)
        self._pods = (*pods.values(), *uncached)
        self._question = replace(question, quotas=live.quotas())

    def pieces(self) -> Iterator[bytes]:
        """Yield the request and the snapshot in chunks."""
        yield encode_chunk(self._question)
        for first in range(0, len(self._nodes), RECORDS_PER_CHUNK):
            nodes = self._nodes[first : first + RECORDS_PER_CHUNK]
            yield encode_chunk([effective_node(each, self._families) for each in nodes])
        yield encode_chunk(())
        for first in range(0, len(self._pods), RECORDS_PER_CHUNK):
            pods = self._pods[first : first + RECORDS_PER_CHUNK]
            yield encode_chunk([self._held.get(each.uid, each) for each in pods])
        yield encode_chunk(())


def _uids(live: DeviceScheduler, names: PodSelection) -> Iterator[str]:
    """Yield the UIDs of the pending pods that the names can refer to."""
    keys = {key for name in names.pods for key in candidate_keys(name, names.namespace)}
    return (uid for uid, pod in live.tracking.waiting.items() if pod.key in keys)


class WhyFault(msgspec.Struct, frozen=True):
    """An error response of `/v1/why`."""

    error: str


class WhyHandler:
    def __init__(
        self,
        scheduling: SchedulerDriver,
        following: ExtenderInformers,
        *,
        choosing: PlacementSettings,
        log: Log,
    ) -> None:
        self._scheduling = scheduling
        self._following = following
        self._selector = choosing
        self._log = log
        self._turn = asyncio.Semaphore(1)
        self._waiting = 0

    async def why(self, asked: HttpRequest) -> HttpResponse:
        """Return the report, or an error response."""
        query = asked.query
        pods = tuple(filter(None, query.get("pod", ())))
        if not pods:
            return _error_response(400, POD_REQUIRED)
        if len(pods) > PODS_MAX:
            return _error_response(
                400, f"The request names {len(pods)} pods; the limit is {PODS_MAX}."
            )
        if self._scheduling.is_stopping:
            return _error_response(503, STOPPING)
        if not self._scheduling.ready.is_set():
            return _error_response(503, NOT_READY)
        if self._waiting > WAITING_MAX:
            return _error_response(503, BUSY)
        question = WhyWorkerRequest(
            names=PodSelection(pods=pods, namespace=next(iter(query.get("namespace", ())), "")),
            tells_all_nodes="allNodes" in query,
            policies=self._selector.policies,
            device_config=self._selector.device_config or default_device_config(),
        )
        self._waiting += 1
        try:
            async with self._turn:
                return await self._answered(question)
        finally:
            self._waiting -= 1

    async def _answered(self, question: WhyWorkerRequest) -> HttpResponse:
        pods = list(question.names.pods)
        snapshot = WhyWorkerInput(self._scheduling.live, self._following.pods, question)
        try:
            output = await run_worker(_WORKER_MODULE, snapshot.pieces(), time_s_max=TIME_S_MAX)
        except WorkerError as error:
            self._log("unexplained", is_fault=True, pods=pods, message=str(error))
            return _error_response(
                504, f"{error} Retry, or read the cluster with 'springtide why -A'."
            )
        result = _RESULT_DECODER.decode(output)
        self._log("explained", pods=pods, unknown=result.unknown)
        if result.unknown:
            return _error_response(404, result.unknown)
        return HttpResponse(body=bytes(result.report))


def _error_response(status: int, why: str) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(WhyFault(why)), status=status)
