"""Reads a workload's guard mark and replica count.

There is no cache: a new mark must apply immediately, and scale-downs are rare.
"""

from typing import Final
from urllib.parse import quote

import msgspec

from springtide.edge.cluster.errors import MalformedApiResponseError
from springtide.edge.kube.status_errors import object_error
from springtide.edge.kube.transport import ApiRequest, ApiTransport
from springtide.replicas.wire.scale_review import ScaledWorkloadRef

TRUE: Final = "true"
_OK: Final = 200
_NOT_FOUND: Final = 404


class _Metadata(msgspec.Struct, frozen=True):
    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None


class _Spec(msgspec.Struct, frozen=True):
    replicas: int = 1


class GuardedWorkload(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Spec = _Spec()

    def has_mark(self, mark: str) -> bool:
        """Return whether the label or annotation `mark` is "true"."""
        metadata = self.metadata
        values = ((metadata.labels or {}).get(mark), (metadata.annotations or {}).get(mark))
        return bool(mark) and TRUE in values


_DECODER: Final = msgspec.json.Decoder(GuardedWorkload)


async def read(api: ApiTransport, workload: ScaledWorkloadRef) -> GuardedWorkload | None:
    """Return the workload, or None if it does not exist; raises `ClusterError`."""
    namespace, name = quote(workload.namespace, safe=""), quote(workload.name, safe="")
    path = f"/apis/apps/v1/namespaces/{namespace}/{workload.resource}/{name}"
    response = await api.send(ApiRequest(method="GET", path=path))
    if response.status == _NOT_FOUND:
        return None
    if response.status != _OK:
        raise object_error(response, f"{workload.resource} {workload.name}")
    try:
        return _DECODER.decode(response.body)
    except msgspec.DecodeError as error:
        raise MalformedApiResponseError(f"{workload.name} cannot be read: {error}.") from error
