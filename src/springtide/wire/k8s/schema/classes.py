"""PriorityClass and RuntimeClass fields."""

from msgspec import Raw, field

from springtide.base.taints import Toleration
from springtide.wire.k8s.schema.meta import ABSENT, ApiStruct, Metadata


class PriorityClass(ApiStruct, frozen=True, tag="PriorityClass", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    value: int = 0
    global_default: bool = False
    preemption_policy: str = ""


class Overhead(ApiStruct, frozen=True):
    pod_fixed: Raw = ABSENT


class RuntimeScheduling(ApiStruct, frozen=True):
    node_selector: dict[str, str] = field(default_factory=dict)
    tolerations: tuple[Toleration, ...] = ()


class RuntimeClass(ApiStruct, frozen=True, tag="RuntimeClass", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    overhead: Overhead = Overhead()
    scheduling: RuntimeScheduling = RuntimeScheduling()
