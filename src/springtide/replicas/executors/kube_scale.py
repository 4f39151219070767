"""Executor that patches the scale subresource, which needs neither an HPA nor a metrics API.

The patch carries the observed resourceVersion, so a concurrent change fails it and causes a new
decision.
"""

from contextlib import suppress
from typing import Final
from urllib.parse import quote

import msgspec

from springtide.edge.cluster.errors import (
    ApiServerError,
    ClusterError,
    ClusterUnreachableError,
    ConflictError,
    ForbiddenError,
)
from springtide.edge.kube.status_errors import object_error
from springtide.edge.kube.transport import (
    APPLY_PATCH,
    MERGE_PATCH,
    ApiRequest,
    ApiResponse,
    ApiTransport,
)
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
    uid: str = ""


class _Count(msgspec.Struct, frozen=True):
    replicas: int = 0
    selector: str = ""


class _Scale(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Count = _Count()
    status: _Count = _Count()


class _Container(msgspec.Struct, frozen=True, rename="camel"):
    restart_count: int = 0
    state: dict[str, msgspec.Raw] = {}


class _PodStatus(msgspec.Struct, frozen=True, rename="camel"):
    phase: str = ""
    container_statuses: tuple[_Container, ...] = ()
    init_container_statuses: tuple[_Container, ...] = ()


class _Pod(msgspec.Struct, frozen=True):
    status: _PodStatus = _PodStatus()


class _Pods(msgspec.Struct, frozen=True):
    items: tuple[_Pod, ...]


_SCALE: Final = msgspec.json.Decoder(_Scale)
_PODS: Final = msgspec.json.Decoder(_Pods)


class KubeScaleExecutor:
    def __init__(self, api: ApiTransport, target: ScaleTargetRef) -> None:
        self._api = api
        self._target = target
        self._version = ""
        self._all_started_version = ""
        self._uid = ""

    async def read_count(self) -> int:
        """Return `spec.replicas`. As after `observe`, the next write needs an unchanged workload."""
        return (await self._read()).spec.replicas

    async def _read(self) -> _Scale:
        try:
            response = await self._send(ApiRequest(method="GET", path=self._target.path))
            scale = _SCALE.decode(response.body)
        except ClusterError as error:
            raise ObservationError(str(error)) from error
        except msgspec.DecodeError as error:
            raise ObservationError(
                f"The scale of {self._target.name} cannot be read: {error}."
            ) from error
        self._version, self._uid = scale.metadata.resource_version, scale.metadata.uid
        return scale

    async def observe(self) -> MemberObservation:
        """Derive the members and their states from `spec.replicas` and `status.replicas`."""
        scale = await self._read()
        desired, current = max(0, scale.spec.replicas), max(0, scale.status.replicas)
        nodes = tuple(
            MemberInstance(
                id=f"{self._target.name}/{index}",
                index=index,
                state=_state(index, desired, current),
            )
            for index in range(1, max(desired, current) + 1)
        )
        return MemberObservation(
            replicas=len(nodes), nodes=nodes, unstarted=await self._unstarted(scale)
        )

    async def _unstarted(self, scale: _Scale) -> int:
        """Count the pods that never ran. Otherwise one that finds no GPU would block scale-down.

        0 is always safe. It is kept until the StatefulSet changes, as it does when a pod is lost.
        """
        if self._version == self._all_started_version or not scale.status.selector:
            return 0
        path = f"/api/v1/namespaces/{quote(self._target.namespace, safe='')}/pods"
        request = ApiRequest(
            method="GET", path=path, query=(("labelSelector", scale.status.selector),)
        )
        try:
            pods = _PODS.decode((await self._send(request)).body).items
            unstarted = max(0, scale.spec.replicas - sum(map(_has_started, pods)))
        except ForbiddenError:
            unstarted = 0
        except ClusterError, msgspec.DecodeError:
            return 0
        if not unstarted:
            self._all_started_version = self._version
        return unstarted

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

    async def fence(self, replicas: int) -> None:
        """Change the version that was read with this count, so that every earlier patch fails.

        The API server drops a write that changes nothing, but stores a new manager of the field.
        The next change of the count removes that manager. Raises `ClusterError`.
        """
        request = ApiRequest(
            method="PATCH",
            path=self._target.path,
            query=(("fieldManager", f"springtide-{self._version}"),),
            body={
                "apiVersion": "autoscaling/v1",
                "kind": "Scale",
                "metadata": {"name": self._target.name, "resourceVersion": self._version},
                "spec": {"replicas": replicas},
            },
            content_type=APPLY_PATCH,
        )
        # After a conflict, the version has changed already.
        with suppress(ConflictError):
            await self._send(request)

    async def _send(self, request: ApiRequest) -> ApiResponse:
        response = await self._api.send(request)
        if response.status != _OK:
            subject = f"the scale of {self._target.resource} {self._target.name}"
            raise object_error(response, subject)
        return response


def _has_started(pod: _Pod) -> bool:
    """A pod is Pending until its last container starts, so the member may already run in it."""
    status = pod.status
    return status.phase != "Pending" or any(
        container.restart_count or container.state.keys() - {"waiting"}
        for container in (*status.container_statuses, *status.init_container_statuses)
    )


def _state(index: int, desired: int, current: int) -> InstanceState:
    if index > current:
        return InstanceState.STARTING
    return InstanceState.RUNNING if index <= desired else InstanceState.STOPPING
