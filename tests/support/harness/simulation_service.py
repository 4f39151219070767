"""Request builders and an in-process client for the simulation service."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from springtide.apps.simulation.sessions import (
    RequestTime,
    ServiceResponse,
    SimulationContext,
    SimulationService,
    build_context,
    filter_simulation,
)
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.model.device import Device
from springtide.model.device_profile import DeviceProfile
from springtide.state.registry import DeviceConfig
from springtide.wire.config.profiles import read_device_profile
from springtide.wire.hami import register
from springtide.wire.origin import Origin
from tests.support.builders.records import REGISTRATION, card
from tests.support.fakes.clock import FixedClock
from tests.support.harness.extender import pod_object

Json = dict[str, Any]

PODS = "springtide.io/simulated-pods"
PROFILE = "springtide.io/device-profile"
CLIENT = "autoscaler"
NAME = "s-1"
A10 = card("GPU-a")
"""24,576 MiB, ten containers."""


def node(
    name: str = "t",
    *cards: Device,
    pods: Sequence[Json] | None = None,
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
) -> Json:
    """Return a template node with these simulated pods and extra annotations."""
    annotations = dict(annotations or {})
    if cards:
        annotations[REGISTRATION] = register.encode(cards)
    if pods is not None:
        annotations[PODS] = json.dumps(pods)
    return {
        "metadata": {"name": name, "labels": dict(labels or {}), "annotations": annotations},
        "spec": {},
        "status": {"allocatable": {"cpu": "8", "memory": "64Gi", "pods": "110"}},
    }


def pod(name: str = "p", *, annotations: Mapping[str, str] | None = None, **limits: int) -> Json:
    """Return a pod with these NVIDIA limits."""
    obj = pod_object(name, **(limits or {"gpu": 1, "gpumem": 1000}))
    obj["metadata"]["annotations"] = dict(annotations or {})
    return obj


def simulated_pod(name: str, **limits: int) -> Json:
    """Return a pod in the format of the simulated-pods annotation."""
    resources = {f"nvidia.com/{key}": str(amount) for key, amount in limits.items()}
    return {"namespace": "n", "name": name, "containers": [{"resources": {"limits": resources}}]}


def profile(name: str, *, count: int = 1, memory: int = 24576, **labels: str) -> DeviceProfile:
    """A profile of equal cards for nodes with these labels."""
    devices = {
        "vendor": "NVIDIA", "count": count, "slots": 10, "memoryMiB": memory, "type": "NVIDIA-A10",
    }  # fmt: skip
    document = {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "DeviceProfile",
        "metadata": {"name": name},
        "spec": {"nodeSelector": {"matchLabels": labels}, "devices": [devices]},
    }
    return read_device_profile(document, origin=Origin(source="test"))


def body(pending: Json, *nodes: Json) -> bytes:
    """The body of a filter call."""
    return json.dumps({"Pod": pending, "Nodes": {"items": nodes}}).encode()


def simulate_filter(
    pending: Json,
    *nodes: Json,
    context: SimulationContext | None = None,
    keeps_dynamic: bool = False,
) -> Json:
    """Return the response to a filter simulation."""
    response = filter_simulation(
        body(pending, *nodes), context or build_context(), keeps_dynamic=keeps_dynamic
    )
    return read(response.body)


def read(data: bytes) -> Json:
    document: Json = json.loads(data)
    return document


def fitting_nodes(response: Json) -> list[str]:
    """The names of the nodes that fit."""
    return [item["metadata"]["name"] for item in response["Nodes"]["items"]]


def reasons(response: Json) -> dict[str, str]:
    """Return resolvable and unresolvable rejection reasons by node."""
    by_node: dict[str, str] = {**response["FailedNodes"], **response["FailedAndUnresolvableNodes"]}
    return by_node


class SessionCaller:
    """Calls the service as one client, with a manual clock."""

    def __init__(
        self,
        *,
        profiles: Sequence[DeviceProfile] = (),
        bounds: SimulationBounds = SimulationBounds(),  # noqa: B008 - a record that never changes
        config: DeviceConfig | None = None,
    ) -> None:
        self.service = SimulationService(
            build_context(config, profiles=profiles, bounds=bounds), FixedClock()
        )
        self.now_s = 0.0
        self.client = CLIENT
        self._count = 0

    @property
    def now(self) -> RequestTime:
        return RequestTime(elapsed_s=self.now_s, unix_s=1_800_000_000 + self.now_s)

    def operation_id(self) -> str:
        """Return a new operation ID."""
        self._count += 1
        return f"operation-{self._count}"

    def open(self, *nodes: Json, name: str = NAME, **fields: Any) -> ServiceResponse:
        """Open a session."""
        call = {"operationId": self.operation_id(), "nodes": nodes, **fields}
        return self.service.open(self.client, name, msgspec.json.encode(call), self.now)

    def call(self, verb: str, *, name: str = NAME, **fields: Any) -> ServiceResponse:
        """Call a session; changes get a new id unless one is given."""
        call = fields if verb == "evaluate" else {"operationId": self.operation_id(), **fields}
        return self.service.call(self.client, name, verb, msgspec.json.encode(call), self.now)

    def place(self, pending: Json, on: str, **fields: Any) -> Json:
        """Place one pod and return its result."""
        reply = self.call("place", pods=[{"pod": pending, "node": on}], **fields)
        assert reply.status == 200, reply.body
        (result,) = read(reply.body)["results"]
        typed: Json = result
        return typed

    def evaluate(self, pending: Json, **fields: Any) -> Json:
        """Evaluate one pod."""
        reply = self.call("evaluate", pods=[pending], **fields)
        assert reply.status == 200, reply.body
        (evaluation,) = read(reply.body)["evaluations"]
        typed: Json = evaluation
        return typed

    def content(self, name: str = NAME) -> Json:
        """Return the session's placements."""
        reply = self.service.content(self.client, name, self.now)
        assert reply.status == 200, reply.body
        return read(reply.body)
