"""Device schedulers whose allocation rules are not modelled, with their default resource names."""

from collections.abc import Mapping
from typing import Final

import msgspec


class UnsupportedVendor(msgspec.Struct, frozen=True):
    """The resources of one vendor.

    `shared` resources request part of a device, so counting them per node gives wrong results.
    `whole` resources are also offered by the vendor's stock device plugin, where counting is exact.
    `registrations` are the node annotations in which the sharing device plugin lists its devices.
    """

    name: str
    shared: tuple[str, ...] = ()
    whole: tuple[str, ...] = ()
    registrations: tuple[str, ...] = ()


_ILUVATAR_CHIPS: Final = ("MR-V100", "MR-V50", "BI-V150", "BI-V100")

HAMI_VENDORS: Final = (
    UnsupportedVendor(
        "AMD GPU",
        shared=("amd.com/gpumem", "amd.com/gpucores"),
        whole=("amd.com/gpu",),
        registrations=("hami.io/node-amd-register",),
    ),
    UnsupportedVendor("AWS Neuron", whole=("aws.amazon.com/neuron", "aws.amazon.com/neuroncore")),
    UnsupportedVendor(
        "Biren GPU", whole=("birentech.com/gpu",), registrations=("hami.io/node-biren-register",)
    ),
    UnsupportedVendor(
        "Cambricon MLU",
        shared=(
            "cambricon.com/vmlu",
            "cambricon.com/mlu.smlu.vmemory",
            "cambricon.com/mlu.smlu.vcore",
        ),
    ),
    UnsupportedVendor(
        "Enflame GCU",
        shared=("enflame.com/drs-gcu", "enflame.com/gcu-memory", "enflame.com/gcu-core"),
        whole=("enflame.com/gcu",),
        registrations=("enflame.com/gcu-drs-capacity",),
    ),
    UnsupportedVendor(
        "Hygon DCU",
        shared=("hygon.com/dcunum", "hygon.com/dcumem", "hygon.com/dcucores"),
        registrations=("hami.io/node-dcu-register",),
    ),
    UnsupportedVendor(
        "Iluvatar GPU",
        shared=tuple(
            f"iluvatar.ai/{chip}{suffix}"
            for chip in _ILUVATAR_CHIPS
            for suffix in ("-vgpu", ".vMem", ".vCore")
        ),
        registrations=tuple(f"hami.io/node-{chip}-register" for chip in _ILUVATAR_CHIPS),
    ),
    UnsupportedVendor(
        "Kunlunxin XPU",
        shared=("kunlunxin.com/vxpu", "kunlunxin.com/vxpu-memory"),
        whole=("kunlunxin.com/xpu",),
        registrations=("hami.io/node-register-xpu",),
    ),
    UnsupportedVendor(
        "MetaX GPU",
        shared=("metax-tech.com/sgpu", "metax-tech.com/vmemory", "metax-tech.com/vcore"),
        whole=("metax-tech.com/gpu",),
        registrations=("metax-tech.com/node-gpu-devices",),
    ),
    UnsupportedVendor(
        "Moore Threads GPU",
        shared=("mthreads.com/vgpu", "mthreads.com/sgpu-memory", "mthreads.com/sgpu-core"),
    ),
    UnsupportedVendor(
        "Vastai VA", whole=("vastaitech.com/va",), registrations=("hami.io/node-va-register",)
    ),
)
"""The vendors in HAMi's default device configuration that have no device family."""

VOLCANO_VGPU: Final = UnsupportedVendor(
    "Volcano vGPU",
    shared=(
        "volcano.sh/vgpu-number",
        "volcano.sh/vgpu-memory",
        "volcano.sh/vgpu-memory-percentage",
        "volcano.sh/vgpu-cores",
    ),
    registrations=("volcano.sh/node-vgpu-register",),
)

HAMI_VENDOR_BY_RESOURCE: Final[Mapping[str, UnsupportedVendor]] = {
    resource: vendor for vendor in HAMI_VENDORS for resource in (*vendor.shared, *vendor.whole)
}
