"""Decides which instances belong to this cluster. No other instance may be deleted.

Another cluster's machines look like machines that have failed to register, so there has to be proof:
either a node of their group is in this cluster, or we have launched them. A group with anything else
in it is *doubted*. It gets no new node, and is frozen once its machines have had time to join.
"""

from collections.abc import Collection, Mapping, Sequence, Set
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.formatting import join_truncated, pluralize
from springtide.model.own_instances import OwnInstances
from springtide.model.provider import ErrorClass, GroupProblem, InstanceState, ProviderGroup

NODE_LAG_S: Final = 30.0
"""How much earlier than we a provider may see that a machine has joined."""
LAUNCH_MEMORY_S: Final = 3600.0
"""After a longer absence, an instance that we have not seen may be anybody's."""

_NOTHING: Final = OwnInstances()
_EXCLUDE: Final = "exclude it with --node-group-auto-discovery or --nodes"


class _Doubt(msgspec.Struct, frozen=True):
    """Why a group may be another cluster's. That may be a passing state for `grace_s`."""

    message: str
    grace_s: float


class Ownership:
    """`records` has, by group, what the next leader cannot tell from the nodes."""

    def __init__(self, provision_s: float) -> None:
        self.records: dict[str, OwnInstances] = {}
        self._provision_s = provision_s
        self._proven: set[str] = set()
        """The groups that have had a node here, and have not been empty since."""
        self._cluster_names: set[str] = set()
        self._seen: Set[str] = frozenset()
        """The listed instances that have been nodes here."""

    def restore(self, records: Mapping[str, OwnInstances], age_s: float) -> None:
        """Take over the records of the previous leader."""
        self.records = dict(records)
        if age_s > LAUNCH_MEMORY_S:
            for name, own in records.items():
                self.records[name] = replace(
                    own, running=own.ids, starting=frozenset(), unlaunched=0
                )

    def is_proven(self, group: str) -> bool:
        return group in self._proven

    def is_doubted(self, group: str) -> bool:
        return self.records.get(group, _NOTHING).doubted_since is not None

    def own_ids(self, group: str) -> frozenset[str]:
        """Return the instances without a node that may be deleted."""
        return self.records.get(group, _NOTHING).ids

    def record_increase(self, group: ProviderGroup, count: int) -> None:
        """Call this before the write. The next listing shows how much of it was applied."""
        own = self.records.get(group.name, _NOTHING)
        self.records[group.name] = replace(
            own, target=group.target + count, unlaunched=own.unlaunched + count
        )

    def record_decrease(self, group: ProviderGroup, ids: Collection[str], count: int) -> None:
        """Give up this part of the target, so that whoever adds it again keeps it."""
        own = self.records.get(group.name, _NOTHING)
        self.records[group.name] = replace(
            own,
            target=group.target - count,
            running=own.running | own.starting.intersection(ids),
            starting=own.starting.difference(ids),
        )

    def apply(
        self, groups: Sequence[ProviderGroup], nodes: Set[str], now_s: float
    ) -> list[ProviderGroup]:
        """Take a listing and the provider IDs of the nodes, and return the groups to work with."""
        self._collect_proof(groups, nodes)
        previous, self.records = self.records, {}
        result = []
        for group in groups:
            last = previous.get(group.name, _NOTHING)
            if group.is_frozen:
                self.records[group.name] = last
                result.append(group)
                continue
            own = self._own_instances(group, last, nodes)
            doubt = self._doubt(group, own, groups)
            is_due = False
            if doubt is not None:
                since_s = now_s if last.doubted_since is None else last.doubted_since
                own = replace(own, doubted_since=since_s)
                is_due = now_s >= since_s + doubt.grace_s
            if own.ids or own.unlaunched or doubt:
                self.records[group.name] = own
            result.append(_left_alone(group, own, doubt) if doubt and is_due else group)
        return result

    def _collect_proof(self, groups: Sequence[ProviderGroup], nodes: Set[str]) -> None:
        proven, seen = set(), set[str]()
        for group in groups:
            ids = {instance.id for instance in group.instances}
            seen |= (ids & self._seen) | (ids & nodes)
            has_node = not ids.isdisjoint(nodes)
            # The cloud replaces the last node of a group, such as a spot instance, by itself.
            if has_node or (group.name in self._proven and (ids or group.target)):
                proven.add(group.name)
            if has_node or not group.cluster_members.isdisjoint(nodes):
                self._cluster_names |= group.cluster_names
        self._proven, self._seen = proven, seen

    def _own_instances(
        self, group: ProviderGroup, last: OwnInstances, nodes: Set[str]
    ) -> OwnInstances:
        alive = group.alive
        unlaunched = max(0, group.target - len(alive))
        if group.name in self._proven:
            ids = alive - nodes
        else:
            ids = {instance.id for instance in group.instances} & last.ids
            vacancies = last.unlaunched + len(last.starting - alive)
            # Once somebody else has added to the group, a new instance may be theirs.
            if group.target > last.target or last.doubted_since is not None:
                vacancies = 0
            new = alive - ids
            if len(new) <= vacancies:
                ids |= new
                unlaunched = min(unlaunched, vacancies - len(new))
            else:
                unlaunched = 0
        # A machine that has joined a cluster, and was never a node here, has joined another.
        ids -= (ids & group.cluster_members) - self._seen
        creating = {item.id for item in group.instances if item.state is InstanceState.CREATING}
        return OwnInstances(
            target=group.target,
            running=frozenset(ids - creating),
            starting=frozenset(ids & creating),
            unlaunched=unlaunched,
        )

    def _doubt(
        self, group: ProviderGroup, own: OwnInstances, groups: Sequence[ProviderGroup]
    ) -> _Doubt | None:
        """Try the strongest evidence first. Only the last case needs the group to have machines."""
        if group.name in self._proven:
            return None
        names, ours = group.cluster_names, self._cluster_names
        provision_s = group.options.provision_s or self._provision_s
        if names and ours and names.isdisjoint(ours):
            message = (
                f"It names the cluster {_listed(names)}, but the groups with nodes here name "
                f"{_listed(ours)}. Correct its tags, or {_EXCLUDE}."
            )
            return _Doubt(message, 0.0)
        if names and not ours and (others := _other_clusters(names, groups)):
            message = (
                f"It names the cluster {_listed(names)}, other groups name {_listed(others)}, and "
                "none has a node here. Select only this cluster's with --node-group-auto-discovery."
            )
            return _Doubt(message, 0.0)
        if group.cluster_members and not ours:
            message = (
                f"Machines have joined the cluster {_listed(names)}, but none is a node here. "
                f"Point --kubeconfig at that cluster, or {_EXCLUDE}."
            )
            return _Doubt(message, min(NODE_LAG_S, provision_s))
        unknown = max(len(group.alive - own.ids), group.target - len(own.ids) - own.unlaunched)
        if unknown:
            message = (
                f"It has no node here, and {pluralize(unknown, 'instance')} that Springtide did not "
                f"launch. If it is another cluster's, {_EXCLUDE}. Otherwise check the nodes' "
                "spec.providerID, or scale the group to 0."
            )
            return _Doubt(message, provision_s)
        return None


def _other_clusters(names: Set[str], groups: Sequence[ProviderGroup]) -> set[str]:
    others = set[str]()
    for group in groups:
        if group.cluster_names.isdisjoint(names):
            others |= group.cluster_names
    return others


def _left_alone(group: ProviderGroup, own: OwnInstances, doubt: _Doubt) -> ProviderGroup:
    """Report a group. Freeze it too, unless what we have launched in it is still to be removed."""
    message = f"It is left alone, because it may be another cluster's. {doubt.message}"
    problems = (GroupProblem(ErrorClass.INVALID, message),)
    if own.ids & group.alive:
        return replace(group, problems=problems)
    return ProviderGroup(
        group=replace(group.group, min_size=0), target=0, problems=problems, is_frozen=True
    )


def _listed(names: Set[str]) -> str:
    return join_truncated(sorted(names))
