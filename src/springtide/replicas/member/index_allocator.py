"""Assigns an index to a member without an ordinal: its rank, or a claimed index.

A claim is attached to the member's lease. A partitioned member keeps its index until it reconnects,
and claims a free one if the old one was taken.
"""

import asyncio
from typing import Final, Never

from springtide.base.backoff import backoff_delays
from springtide.replicas.engine.label_messages import IndexKnown
from springtide.replicas.engine.members import allocate_index, member_indexes, rank
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.model.behavior import IndexAllocation
from springtide.replicas.model.member import Member
from springtide.replicas.store import StoreFault

CLAIM_S_MAX: Final = 10.0
CLAIMS_MAX: Final = 64
"""Maximum number of indexes tried before backing off."""
RETRY_S_MIN: Final = 0.2
RETRY_S_MAX: Final = 5.0


class IndexAllocator:
    def __init__(self, context: MemberContext, labels: LabelPublisher) -> None:
        self._context = context
        self._labels = labels
        self._holders: dict[int, str] = {}
        self._is_claimed = False
        self._wakeup = asyncio.Event()

    def on_members(self, members: tuple[Member, ...]) -> None:
        """Update the index, if it follows from the list of members."""
        identity = self._context.identity
        if self._context.names_victims:
            self._set_index(member_indexes(members).get(identity.name))
        elif not (identity.has_ordinal or self._context.is_allocated):
            self._set_index(rank(members, identity.id, identity.name))

    def on_holders(self, holders: dict[int, str]) -> None:
        """Record the current holder of each index."""
        self._holders = holders
        self._is_claimed = self._is_claimed and self._context.identity.name in holders.values()
        self._wakeup.set()

    def confirm(self) -> None:
        """Wake the loop, because the store is reachable."""
        self._wakeup.set()

    async def run(self) -> Never:
        """Claim an index whenever this member has none, until cancelled."""
        while True:
            await self._wakeup.wait()
            self._wakeup.clear()
            delays_s = backoff_delays(RETRY_S_MIN, RETRY_S_MAX)
            while self._context.is_allocated and not await self._ensure_claimed():
                delay_s = next(delays_s)
                await asyncio.sleep(delay_s)

    async def _ensure_claimed(self) -> bool:
        """Claim an index if necessary; return whether one is held.

        An index held by the previous boot must be claimed again, because that lease will expire.
        """
        if self._is_claimed:
            return True
        index = await self._claim()
        self._is_claimed = index is not None
        if index is not None and self._set_index(index):
            await self._labels.register()
        return self._is_claimed

    async def _claim(self) -> int | None:
        holders = dict(self._holders)
        previous, name = self._labels.state.plan.index, self._context.identity.name
        try:
            async with asyncio.timeout(CLAIM_S_MAX):
                for _ in range(CLAIMS_MAX):
                    index = allocate_index(holders, name, previous=previous)
                    if await self._context.store.claim_index(index):
                        return index
                    holders[index] = _OTHER_HOLDER
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("claim_index", str(error))
        return None

    def _set_index(self, index: int | None) -> bool:
        """Set the index; return whether it changed."""
        if index == self._labels.state.plan.index:
            return False
        self._context.log("number", index=index, allocation=self._allocation)
        self._labels.handle(IndexKnown(index=index, cause="members"))
        return True

    @property
    def _allocation(self) -> IndexAllocation:
        return self._context.settings.knobs.allocation


_OTHER_HOLDER: Final = ""
"""Placeholder for a holder that the watch has not reported yet."""
