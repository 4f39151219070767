"""Executor that patches the scale subresource, for clusters whose HPA cannot be exact.

The patch carries the observed resourceVersion, so a concurrent change fails it and causes a new
decision.
"""

from typing import Final
from urllib.parse import quote

import msgspec

from springtide.edge.cluster.errors import ApiServerError, ClusterError, ClusterUnreachableError
from springtide.edge.kube.status_errors import object_error
from springtide.edge.kube.transport import MERGE_PATCH, ApiRequest, ApiResponse, ApiTransport
from springtide.replicas.executors.errors import (
    ActionFailedError,
    ObservationError,
    OutcomeUnknownError,
)
from springtide.replicas.model.execution import (
    InstanceState,
    MemberInstance,
    MemberObservation,
    ScaleRequest,
)

_OK: Final = 200


class ScaleTargetRef(msgspec.Struct, frozen=True, kw_only=True):
    namespace: str
    name: str
    group: str = "apps"
    version: str = "v1"
    resource: str = "statefulsets"

    @property
    def path(self) -> str:
        """The API path of the scale subresource."""
        namespace, name = quote(self.namespace, safe=""), quote(self.name, safe="")
        root = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        return f"{root}/namespaces/{namespace}/{self.resource}/{name}/scale"


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    resource_version: str = ""


class _Count(msgspec.Struct, frozen=True):
    replicas: int = 0


class _Scale(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Count = _Count()
    status: _Count = _Count()


_SCALE: Final = msgspec.json.Decoder(_Scale)


class KubeScaleExecutor:
    def __init__(self, api: ApiTransport, place: ScaleTargetRef) -> None:
        self._api = api
        self._target = place
        self._version = ""

    async def observe(self) -> MemberObservation:
        """Derive the members and their states from `spec.replicas` and `status.replicas`."""
        try:
            response = await self._send(ApiRequest(method="GET", path=self._target.path))
            scale = _SCALE.decode(response.body)
        except ClusterError as error:
            raise ObservationError(str(error)) from error
        except msgspec.DecodeError as error:
            raise ObservationError(
                f"The scale of {self._target.name} cannot be read: {error}."
            ) from error
        self._version = scale.metadata.resource_version
        desired, current = max(0, scale.spec.replicas), max(0, scale.status.replicas)
        nodes = tuple(
            MemberInstance(
                id=f"{self._target.name}/{index}",
                index=index,
                state=_state(index, desired, current),
            )
            for index in range(1, max(desired, current) + 1)
        )
        return MemberObservation(replicas=len(nodes), nodes=nodes)

    async def scale(self, order: ScaleRequest) -> None:
        body = {
            "metadata": {"resourceVersion": self._version},
            "spec": {"replicas": order.desired},
        }
        request = ApiRequest(
            method="PATCH", path=self._target.path, body=body, content_type=MERGE_PATCH
        )
        try:
            await self._send(request)
        except (ClusterUnreachableError, ApiServerError) as error:
            raise OutcomeUnknownError(str(error)) from error
        except ClusterError as error:
            raise ActionFailedError(str(error)) from error

    async def _send(self, request: ApiRequest) -> ApiResponse:
        response = await self._api.send(request)
        if response.status != _OK:
            subject = f"the scale of {self._target.resource} {self._target.name}"
            raise object_error(response, subject)
        return response


def _state(index: int, desired: int, current: int) -> InstanceState:
    if index > current:
        return InstanceState.STARTING
    return InstanceState.RUNNING if index <= desired else InstanceState.STOPPING
