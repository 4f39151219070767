"""Protects a group's instances from scale-in while its unlaunched capacity is cancelled.

AWS retries a failed launch. If one succeeds just before the capacity is lowered, AWS terminates an
unprotected instance of its choice. With all others protected, that can only be the new one.

If the group protects its new instances, AWS keeps that one too, and would terminate a released one
instead. It is listed as `late`, so that the autoscaler raises the capacity for it first. A new
instance that stays without protection is one that AWS wants, as in a refresh, and is not late.

AWS does not record who protected an instance. Ours is therefore stored before it is set, so that
the next leader removes it. It does not hinder the termination of a named instance.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from springtide.edge.cluster import ClusterError
from springtide.edge.providers.aws_api import AwsApi
from springtide.edge.providers.port import ProviderError, ProviderStore
from springtide.model.provider import ErrorClass, InstanceState
from springtide.wire.providers.aws import AutoScalingGroup

HOLD_S: Final = 120.0
"""How long a launch from before the cancellation may take to appear in the listing."""
HOLD_S_MAX: Final = 600.0
"""The protection ends then whatever the group looks like, because it holds up a refresh."""
_INSTANCES_PER_CALL: Final = 50


class _Protection(msgspec.Struct, frozen=True, kw_only=True):
    """`added` are the instances that we protected, of the `known` ones at that time.

    The capacity may still be raised by the `cancelled` launches. Holds that were stored without
    that number have cancelled at least one.
    """

    added: frozenset[str]
    known: frozenset[str]
    cancelled: int = 1


class _Timer(msgspec.Struct, kw_only=True):
    """When a hold was first listed, and when AWS was last seen to launch beyond the capacity."""

    since_s: float
    launching_s: float

    def is_due(self, now_s: float) -> bool:
        return now_s >= self.launching_s + HOLD_S

    def is_over(self, now_s: float) -> bool:
        return now_s >= self.since_s + HOLD_S_MAX


class _StoredProtections(msgspec.Struct, frozen=True, kw_only=True):
    version: Literal[1]
    holds: Mapping[str, _Protection]


class ScaleInProtection:
    """`holds` has the groups for which `release` still has work to do."""

    def __init__(self, api: AwsApi, warn: Callable[[str], None]) -> None:
        self.holds: Mapping[str, _Protection] = {}
        self._api = api
        self._warn = warn
        self._store: ProviderStore | None = None
        self._timers: dict[str, _Timer] = {}

    def resume(self, store: ProviderStore) -> None:
        """Adopt the stored holds, which start over."""
        self._store = store
        try:
            if store.provider_state:
                self.holds = msgspec.json.decode(
                    store.provider_state, type=_StoredProtections
                ).holds
        except msgspec.DecodeError as error:
            self._warn(
                f"Instances may stay protected from scale-in, because {store.provider_state} cannot "
                f"be read: {error}. Release them with 'aws autoscaling set-instance-protection'."
            )

    async def protect(self, asg: AutoScalingGroup, cancelled: int) -> AutoScalingGroup:
        """Return the group once it shows all instances protected, or raise `ProviderError`."""
        kept = f"The unlaunched capacity of {asg.name} is kept"
        if _has_pending(asg):
            message = f"{kept} until its pending instances can be protected."
            raise ProviderError(message, kind=ErrorClass.CONFLICT)
        name, ids = asg.name, sorted(asg.unprotected)
        added = self.holds[name].added if name in self.holds else frozenset()
        hold = _Protection(added=added.union(ids), known=asg.alive, cancelled=cancelled)
        await self._record(name, hold)
        self._timers.pop(name, None)  # Its time runs from the next listing.
        if ids:
            self._warn(f"Protecting {', '.join(ids)} of {name} from scale-in for {HOLD_S:g} s.")
            try:
                asg = await self._set(name, ids, is_protected=True)
            except ProviderError as error:
                # After a denial the user may protect the others by hand, which has to last.
                with suppress(ProviderError):
                    applied = set(ids) - (await self._api.read(name)).unprotected
                    await self._record(name, replace(hold, added=added | applied))
                is_denied = error.kind is ErrorClass.DENIED
                remedy = "Allow autoscaling:SetInstanceProtection. " if is_denied else ""
                raise ProviderError(
                    f"{kept}, or AWS might terminate a busy instance. {remedy}{error}",
                    kind=error.kind,
                ) from error
        if asg.unprotected:
            message = f"{kept}, because {min(asg.unprotected)} is not protected yet."
            raise ProviderError(message, kind=ErrorClass.CONFLICT)
        return asg

    async def release(self, asg: AutoScalingGroup) -> AutoScalingGroup:
        """Remove our protection if that is due and safe, and return the group afterwards."""
        hold, now_s = self.holds.get(asg.name), asyncio.get_running_loop().time()
        if hold is None:
            return asg
        timer = self._timers.setdefault(asg.name, _Timer(since_s=now_s, launching_s=now_s))
        if asg.surplus and _has_pending(asg):
            # Only once that instance is in service does it show whether AWS keeps it.
            timer.launching_s = now_s
        is_safe = timer.is_due(now_s) and not self.late(asg)
        if not (is_safe or timer.is_over(now_s)):
            return asg
        try:
            if ids := sorted(hold.added & (asg.alive - asg.unprotected)):
                asg = await self._set(asg.name, ids, is_protected=False)
            await self._record(asg.name, None)
            del self._timers[asg.name]
        except (ProviderError, ClusterError) as error:
            self._warn(f"Cannot remove the scale-in protection in {asg.name} yet: {error}")
        return asg

    def exposed(self, asg: AutoScalingGroup) -> frozenset[str]:
        """Return the instances that a scale-in may terminate, now or once our protection ends."""
        hold = self.holds.get(asg.name)
        return asg.unprotected | (hold.added & asg.alive) if hold else asg.unprotected

    def late(self, asg: AutoScalingGroup) -> int:
        """Return by how much to raise the capacity, once all late launches have had time to show."""
        hold, timer = self.holds.get(asg.name), self._timers.get(asg.name)
        now_s = asyncio.get_running_loop().time()
        if hold is None or timer is None or not timer.is_due(now_s) or timer.is_over(now_s):
            return 0
        kept = asg.alive - hold.known - asg.unprotected
        return min(len(kept), asg.surplus, hold.cancelled)

    @asynccontextmanager
    async def covering(self, name: str) -> AsyncIterator[None]:
        """Use up a hold's one raise of the capacity, before the write so that no crash repeats it."""
        hold = self.holds[name]
        await self._record(name, replace(hold, cancelled=0))
        try:
            yield
        except ProviderError as error:
            if error.kind.is_transient and not error.is_unanswered:
                await self._record(name, hold)
            raise

    async def _record(self, name: str, hold: _Protection | None) -> None:
        """Set or end a group's hold."""
        holds = {key: item for key, item in {**self.holds, name: hold}.items() if item}
        if self._store and holds != self.holds:
            text = msgspec.json.encode(_StoredProtections(version=1, holds=holds), order="sorted")
            await self._store.save_provider_state(text.decode() if holds else "")
        self.holds = holds

    async def _set(self, name: str, ids: Sequence[str], *, is_protected: bool) -> AutoScalingGroup:
        for start in range(0, len(ids), _INSTANCES_PER_CALL):
            await self._api.call(
                "set_instance_protection",
                AutoScalingGroupName=name,
                InstanceIds=ids[start : start + _INSTANCES_PER_CALL],
                ProtectedFromScaleIn=is_protected,
            )
        return await self._api.settle(
            name, lambda asg: asg.unprotected.isdisjoint(ids) == is_protected
        )


def _has_pending(asg: AutoScalingGroup) -> bool:
    return any(member.state is InstanceState.CREATING for member in asg.members)
