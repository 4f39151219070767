"""Protects a group's instances from scale-in while its unlaunched capacity is cancelled.

AWS retries a failed launch. If one succeeds just before the capacity is lowered, AWS terminates an
unprotected instance of its choice. With all others protected, that can only be the new one.

AWS does not record who protected an instance. After a crash, our protection therefore counts as
the user's and stays. It does not hinder the termination of a named instance.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from springtide.edge.providers.aws_api import AwsApi
from springtide.edge.providers.port import ProviderError
from springtide.model.provider import InstanceState
from springtide.wire.providers.aws import AutoScalingGroup

HOLD_S: Final = 120.0
"""How long a launch from before the cancellation may take to appear in the listing."""
_INSTANCES_PER_CALL: Final = 50


class _Hold(msgspec.Struct, frozen=True, kw_only=True):
    """`added` are the instances that we protected, of the `known` ones at that time."""

    added: frozenset[str]
    known: frozenset[str]
    since_s: float


class ScaleInProtection:
    """`holds` has the groups for which `release` still has work to do."""

    def __init__(self, api: AwsApi, warn: Callable[[str], None]) -> None:
        self.holds: dict[str, _Hold] = {}
        self._api = api
        self._warn = warn

    async def protect(self, asg: AutoScalingGroup) -> AutoScalingGroup:
        """Return the group once it shows all instances protected, or raise `ProviderError`."""
        kept = f"The unlaunched capacity of {asg.name} is kept"
        if any(member.state is InstanceState.CREATING for member in asg.members):
            raise ProviderError(f"{kept} until its pending instances can be protected.")
        known, ids = asg.alive, sorted(asg.unprotected)
        if ids:
            self._warn(
                f"Protecting {', '.join(ids)} of {asg.name} from scale-in for {HOLD_S:g} s. If that "
                "is interrupted, undo it with 'aws autoscaling set-instance-protection'."
            )
            try:
                asg = await self._set(asg.name, ids, is_protected=True)
            except ProviderError as error:
                raise ProviderError(
                    f"{kept}, or AWS might terminate a busy instance. "
                    f"Allow autoscaling:SetInstanceProtection. {error}"
                ) from error
        # Only a call that succeeded counts: after a denial, the user may protect them by hand.
        added = self.holds[asg.name].added if asg.name in self.holds else frozenset()
        now_s = asyncio.get_running_loop().time()
        self.holds[asg.name] = _Hold(added=added.union(ids), known=known, since_s=now_s)
        if asg.unprotected:
            raise ProviderError(f"{kept}, because {min(asg.unprotected)} is not protected yet.")
        return asg

    async def release(self, asg: AutoScalingGroup) -> AutoScalingGroup:
        """Remove our protection if that is due and safe, and return the group afterwards."""
        hold = self.holds.get(asg.name)
        if hold is None or asyncio.get_running_loop().time() < hold.since_s + HOLD_S:
            return asg
        try:
            if len(asg.alive) > asg.desired_capacity and asg.alive - hold.known:
                # AWS has kept a late instance, as it does if new ones are protected, and would
                # terminate a released one instead. Once it counts, scale-down can remove it.
                return await self._api.set_capacity(asg.name, len(asg.alive))
            if ids := sorted(hold.added & (asg.alive - asg.unprotected)):
                asg = await self._set(asg.name, ids, is_protected=False)
            del self.holds[asg.name]
        except ProviderError as error:
            self._warn(f"Cannot remove the scale-in protection in {asg.name} yet: {error}")
        return asg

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
