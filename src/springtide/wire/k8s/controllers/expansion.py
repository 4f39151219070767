"""Creates the missing pods of workloads, and the pod groups of their gangs."""

import math
from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby, islice

from msgspec.structs import replace

from springtide.model.gang import GangApi, PodGroup, effective_task_minimums
from springtide.model.pod import GangLink, Owner, Pod
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.gangs import workload_gangs
from springtide.wire.k8s.controllers.missing import MissingPods, MissingRole
from springtide.wire.k8s.controllers.pod_facts import operator_facts, with_exclusive_units
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.gang_links import gang_links
from springtide.wire.k8s.pod_affinity import merge_label_keys
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.preferences import to_preferences
from springtide.wire.k8s.rendezvous import peers_min
from springtide.wire.k8s.workloads import WorkloadKey


class WorkloadExpander:
    """Creates pods and `groups` under names that the input does not use."""

    def __init__(
        self, cache: DecodeCache, pod_keys: Iterable[str], groups: Iterable[PodGroup]
    ) -> None:
        self._cache = cache
        self._pod_keys = set(pod_keys)
        self._group_keys = {(group.namespace, group.name) for group in groups}
        self.groups: list[PodGroup] = []

    def expand(self, missing: MissingPods) -> Iterator[tuple[MissingRole, Iterator[Pod]]]:
        """Yield each role with its new pods, which are named `<workload>[-<role>]-<number>`."""
        links = self._links(missing)
        specs = [role.template.spec for role in missing.state.roles]
        selectors = b"".join(
            bytes(s.affinity) + bytes(s.topology_spread_constraints) for s in specs
        )
        for missing_role in missing.roles:
            link = (
                links.get(missing_role.role.label_value) if missing_role.role.joins_gang else None
            )
            first = missing_role.role.count - missing_role.count
            names = enumerate(self._names(missing.entry.key, missing_role), first)
            deferred = first + _created_at_once(missing)
            for part in self._parts(missing.entry.key.name, missing_role, selectors):
                yield part, self._pods(missing, part, link, [*islice(names, part.count)], deferred)

    def _parts(self, name: str, whole: MissingRole, selectors: bytes) -> Iterator[MissingRole]:
        """Split a role by those of its own labels that the workload's `selectors` mention.

        The others are left out, because only pods with equal labels share their evaluation.
        """
        role, metadata = whole.role, whole.role.template.metadata
        seen = [item for item in role.own_labels if f'"{item[0]}"'.encode() in selectors]
        if not seen:
            yield whole
            return
        spec = to_spec(role.template.spec, self._cache, is_manifest=True)
        indexes = range(role.count - whole.count, role.count)
        for own, run in groupby(indexes, lambda i: {k: role.fill(v, name, i) for k, v in seen}):
            labels = metadata.labels | own
            template = replace(role.template, metadata=replace(metadata, labels=labels))
            part = replace(role, template=template)
            yield MissingRole(part, merge_label_keys(spec, labels), len(list(run)))

    def reserve_keys(self, missing: MissingPods) -> tuple[str, ...]:
        """Return the keys that `expand` would give the pods, without creating them."""
        key = missing.entry.key
        return tuple(
            [
                f"{key.namespace}/{name}"
                for missing_role in missing.roles
                for name in self._names(key, missing_role)
            ]
        )

    def _links(self, missing: MissingPods) -> Mapping[str, GangLink]:
        """Return the link of each role, by its label."""
        own = workload_gangs(missing.entry, missing.state)
        names = {group.name for group in own.groups}
        existing = {pod.gang_links[0].name for pod in missing.existing if pod.gang_links}
        if names and existing <= names:
            self.groups += [g for g in own.groups if (g.namespace, g.name) not in self._group_keys]
            return own.links
        link = self._gang(missing)
        return {role.label_value: link for role in missing.state.roles} if link else {}

    def _pods(
        self,
        missing: MissingPods,
        missing_role: MissingRole,
        link: GangLink | None,
        names: Iterable[tuple[int, str]],
        first_deferred: int,
    ) -> Iterator[Pod]:
        entry, role, gangs = missing.entry, missing_role.role, missing.state.gangs
        key, metadata, spec = entry.key, role.template.metadata, role.template.spec
        # A Volcano Job and a batch Job may have the same label.
        uid = entry.uid or (f"{key.group}/{key.label}" if role.name else key.label)
        owner = Owner(kind=key.kind, name=key.name, uid=uid)
        own_links = gang_links(metadata, spec, owner)
        pod_spec = with_exclusive_units(missing_role.spec)
        facts, peers = operator_facts(metadata, owner), peers_min(spec.containers)
        preferences = to_preferences(spec, self._cache, labels=metadata.labels)
        # A gang with pods that exist has started, so only wholly new replicas form one.
        total = sum(desired.count for desired in missing.state.roles)
        started = math.ceil(len(missing.existing) * gangs / total)
        row = WORKLOAD_KINDS.get(key[:2])
        has_replicas = gangs > 1
        if missing.state.is_self_grouped:
            # The pods that exist are linked by their labels, and the new ones join them.
            started, has_replicas = 0, bool(row and row.gang and row.gang.replica_label)
        for index, name in names:
            links, replica = own_links, index * gangs // role.count
            if link is not None and not own_links and (gangs == 1 or replica >= started):
                links = (
                    replace(link, task=role.name, replica=str(replica) if has_replicas else ""),
                )
            if links and index >= first_deferred:
                links = tuple(replace(item, is_deferred=True) for item in links)
            yield Pod(
                namespace=key.namespace,
                name=name,
                uid=f"{key.namespace}/{name}",
                spec=pod_spec,
                labels=metadata.labels,
                annotations=metadata.annotations,
                owner=owner,
                created=entry.workload.metadata.creation_timestamp or "",
                gang_links=links,
                operator_facts=facts,
                peers_min=peers,
                preferences=preferences,
                priority_class=spec.priority_class_name,
                has_deadline=spec.active_deadline_seconds is not None,
            )

    def _names(self, workload: WorkloadKey, missing_role: MissingRole) -> list[str]:
        role, number = missing_role.role.name, 0
        prefix = workload.name if role in {"", workload.name} else f"{workload.name}-{role}"
        names: list[str] = []
        while len(names) < missing_role.count:
            name, number = f"{prefix}-{number}", number + 1
            if (key := f"{workload.namespace}/{name}") not in self._pod_keys:
                self._pod_keys.add(key)
                names.append(name)
        return names

    def _gang(self, missing: MissingPods) -> GangLink | None:
        """Return the link to the gang of the existing pods, or else to a new pod group."""
        state, key = missing.state, missing.entry.key
        if not state.gangs or not state.gang_minimum:
            return None
        if missing.existing and state.gangs == 1:
            links = (pod.gang_links[0] for pod in missing.existing if pod.gang_links)
            return min(links, key=lambda link: link.name, default=None)
        name = key.name
        while (key.namespace, name) in self._group_keys:
            name = f"{name}-{key.kind.lower()}"
        self._group_keys.add((key.namespace, name))
        is_volcano = any(role.template.spec.scheduler_name == "volcano" for role in state.roles)
        api = GangApi.VOLCANO if is_volcano else GangApi.ANNOTATION
        tasks = {role.name: role.gang_minimum for role in state.roles if state.roles[1:]}
        self.groups.append(
            PodGroup(
                api=api,
                namespace=key.namespace,
                name=name,
                minimum=state.gang_minimum,
                task_minimums=effective_task_minimums(state.gang_minimum, tasks),
                kind=key.kind,
                queue=state.queue,
                topology=state.topology,
                labels=missing.entry.workload.metadata.labels,
                annotations=missing.entry.workload.metadata.annotations,
            )
        )
        return GangLink(api=api, name=name)


def _created_at_once(missing: MissingPods) -> int:
    """Return how many of the missing pods are created before any further pod is scheduled."""
    workload = missing.entry.workload
    if (
        isinstance(workload, schema.StatefulSet)
        and workload.spec.pod_management_policy != "Parallel"
    ):
        return int(all(pod.node_name for pod in missing.existing))
    return missing.count
