"""A pod's request for Ascend NPUs."""

from springtide.engine.devices.standard_request import ChipRequest, StandardPodRequest
from springtide.engine.devices.trial import PERCENT
from springtide.vendors.ascend.config import FAMILY_NAME, ascend_chip


class AscendPodRequest(StandardPodRequest, frozen=True, kw_only=True):
    """A standard request that may use the soft split, which shares chips without templates."""

    family: str = FAMILY_NAME
    is_soft: bool = False

    @property
    def cores_total(self) -> int:
        """Return 100 under the soft split, where cores are a percentage of the chip."""
        return PERCENT if self.is_soft else 0


def needs_pairs(pod: StandardPodRequest, request: ChipRequest) -> bool:
    """Return whether the request is served with whole modules; HAMi 2.10 ignores `superPod`."""
    chip = ascend_chip(request.chip)
    return request.count > 1 and chip.is_paired and (chip.is_super_pod or pod.is_strict)
