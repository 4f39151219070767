"""MetaX GPUs, whole (`gpu`) or shared (`sgpu`)."""

from springtide.vendors.metax.gpu import MetaxGpu
from springtide.vendors.metax.sgpu import MetaxSgpu

__all__ = ["MetaxGpu", "MetaxSgpu"]
