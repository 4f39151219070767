"""Takes the node groups of a live cluster from its running autoscaler.

Anyone can create a ConfigMap of the right name in their own namespace, so only the namespace that
the user names is trusted. Groups that cannot be used are reported, and discovery takes their place.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.model.assumption import Assumption
from springtide.model.disruption import ScaleDownSettings
from springtide.model.gang import VOLCANO_NAMESPACE
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import INSTANCE_TYPE, KARPENTER_CAPACITY_TYPE, POOL_LABELS, ZONE
from springtide.model.problem import InputProblem
from springtide.wire import autoscaler_status, published_groups
from springtide.wire.config import nodegroups
from springtide.wire.config.fields import PROFILE_KIND
from springtide.wire.custom_resources import CustomResourceCollector
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import DocumentError
from springtide.wire.gang_records import PublishedRecords
from springtide.wire.k8s.pool_kinds import is_autoscaler_status
from springtide.wire.origin import Origin
from springtide.wire.published_groups import PublishedGroups, PublishedGroupsError

SYSTEM_NAMESPACE: Final = "kube-system"
_FALLBACK: Final = "Groups are discovered from the nodes instead, unless you pass --groups."


class AutoscalerGroups(msgspec.Struct, frozen=True, kw_only=True):
    """The documents to add to an input, if any, and what to report about them."""

    source: str = ""
    documents: tuple[dict[str, Any], ...] = ()
    is_companion: bool = False
    estimated: frozenset[str] = frozenset()
    scale_down: Mapping[str, ScaleDownSettings] = {}
    notes: tuple[str, ...] = ()
    assumptions: Mapping[str, Assumption] = {}
    problems: tuple[InputProblem, ...] = ()


def with_published_groups(decoded: DecodedInput, namespace: str, now_s: float) -> DecodedInput:
    """Return the input with the groups of the autoscaler in `namespace`, unless it has its own."""
    decoded = _with_trusted_records(decoded, namespace)
    result = read_published_groups(decoded, namespace, now_s)
    decoded = replace(
        decoded,
        notes=(*decoded.notes, *result.notes),
        assumptions={**decoded.assumptions, **result.assumptions},
        problems=(*decoded.problems, *result.problems),
    )
    if not result.documents:
        return decoded
    collected = _collect(result.documents, result.source)
    groups = (
        _as_estimate(g) if g.name in result.estimated else g for g in collected.groups.values()
    )
    return replace(
        decoded,
        groups=tuple(replace(group, is_discovered=result.is_companion) for group in groups),
        scale_down_settings=result.scale_down,
        profiles=(*decoded.profiles, *collected.profiles.values()),
        sources={**decoded.sources, **collected.sources},
        pool_objects=tuple(
            entry for entry in decoded.pool_objects if not is_foreign_status(entry[1], namespace)
        ),
    )


def _with_trusted_records(decoded: DecodedInput, namespace: str) -> DecodedInput:
    """The chart installs the gang scheduler beside the autoscaler."""
    trusted = namespace, SYSTEM_NAMESPACE, VOLCANO_NAMESPACE
    notes = [
        f"The gang scheduler's status in {item.namespace} is not used. If yours runs there, "
        "pass --autoscaler-namespace."
        for item in decoded.gang_records
        if item.entries and item.namespace not in trusted
    ]
    # Of any other status, only the fact remains that it exists, so that its scheduler may run.
    records = tuple(
        item if item.namespace in trusted else PublishedRecords(1, item.scheduler, 0, ())
        for item in decoded.gang_records
    )
    return replace(decoded, gang_records=records, notes=(*decoded.notes, *notes[:1]))


def _as_estimate(group: NodeGroup) -> NodeGroup:
    from springtide.wire import catalog  # noqa: PLC0415 - slow to import

    name = group.template.labels.get(INSTANCE_TYPE, "") if group.template else ""
    return replace(group, instance_type=name, stated=None) if catalog.instance_type(name) else group


def is_foreign_status(value: Mapping[str, Any], namespace: str) -> bool:
    """Return whether an object is named like an autoscaler's status, but may be a tenant's."""
    trusted = namespace, SYSTEM_NAMESPACE
    return is_autoscaler_status(value) and value["metadata"].get("namespace") not in trusted


def read_published_groups(decoded: DecodedInput, namespace: str, now_s: float) -> AutoscalerGroups:
    """Return the groups of the autoscaler in `namespace`. `NodeGroups` in the input override them."""
    problems, elsewhere = [], []
    for kind, value, origin in () if decoded.groups else decoded.pool_objects:
        data = value.get("data")
        if kind != "ConfigMap" or not isinstance(data, dict) or published_groups.KEY not in data:
            continue
        metadata = value["metadata"]
        key = f"{metadata.get('namespace')}/{metadata['name']}"
        problem = InputProblem(source=origin.label, object=f"ConfigMap/{key}", message="")
        if metadata.get("namespace") != namespace:
            message = (
                f"its node groups are not used, because it is not in {namespace}. If your "
                "autoscaler runs there, pass --autoscaler-namespace."
            )
            elsewhere.append(replace(problem, message=message))
            continue
        try:
            _check_status(str(data.get(autoscaler_status.KEY, "")), now_s)
            published = published_groups.decode_groups(str(data[published_groups.KEY]))
            return _read(published, decoded, f"ConfigMap {key}")
        except (PublishedGroupsError, DocumentError) as error:
            reason = str(error).removesuffix(".")
            message = f"the autoscaler's node groups are not used: {reason}. {_FALLBACK}"
            problems.append(replace(problem, message=message))
    return AutoscalerGroups(problems=tuple(problems or elsewhere[:1]))


def _check_status(text: str, now_s: float) -> None:
    """Groups are written only when they change, so the status shows that they are current."""
    status = autoscaler_status.decode_status(text, "its status")
    if status.writer != autoscaler_status.WRITER:
        raise PublishedGroupsError("another autoscaler has taken over the ConfigMap")
    if autoscaler_status.is_stale(status, now_s):
        raise PublishedGroupsError(f"it has not reported since {status.time}")


def _read(published: PublishedGroups, decoded: DecodedInput, source: str) -> AutoscalerGroups:
    kinds = [str(document.get("kind")) for document in published.objects]
    if kinds != [nodegroups.KIND, *[PROFILE_KIND] * (len(kinds) - 1)]:
        raise PublishedGroupsError("they are not one NodeGroups document and its DeviceProfiles")
    groups = tuple(_collect(published.objects, source).groups.values())
    document, *profiles = published.objects
    # The status says which of the nodes in that target are still expected.
    entries = [
        {key: value for key, value in entry.items() if key != "size"}
        for entry in document["groups"]
    ]
    document = document | {"groups": entries}
    expanders = ",".join(published.expanders)
    notes = [f"Node groups are those of the running autoscaler ({source}, --expander={expanders})."]
    assumptions = {notes[0]: Assumption()}
    if published.is_companion and (growing := list(_growing(groups))):
        notes.append(
            f"Nodes that it has already requested count as new nodes: {', '.join(growing)}."
        )
    problems: tuple[InputProblem, ...] = ()
    if published.is_companion:
        from springtide.apps.groups.discovery import discover  # noqa: PLC0415 - slow to import
        from springtide.apps.groups.variants import selected_labels  # noqa: PLC0415

        by_type = published.follows_node_pools
        if by_type and selected_labels(decoded).keys() & {ZONE, KARPENTER_CAPACITY_TYPE}:
            entries, groups = [], ()  # For such pods it would split its groups as discovery does.
        # The other autoscaler has the remaining pools.
        discovery = discover(decoded)
        others = [
            entry
            for entry, group in zip(discovery.document["groups"], discovery.groups(), strict=True)
            if not _overlaps(group, groups, decoded, by_type=by_type)
        ]
        limits = [*document.get("limits", ()), *discovery.document.get("limits", ())]
        document |= {"groups": [*entries, *others], "limits": limits}
        if node_pools := discovery.document.get("nodePools"):
            document["nodePools"] = node_pools
        notes += discovery.notes if others else ()
        assumptions |= discovery.assumptions
        problems = discovery.problems
    known = {profile.name for profile in decoded.profiles}
    return AutoscalerGroups(
        source=source,
        documents=(document, *(item for item in profiles if item["metadata"]["name"] not in known)),
        is_companion=published.is_companion,
        estimated=frozenset(published.estimated),
        scale_down={
            group.name: settings
            for group in groups
            if (settings := published.scale_down.get(group.name, published.scale_down.get("")))
        },
        notes=tuple(notes),
        assumptions=assumptions,
        problems=problems,
    )


def _collect(documents: Sequence[dict[str, Any]], source: str) -> CustomResourceCollector:
    collector = CustomResourceCollector()
    for document in documents:
        collector.add(document, document["kind"], Origin(source=source))
    return collector


def _growing(groups: Sequence[NodeGroup]) -> Iterator[str]:
    for group in groups:
        if (group.size or 0) > len(group.node_names):
            yield f"{group.name} ({len(group.node_names)} → {group.size})"


def _overlaps(
    group: NodeGroup, published: Sequence[NodeGroup], decoded: DecodedInput, *, by_type: bool
) -> bool:
    """Return whether a discovered group has the name, a node or the empty pool of a published one."""
    from springtide.engine.templates.builder import group_nodes  # noqa: PLC0415 - slow to import

    members = {node.name for node in group_nodes(group, decoded.nodes)}
    pools = set() if members else _pools(group)
    for other in published:
        if other.name == group.name or members & other.node_names:
            return True
        if pools & _pools(other) and (not by_type or _is_same_kind(group, other)):
            return True
    return False


def _is_same_kind(group: NodeGroup, published: NodeGroup) -> bool:
    labels = published.template.labels if published.template else {}
    return group.selector is not None and group.selector.matches(labels)


def _pools(group: NodeGroup) -> set[tuple[str, str]]:
    labels = group.template.labels if group.template else {}
    return {(key, labels[key]) for key in POOL_LABELS if key in labels}
