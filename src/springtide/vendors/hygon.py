"""Hygon's devices, shared by memory and cores with HAMi's standard fit.

HAMi 2.11 renames them from DCU to HCU in every resource and annotation, and keeps the section
`hygon`. Its resource names therefore tell which of the two families that section configures.
"""

from collections.abc import Mapping, Sequence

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
    def find_section(cls, document: Mapping[str, object]) -> object:
        section = document.get(cls.section)
        return None if _names_hcu(section) else section

    @classmethod
    def read_chips(cls, section: object) -> Sequence[ChipConfig]:
        """Read the whole section, which also has `memoryFactor`."""
        return (replace(read_section(section, ChipConfig, name=cls.section), common_word=cls.name),)


class HygonHcu(HygonDcu):
    """A request without cores reserves none. A section of its own lets a cluster have both kinds."""

    name = "HCU"
    title = "Hygon HCU"
    section = "hcu"
    chips = (
        ChipConfig(
            common_word=name,
            count_name="hygon.com/hcunum",
            memory_name="hygon.com/hcumem",
            cores_name="hygon.com/hcucores",
        ),
    )
    default_cores = 0
    reader = AnnotationReader("hami.io/node-hcu-register", colon.decode)
    handshake = "hami.io/node-handshake-hcu"
    codec = HamiCodec("hami.io/hcu-devices")
    type_keys = ("hygon.com/use-hcutype", "hygon.com/nouse-hcutype")

    @classmethod
    def find_section(cls, document: Mapping[str, object]) -> object:
        shared = document.get(HygonDcu.section)
        return shared if _names_hcu(shared) else document.get(cls.section)


def _names_hcu(section: object) -> bool:
    return isinstance(section, Mapping) and "hcu" in str(section.get("resourceCountName")).lower()
