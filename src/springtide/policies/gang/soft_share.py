"""Soft sharing: pods with the same sharing policy divide a chip's AI cores and memory."""

from collections.abc import Collection

import msgspec

from springtide.engine.gang_scheduler.policy import ChipFit
from springtide.model.npu import ChipGrant, NpuNode, SoftQuota, chip_ids, free_mask
from springtide.wire.ascend.keys import CHIP_MEMORY_LABEL, SOFT_SHARE_LABEL


class SoftShare(msgspec.Struct, frozen=True):
    """The chip rule that fills the busiest chip on which the quota fits."""

    quota: SoftQuota

    def fit(self, node: NpuNode, grants: Collection[ChipGrant], count: int) -> ChipFit | str:
        """Return the chip to share, or why there is none."""
        if not node.shared_memory_mib:
            return f"node lacks the label {SOFT_SHARE_LABEL}=true or {CHIP_MEMORY_LABEL}"
        shareable = free_mask(node, (grant for grant in grants if grant.quota is None))
        loads: dict[int, int] = {}
        for chip in chip_ids(shareable):
            quotas = [
                self.quota,
                *(grant.quota for grant in grants if grant.quota and chip in grant.chips),
            ]
            cores_pct = sum(quota.cores_pct for quota in quotas)
            if (
                cores_pct <= 100  # noqa: PLR2004 - percent
                and sum(quota.memory_mib for quota in quotas) <= node.shared_memory_mib
                and all(quota.policy == self.quota.policy for quota in quotas)
            ):
                loads[chip] = cores_pct
        if not loads:
            return f"no chip with the policy {self.quota.policy} has enough AI cores and memory"
        chip = max(loads, key=loads.__getitem__)
        is_shared = loads[chip] > self.quota.cores_pct
        score = 100 + loads[chip] if is_shared else len({grant.chips for grant in grants})
        return ChipFit(16 * score, ChipGrant((chip,), quota=self.quota))
