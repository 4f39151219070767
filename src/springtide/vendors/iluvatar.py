"""Iluvatar GPUs, shared by memory and cores. Each chip model has its own resources."""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.engine.devices.config import read_section
from springtide.engine.devices.family import (
    AdmissionAdditions,
)
from springtide.engine.devices.requests import (
    with_amount,
)
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_request import (
    ChipConfig,
)
from springtide.engine.devices.trial import PERCENT
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.wire.hami import colon
from springtide.wire.hami.codec import (
    AnnotationReader,
    HamiCodec,
)

_MEMORY_UNIT_MIB: Final = 256


class IluvatarGpu(StandardFamily):
    """A container that requests several devices gets all of their cores."""

    name = "Iluvatar"
    title = "Iluvatar GPU"
    section = "iluvatars"
    chips = tuple(
        ChipConfig(
            common_word=model,
            count_name=f"iluvatar.ai/{model}-vgpu",
            memory_name=f"iluvatar.ai/{model}.vMem",
            cores_name=f"iluvatar.ai/{model}.vCore",
            memory_factor=_MEMORY_UNIT_MIB,
        )
        for model in ("MR-V100", "MR-V50", "BI-V150", "BI-V100")
    )
    reader = AnnotationReader("hami.io/node-{word}-register", colon.decode)
    handshake = "hami.io/node-handshake-{word}"
    codec = HamiCodec("hami.io/{word}-devices")
    id_keys = ("hami.io/use-{word}-uuid", "hami.io/no-use-{word}-uuid")

    @classmethod
    def read_chips(cls, section: object) -> Sequence[ChipConfig]:
        chips = read_section(section, list[ChipConfig], name=cls.section)
        return [replace(chip, memory_factor=_MEMORY_UNIT_MIB) for chip in chips]

    def mutate(
        self, container: Container, chip: ChipConfig, options: Mapping[str, str]
    ) -> Container | Rejection:
        count = dict(container.limits)[chip.count_name].value()
        return with_amount(container, chip.cores_name, count * PERCENT) if count > 1 else container

    def extra_additions(self, pod: Pod, claimed: Sequence[Container]) -> AdmissionAdditions:
        # The vendor's runtime reads this spelling.
        names = tuple((c.name, "SOL_CONTINER_NAME", c.name) for c in claimed if c.name)
        return AdmissionAdditions(default_environment=names)
