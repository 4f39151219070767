"""Hygon DCUs, shared by memory and cores with HAMi's standard fit."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.engine.devices.config import read_section
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_request import ChipConfig
from springtide.wire.hami import colon
from springtide.wire.hami.codec import AnnotationReader, HamiCodec


class HygonDcu(StandardFamily):
    """A request without memory and cores takes the whole device."""

    name = "DCU"
    title = "Hygon DCU"
    section = "hygon"
    chips = (
        ChipConfig(
            common_word=name,
            count_name="hygon.com/dcunum",
            memory_name="hygon.com/dcumem",
            cores_name="hygon.com/dcucores",
        ),
    )
    default_cores = 100
    reader = AnnotationReader("hami.io/node-dcu-register", colon.decode)
    handshake = "hami.io/node-handshake-dcu"
    codec = HamiCodec("hami.io/dcu-devices")
    id_keys = ("hygon.com/use-gpuuuid", "hygon.com/nouse-gpuuuid")
    type_keys = ("hygon.com/use-dcutype", "hygon.com/nouse-dcutype")

    @classmethod
    def read_chips(cls, section: object) -> Sequence[ChipConfig]:
        """Read the whole section, which also has `memoryFactor`."""
        return (replace(read_section(section, ChipConfig, name=cls.section), common_word=cls.name),)
