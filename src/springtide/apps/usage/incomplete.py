"""Finds the pods that have long held their devices while the rest of their group has no node.

`why` does not take them for failing, because their group may only wait for a job that will end.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from springtide.apps.usage.accounts import NodeAccount
from springtide.state.partial_groups import PartialGroup, partial_groups
from springtide.state.present import present_s
from springtide.state.registry import PlacementPolicies
from springtide.state.usage.holders import Fault, coarse_age
from springtide.wire.documents import DecodedInput

INCOMPLETE_S_MAX: Final = 15 * 60
"""A group gets as long for its last pods as an autoscaler gives a new node."""


def stalled_groups(decoded: DecodedInput, policies: PlacementPolicies) -> list[PartialGroup]:
    """Return the groups that have been incomplete for too long, and for which no room is coming."""
    groups = [group for group in partial_groups(decoded) if group.since_s]
    if not groups:
        return []
    now_s = present_s(decoded)
    groups = [group for group in groups if now_s - group.since_s >= INCOMPLETE_S_MAX]
    if not groups:
        return []
    from springtide.apps.usage.coming_room import ComingRoom  # noqa: PLC0415 - rarely needed

    room = ComingRoom(decoded, groups, policies, now_s)
    return [group for group in groups if not room.completes(group)]


def without_working(
    groups: Sequence[PartialGroup], accounts: Iterable[NodeAccount]
) -> list[PartialGroup]:
    """Leave out the groups of which any device is measured to work: they do not need the rest."""
    cards = (card for account in accounts for card in account.disputed)
    working = {share.pod for card in cards for share in card.cell.shares}
    return [group for group in groups if working.isdisjoint(pod.key for pod in group.bound)]


def group_faults(groups: Sequence[PartialGroup], decoded: DecodedInput) -> dict[str, Fault]:
    """Return the faults of the groups' bound pods, by key. Those of one job read alike."""
    by_job = defaultdict(list)
    for group in groups:
        by_job[group.job].append(group)
    if not by_job:
        return {}
    now_s = present_s(decoded)
    faults: dict[str, Fault] = {}
    for job, own in by_job.items():
        needed = sum(group.needed for group in own)
        since_s = max(group.since_s for group in own)
        kind, _, name = job.partition("/")
        fault = Fault(
            _problem(needed, coarse_age(now_s - since_s)),
            f"See `springtide why {kind.lower()}/{name}`.",
            # A pod may use its device while it starts, and only then wait for the others.
            ended_s=since_s + INCOMPLETE_S_MAX,
        )
        faults.update((pod.key, fault) for group in own for pod in group.bound)
    return faults


def _problem(needed: int, age: str) -> str:
    if needed == 1:
        return f"unable to work without 1 other pod, which has had no node for {age}"
    return f"unable to work without {needed} other pods that have no node, the first for {age}"


def with_group_faults(
    own: Mapping[str, Fault], by_group: Mapping[str, Fault], keys: Iterable[str]
) -> Mapping[str, Fault]:
    """A pod's own failure comes first, but one that is still starting may just wait for its group."""
    faults = dict(own)
    for key in keys:
        if key in by_group and (key not in own or own[key].is_starting):
            faults[key] = by_group[key]
    return faults
