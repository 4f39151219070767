"""MetaX sGPUs: devices shared by memory and cores, with QoS policies and application classes."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.config import read_section
from springtide.engine.devices.family import (
    AdmissionAdditions,
)
from springtide.engine.devices.reasons import DeviceReason
from springtide.engine.devices.reducible_requests import ReducibleRequest
from springtide.engine.devices.requests import (
    with_amount,
)
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_request import (
    ChipConfig,
    ChipRequest,
)
from springtide.model.device import (
    Allocation,
    Device,
    DeviceShare,
    Inventory,
)
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import lookup
from springtide.vendors.metax.sgpu_fit import (
    APP_CLASS,
    OFFLINE,
    ONLINE,
    QOS,
    QOS_POLICIES,
    TOPOLOGY_AWARE,
    SgpuFit,
    SgpuRequest,
    tenant_of,
)
from springtide.wire.hami.codec import (
    AnnotationReader,
    HamiCodec,
    unix_ns,
)
from springtide.wire.hami.json_fields import elements, parse
from springtide.wire.hami.numbers import parse_bool

_ALLOCATED: Final = "metax-tech.com/gpu-devices-allocated"
_TIME: Final = "metax-tech.com/predicate-time"
_MIB: Final = 2**20


def _decode(text: str) -> list[Device]:
    document = parse(text)
    return [
        Device(
            id=fields.text("uuid"),
            index=index,
            slots=fields.int32("totalDevCount"),
            memory_mib=fields.int32("totalVRam"),
            cores=fields.int32("totalCompute"),
            type=MetaxSgpu.name,
            numa=fields.int32("numa"),
            is_healthy=fields.flag("healthy"),
            network=max(fields.int32("linkZone"), 0) or None,
            status=((QOS, fields.text("qosPolicy")),),
        )
        for index, fields in enumerate(elements([] if document is None else document, ""))
    ]


class SgpuConfig(ChipConfig, frozen=True, kw_only=True):
    is_topology_aware: bool = msgspec.field(name="sgpuTopologyAware", default=False)


class _Share(msgspec.Struct, omit_defaults=True, rename="camel"):
    uuid: str
    compute: int = 0
    v_ram: int = 0


class MetaxSgpu(StandardFamily):
    """Memory is in GiB, or in bytes if the quantity has a suffix."""

    name = "Metax-SGPU"
    title = "MetaX sGPU"
    section = "metax"
    config_keys = ("resourceVCountName", "resourceVMemoryName", "resourceVCoreName")
    chips = (
        SgpuConfig(
            common_word=name,
            count_name="metax-tech.com/sgpu",
            memory_name="metax-tech.com/vmemory",
            cores_name="metax-tech.com/vcore",
            memory_factor=1024,
        ),
    )
    default_cores = 100
    reader = AnnotationReader("metax-tech.com/node-gpu-devices", _decode)
    allows_empty = True
    codec = HamiCodec("hami.io/metax-sgpu-devices")
    id_keys = ("metax-tech.com/use-gpuuuid", "metax-tech.com/nouse-gpuuuid")
    pod_keys = (QOS, APP_CLASS, TOPOLOGY_AWARE)
    adds_options = True
    output_keys = (_ALLOCATED, _TIME)
    request_type = SgpuRequest
    fit = SgpuFit
    hints: Mapping[str, str] = {
        DeviceReason.CARD_QOS_POLICY_MISMATCH: f"pods on one device need the same {QOS}",
        DeviceReason.CARD_APP_CLASS_MISMATCH: f"other pods have an incompatible {APP_CLASS}",
    }

    @classmethod
    def read_chips(cls, section: object) -> Sequence[ChipConfig]:
        is_aware = read_section(section, SgpuConfig, name=cls.section).is_topology_aware
        return [replace(chip, is_topology_aware=is_aware) for chip in super().read_chips(section)]

    def options(self, pod: Pod) -> dict[str, str]:
        options = super().options(pod)
        if parse_bool(options.get(TOPOLOGY_AWARE, "")) is None:
            options[TOPOLOGY_AWARE] = str(self.chips[0].is_topology_aware)
        return options

    def mutate(
        self, container: Container, chip: ChipConfig, options: Mapping[str, str]
    ) -> Container | Rejection:
        app_class = options.get(APP_CLASS)
        if app_class not in {None, ONLINE, OFFLINE}:
            return self.reject(f"{APP_CLASS} must be set one of [{ONLINE}, {OFFLINE}]")
        if app_class and dict(container.limits)[chip.count_name].value() != 1:
            return self.reject("app-class pod must request single device")
        if app_class != ONLINE and options.get(QOS) not in {None, *QOS_POLICIES}:
            return self.reject(f"{QOS} must be set one of [{', '.join(QOS_POLICIES)}]")
        return container

    def extra_additions(self, pod: Pod, claimed: Sequence[Container]) -> AdmissionAdditions:
        is_complete = QOS in pod.annotations or pod.annotations.get(APP_CLASS) == ONLINE
        return AdmissionAdditions(annotations=() if is_complete else ((QOS, QOS_POLICIES[0]),))

    def parse_request(
        self, container: Container, chip: ChipConfig
    ) -> ChipRequest | Rejection | None:
        memory = lookup(container.limits, chip.memory_name)
        if memory is not None and any(map(str.isalpha, str(memory))):
            container = with_amount(container, chip.memory_name, memory.value() // _MIB)
            chip = replace(chip, memory_factor=1)
        return super().parse_request(replace(container, requests=()), chip)

    def reducible_requests(self, pod: Pod) -> tuple[ReducibleRequest, ...]:
        # A number of bytes would be rewritten without its suffix, and then mean GiB.
        return tuple(
            request for request in super().reducible_requests(pod) if request.requested < _MIB
        )

    def decode(self, pod: Pod) -> Allocation | Rejection | None:
        allocation = super().decode(pod)
        if not isinstance(allocation, Allocation):
            return allocation
        # The device plugin applies a QoS policy only together with its own allocation record.
        applied = pod.annotations if _ALLOCATED in pod.annotations else {**pod.annotations, QOS: ""}
        return replace(allocation, tenant=tenant_of(applied))

    def shares(self, allocation: Allocation, inventory: Inventory) -> tuple[DeviceShare, ...]:
        shares = super().shares(allocation, inventory)
        return tuple(replace(share, tenant=allocation.tenant) for share in shares)

    def extra_annotations(
        self, chip: ChipConfig, allocation: Allocation, at_s: int | None
    ) -> Mapping[str, str]:
        shares = [
            [_Share(grant.device_id, grant.cores, grant.memory_mib) for grant in grants]
            for grants in allocation.containers
        ]
        return {
            _ALLOCATED: msgspec.json.encode(shares).decode(),
            **unix_ns(_TIME, at_s, allocation),
        }
