"""Assigns nodes to the provider's groups, tracks their start-up, and builds the groups' templates."""

import functools
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.apps.autoscaler.stored_templates import TemplateStore
from springtide.apps.groups.catalog_devices import CatalogDevices
from springtide.apps.groups.device_plugins import DevicePlugins
from springtide.base.annotations import OWNED_LABEL
from springtide.base.taints import DELETION_TAINT, Taint
from springtide.engine.autoscaler.readiness import (
    DeviceCheck,
    check_devices,
    extended_resources,
    has_lost_devices,
    is_initialized,
    unexpected_taint,
)
from springtide.engine.autoscaler.registry import DEVICE_TIMEOUT, NodeStatus
from springtide.engine.autoscaler.stored_hashes import own_profile
from springtide.engine.profiles.node_status import unix_s
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.consensus import with_variants
from springtide.engine.templates.device_profiles import profile_of
from springtide.engine.templates.sanitize import TRANSIENT_TAINTS
from springtide.model.accelerators import accelerator_family
from springtide.model.device import Inventory
from springtide.model.device_profile import DeviceProfile, OnMismatch
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.provider import InstanceState, ProviderGroup, ScaleUpFailure
from springtide.model.rejection import Rejection
from springtide.model.resource_slices import ResourceSlice
from springtide.state.cache import ClusterCache
from springtide.state.node_groups import with_whole_slices
from springtide.vendors.nvidia.config import FAMILY_NAME
from springtide.wire.providers.groups import merge_template

MISMATCH: Final = "deviceProfileMismatch"
UNEXPECTED_TAINT: Final = "unexpectedTaint"
SAMPLES_MAX: Final = 8
"""A template is built from at most this many nodes of its group."""
UNEXPECTED_TAINT_S: Final = 300.0
"""A taint that the template lacks is taken for a startup taint until an empty node is this old."""

_CLOCK_SKEW_S: Final = 300.0
_REJOIN_S: Final = 10.0
"""A younger Node has only been faster than the listing of its instance."""
_REQUEST_SCHEMES: Final = frozenset({"unlaunched", "nodeclaim", "placeholder"})
"""The providers' IDs of requests for which no machine exists."""
_NO_ID_SCHEME: Final = "machine"
"""The ID of a Cluster API Machine to which the infrastructure has assigned none."""
_CONFIGURABLE: Final = (
    "priority",
    "profile",
    "homogeneity",
    "is_zero_or_max",
    "ignored_taints",
    "limits",
)


class StartupProblem(msgspec.Struct, frozen=True, kw_only=True):
    """A new node differs from its template. If that `is_fatal`, its scale-up has failed."""

    node: Node
    group: str
    failure: ScaleUpFailure
    is_fatal: bool


class _Increase(msgspec.Struct, frozen=True, kw_only=True):
    """A scale-up to `target`, and the instances that existed before it."""

    target: int
    known: frozenset[str]
    time_s: float


class NodeTracker:
    """After `update`, `statuses` has every node and `groups` every group with its template."""

    def __init__(self, cache: ClusterCache, settings: AutoscalerSettings) -> None:
        self.statuses: dict[str, NodeStatus] = {}
        self.groups: dict[str, SizedGroup] = {}
        self.kept: dict[str, str] = {}
        self.rejoined_s: dict[str, float] = {}
        """When the nodes entered their groups that existed before, as those of a warm pool do."""
        self.stored = TemplateStore()
        self._cache = cache
        self._settings = settings
        self._inputs: object = None
        self._verified: set[str] = set()
        self._new: set[str] = set()
        self._unlabelled: dict[str, tuple[str, float]] = {}
        self._estimated: set[str] = set()
        self._failed: set[str] = set()
        self._initial_taints: dict[str, Sequence[Taint]] = {}
        self._learned: dict[str, tuple[object, NodeTemplate]] = {}
        self._shared_resources: dict[str, set[str]] = defaultdict(set)
        self._lone_resources: dict[str, set[str]] = {}
        self._increases: dict[str, _Increase] = {}
        self._requested_s: dict[str, float] = {}
        self._members: dict[str, set[str]] = {}

    def update(self, groups: Sequence[ProviderGroup], now_s: float) -> list[StartupProblem]:
        """Classify the nodes in the cache, and return the problems that are new."""
        cache = self._cache
        if self._inputs == (cache.version, groups) and not self._new:
            return []
        self._inputs = cache.version, groups
        uids = {node.uid for node in cache.nodes.values()}
        self._verified &= uids
        self._new &= uids
        self._failed &= uids
        for uid in self._initial_taints.keys() - uids:
            del self._initial_taints[uid]
        self._date_instances(groups)
        self._date_rejoined(groups, now_s)
        ready = self._classify(groups)
        self._build_templates(groups, ready)
        slices = slices_by_node(cache.objects.device_objects.slices.values())
        verified = len(self._verified)
        problems = [
            problem
            for name in self.groups
            for node in ready[name]
            if node.uid not in self._verified
            and (problem := self._verify(node, name, slices.get(node.name, ()), now_s))
        ]
        if len(self._verified) > verified:
            self._build_templates(groups, ready)
        return problems

    def record_increase(self, group: ProviderGroup, count: int, now_s: float) -> None:
        """Note a scale-up, whose instances cannot be the nodes that were running before it."""
        known = frozenset(instance.id for instance in group.instances)
        self._increases[group.name] = _Increase(
            target=group.target + count, known=known, time_s=now_s
        )

    def blocker(self, group: str, now_s: float) -> Rejection | None:
        """Return why a group gets no node. A missing label does not pass as soon as a backoff."""
        reason, until_s = self._unlabelled.get(group, ("", 0.0))
        if now_s < until_s:
            return Rejection(rule=LIMIT, reasons=(reason,))
        return self.groups[group].blocked_by

    def failed_nodes(self) -> frozenset[str]:
        """Return the names of the nodes that have started without the right devices."""
        uids = self._failed - self._verified
        nodes = self._cache.nodes.values() if uids else ()
        return frozenset(node.name for node in nodes if node.uid in uids)

    def good_nodes(self) -> Iterator[NodeStatus]:
        """Yield the nodes of the groups that have started with their devices."""
        for name, status in self.statuses.items():
            if status.group and self._cache.nodes[name].uid in self._verified:
                yield status

    def deletable(self, group: str, instances: Iterable[str]) -> list[str]:
        """Return the unregistered instances that run no pod, and record why the others are `kept`."""
        self.kept[group], deletable = "", []
        for instance in instances:
            if node := self._possible_node(instance):
                self.kept[group] = self.kept[group] or (
                    f"Instance {instance} has not registered, but is kept because it may be node "
                    f"{node.name}, which runs pods. Set that node's spec.providerID, which is "
                    f'"{node.provider_id}", in the form that the provider uses.'
                )
            else:
                deletable.append(instance)
        return deletable

    def _possible_node(self, instance: str) -> Node | None:
        """Return a node with workloads that may be this instance, under a wrong or missing ID."""
        scheme, tail = _scheme(instance), _last_segment(instance)
        if scheme in _REQUEST_SCHEMES:
            return None
        before_s = self._requested_s.get(instance, -inf) - _CLOCK_SKEW_S
        for name, node in self._cache.nodes.items():
            if self.statuses[name].group:
                continue
            # k3s and RKE2 name a node in a scheme of their own, which says nothing about its machine.
            is_foreign = scheme != _NO_ID_SCHEME and _scheme(node.provider_id) != scheme
            is_named = tail in {name, _last_segment(node.provider_id)}
            is_anonymous = (is_foreign or not node.provider_id) and not _was_ready(node, before_s)
            if (is_named or is_anonymous) and is_used(self._cache, name):
                return node
        return None

    def _date_instances(self, groups: Sequence[ProviderGroup]) -> None:
        """Record when the unregistered instances that we have asked for were requested."""
        for group in groups:
            increase = self._increases.pop(group.name, None)
            # If the target has changed since, a running machine may have been attached.
            if increase and group.target == increase.target >= len(group.instances):
                ids = {instance.id for instance in group.instances} - increase.known
                self._requested_s = dict.fromkeys(ids, increase.time_s) | self._requested_s
                if len(group.instances) < group.target:
                    self._increases[group.name] = increase
        if self._requested_s:
            ids = {instance.id for group in groups for instance in group.instances}
            ids -= {node.provider_id for node in self._cache.nodes.values()}
            self._requested_s = {key: at for key, at in self._requested_s.items() if key in ids}

    def _date_rejoined(self, groups: Sequence[ProviderGroup], now_s: float) -> None:
        """Treat an unused node as new if its instance has just entered a group."""
        previous, nodes = self._members, self._cache.nodes
        self._members, entered = {}, set[str]()
        for group in groups:
            if group.is_frozen and group.name not in previous:
                continue
            ids = self._members[group.name] = {instance.id for instance in group.instances}
            if group.name in previous:
                entered |= ids - previous[group.name]
            else:
                entered.update(i.id for i in group.instances if i.state is InstanceState.CREATING)
        self.rejoined_s = {name: at for name, at in self.rejoined_s.items() if name in nodes}
        for name, node in nodes.items() if entered else ():
            is_older = (
                node.provider_id in entered and (unix_s(node.created) or inf) < now_s - _REJOIN_S
            )
            if is_older and not is_used(self._cache, name):
                self.rejoined_s[name] = now_s
                self._verified.discard(node.uid)
                self._failed.discard(node.uid)

    def forget_template(self, group: str, nodes: Sequence[str]) -> None:
        """Return to a group's description if its template was learned from one of these, now gone."""
        _, template = self._learned.get(group, (None, None))
        if (
            template
            and template.group.template
            and template.origin in nodes
            and template.origin not in self._cache.nodes
        ):
            del self._learned[group]
            self.stored.forget(group)
            self._inputs = None

    def _classify(self, groups: Sequence[ProviderGroup]) -> dict[str, list[Node]]:
        """Fill `statuses`, and return the initialized nodes of each group."""
        owners = {
            instance.id: "" if instance.state is InstanceState.DELETING else provided.group.name
            for provided in groups
            for instance in provided.instances
        }
        ready = defaultdict(list)
        self.statuses = {}
        for name, node in self._cache.nodes.items():
            group = owners.get(node.provider_id)
            status = self.statuses[name] = NodeStatus(
                name=name,
                provider_id=node.provider_id,
                group=group or "",
                created_s=max(unix_s(node.created) or 0.0, self.rejoined_s.get(name, 0.0)),
                is_ready=is_initialized(node, self._settings.startup_taints),
                is_deleted=_is_leaving(node) if group is None else not group,
                is_suspended=node.conditions.get("Suspended") == "True"
                or (group is None and node.is_stopped),
            )
            if group and status.is_ready:
                ready[group].append(node)
            elif group and (node.uid in self._verified or self._has_run_pods(name)):
                self.statuses[name] = replace(status, has_started=True)
        return ready

    def _build_templates(
        self, groups: Sequence[ProviderGroup], ready: Mapping[str, Sequence[Node]]
    ) -> None:
        """Prefer verified nodes, then the last such template, the description, and any node."""
        objects = self._cache.objects
        configured = {entry.name: entry for entry in objects.groups}
        described, completed, samples, origins, variants = [], [], [], {}, {}
        self._estimated = set()
        catalog = functools.cache(self._catalog_devices)
        for provided in groups:
            entry = None if provided.is_configured else configured.get(provided.name)
            group = self._configure(provided.group, entry)
            # A label that the entry states is always the same.
            stated = entry.stated.labels.keys() if entry and entry.stated else ()
            variants[provided.name] = [v for v in provided.variants if v.keys().isdisjoint(stated)]
            origin = group.template, group.profile, own_profile(group, objects.profiles)
            if provided.name in self._learned and self._learned[provided.name][0] != origin:
                del self._learned[provided.name]
            # A frozen group may lack its description, which would discard its stored template.
            known = group if provided.is_frozen else self.stored.describe(group, objects.profiles)
            if group.instance_type and group.name not in self._learned:
                known = self._estimate(known, catalog())
            usable = (
                node
                for node in ready[provided.name]
                if node.uid in self._verified
                and not node.is_unschedulable
                and not _is_leaving(node)
                and not has_lost_devices(node, self._cache.families)
            )
            if group_samples := list(islice(usable, SAMPLES_MAX)):
                origins[provided.name] = origin
                self._find_lone_resources(group, group_samples)
            elif known.template is None:
                group_samples = sorted(ready[provided.name], key=lambda node: node.created)[
                    :SAMPLES_MAX
                ]
            else:
                # A description may lack the HAMi devices that an impaired node still shows.
                group_samples = [
                    node
                    for node in ready[provided.name]
                    if node.uid in self._verified
                    and self._cache.registered[node.name]
                    and _has_accelerators(node)
                ][:SAMPLES_MAX]
            samples += group_samples
            names = frozenset(node.name for node in group_samples)
            described.append(replace(group, node_names=names))
            completed.append(replace(known, node_names=names))
        self.groups = {}
        self.stored.retain([group.name for group in described])
        for group, built in zip(
            described, self._cache.sized_groups(completed, samples), strict=True
        ):
            sized = replace(built, group=replace(built.group, template=group.template))
            name, template = sized.group.name, sized.template
            if name in origins and isinstance(template, NodeTemplate):
                learned = self._without_later_taints(template)
                self._learned[name] = origins[name], learned
                self.stored.learn(group, objects.profiles, learned, self._cache.families)
            elif name in self._learned:
                template = replace(self._learned[name][1], group=sized.group)
            if variants[name] and isinstance(template, NodeTemplate):
                template = with_variants(template, [*variants[name], *template.variants])
            self.groups[name] = with_whole_slices(replace(sized, template=template))

    def _catalog_devices(self) -> CatalogDevices | None:
        cache = self._cache
        if FAMILY_NAME not in cache.families:
            return None
        family = cache.families[FAMILY_NAME]

        def inventory(node: Node) -> Inventory | Rejection | None:
            if cache.nodes.get(node.name) is node:
                return cache.registered[node.name].get(FAMILY_NAME)
            return family.inventory(node)

        # The last node of another group may have shown the same card.
        nodes = (*cache.nodes.values(), *self.stored.nodes())
        decoded = replace(cache.objects, nodes=nodes, pods=tuple(cache.unbound.values()))
        return CatalogDevices(decoded, family, inventory)

    def _estimate(self, group: NodeGroup, catalog: CatalogDevices | None) -> NodeGroup:
        """Give a group the HAMi devices that `plan` assumes, unless its own are known."""
        # Only HAMi's plugin, installed since, speaks against a last node that had plain GPUs.
        if catalog is None or (group.name in self.stored and not catalog.hami_plugins):
            return group
        estimated = catalog.add(group)
        if estimated.template is not group.template:
            self._estimated.add(group.name)
        return estimated

    def _find_lone_resources(self, group: NodeGroup, samples: Sequence[Node]) -> None:
        """Note the resources that only one node has shown. They may have been added by hand."""
        if group.template is None and not samples[1:]:
            return
        counts = Counter(name for node in samples for name in extended_resources(node))
        shared = self._shared_resources[group.name]
        shared.update(name for name, count in counts.items() if count > 1)
        shared.update(extended_resources(group.template) if group.template else ())
        self._lone_resources[group.name] = {
            name for name in counts.keys() - shared if not accelerator_family(name)
        }

    def _without_later_taints(self, template: NodeTemplate) -> NodeTemplate:
        """Drop the taints that the copied node got after its start and the description lacks."""
        described, origin = template.group.template, self._cache.nodes.get(template.origin)
        if described is None or origin is None:
            return template
        known = {*described.taints, *self._initial_taints.get(origin.uid, origin.taints)}
        taints = tuple(taint for taint in template.node.taints if taint in known)
        return replace(template, node=replace(template.node, taints=taints))

    def _configure(self, group: NodeGroup, entry: NodeGroup | None) -> NodeGroup:
        """Apply the NodeGroups entry of the same name. The provider decides membership and sizes."""
        overrides = {name: value for name in _CONFIGURABLE if (value := getattr(entry, name, None))}
        if entry is not None:
            overrides["template"] = merge_template(group, entry)
            overrides["former_template"] = entry.template or group.former_template
        if entry is not None and entry.price is not None:
            overrides["price"] = entry.price
        group = replace(group, selector=None, provider_id_pattern="", **overrides)
        ignored = (*TRANSIENT_TAINTS, *self._settings.startup_taints, *self._settings.status_taints)
        return replace(group, ignored_taints=(*group.ignored_taints, *ignored))

    def _verify(
        self, node: Node, group: str, slices: Sequence[ResourceSlice], now_s: float
    ) -> StartupProblem | None:
        cache, sized, status = self._cache, self.groups[group], self.statuses[node.name]
        registered = cache.registered[node.name]
        deadline_s = status.created_s + self._settings.registry.startup_s
        if now_s < deadline_s and node.uid not in self._failed:
            self._new.add(node.uid)
        is_new = node.uid in self._new
        # A node that started before this process did is accepted with any devices.
        is_accepted = not (is_new or node.uid in self._failed) and bool(
            registered or slices or _has_accelerators(node)
        )
        check, profile = (DeviceCheck(), None) if is_accepted else self._check(node, sized, slices)
        if profile is not None and (ready_s := unix_s(node.ready_since)):
            deadline_s = min(deadline_s, ready_s + profile.registration_timeout_s)
        taint = self._taint_problem(node, sized) if is_new else ""
        waiting_for = check.missing or (
            taint if now_s < status.created_s + UNEXPECTED_TAINT_S else ""
        )
        if waiting_for and is_new and now_s < deadline_s:
            self.statuses[node.name] = replace(status, is_ready=False, waiting_for=waiting_for)
            return None
        self._new.discard(node.uid)
        self._initial_taints[node.uid] = node.taints
        quarantines = profile is not None and profile.on_mismatch is OnMismatch.QUARANTINE
        is_fatal = bool(check.missing or (check.mismatch and quarantines))
        (self._failed if is_fatal else self._verified).add(node.uid)
        if is_new:
            self._learn_from_start(node, sized, check, now_s)
        if taint and not is_fatal:
            message = f"Node {node.name} of group {group} is unused: {taint}. Declare the taint."
            failure = ScaleUpFailure(code=UNEXPECTED_TAINT, message=message)
            return StartupProblem(node=node, group=group, failure=failure, is_fatal=True)
        if not is_new or check == DeviceCheck():
            return None
        failure = ScaleUpFailure(
            code=DEVICE_TIMEOUT if check.missing else MISMATCH,
            message=f"Node {node.name} of group {group}: {check.missing or check.mismatch}. "
            "Check its driver and device plugin, and the group's device profile.",
        )
        return StartupProblem(node=node, group=group, failure=failure, is_fatal=is_fatal)

    def _check(
        self, node: Node, sized: SizedGroup, slices: Sequence[ResourceSlice]
    ) -> tuple[DeviceCheck, DeviceProfile | None]:
        """Compare a node's devices with its group's, and return its profile too."""
        cache, group = self._cache, sized.group
        if not isinstance(sized.template, NodeTemplate):
            return DeviceCheck(), None
        resolved = profile_of(node, cache.objects.profiles, group_profile=group.profile)
        profile = resolved if isinstance(resolved, DeviceProfile) else None
        check = check_devices(
            node,
            cache.registered[node.name],
            slices,
            template=sized.template,
            profile=profile,
            families=cache.families,
            optional=self._optional(group.name),
        )
        if check.missing and (label := self._missing_label(node, sized)):
            check = DeviceCheck(missing=f"{check.missing} ({label})")
        elif check.mismatch and profile is None and group.name in self._estimated:
            check = DeviceCheck()  # The first node corrects the estimate.
        return check, profile

    def _learn_from_start(
        self, node: Node, sized: SizedGroup, check: DeviceCheck, now_s: float
    ) -> None:
        """Note what a new node, which has had its time, says about the next one."""
        name = sized.group.name
        if not check.missing:
            self._unlabelled.pop(name, None)
        elif label := self._missing_label(node, sized):
            reason = f"{node.name} got no device plugin, as {label}, then restart the autoscaler"
            self._unlabelled[name] = reason, now_s + self._settings.registry.backoff_reset_s
        elif name not in self._learned and _has_accelerators(node):
            # Another plugin serves the node, so the stored devices are those of an earlier set-up.
            self.stored.forget(name)

    def _missing_label(self, node: Node, sized: SizedGroup) -> str:
        """Return the label that a node lacks for HAMi's plugin, with the remedy; or ''."""
        assert isinstance(sized.template, NodeTemplate)
        plugins = DevicePlugins(self._cache.objects)
        for family, _ in sized.template.inventories:
            if reason := plugins.unselected(node, family):
                return f"{reason}; set that on the node group"
        return ""

    def _optional(self, group: str) -> set[str]:
        """Return the resources and DRA drivers of its template that a new node need not have."""
        lone = self._lone_resources.get(group, set())
        return lone if group in self._learned else lone | self.stored.optional(group)

    def _taint_problem(self, node: Node, sized: SizedGroup) -> str:
        """Describe an undeclared startup taint, which would cause a scale-up for each new node."""
        if is_used(self._cache, node.name) or not isinstance(sized.template, NodeTemplate):
            return ""
        key = unexpected_taint(node, sized.template)
        return key and f"its taint {key} is neither in the template nor a --startup-taint"

    def _has_run_pods(self, name: str) -> bool:
        """Return whether a node that has stopped reporting was at work. Survives a restart."""
        return self._cache.nodes[name].conditions.get("Ready") == "Unknown" and any(
            pod.phase == "Running" and not (pod.is_daemon or pod.is_mirror)
            for pod in self._cache.pods_on(name)
        )


def is_used(cache: ClusterCache, name: str) -> bool:
    """Return whether a node has pods other than its daemons and our own."""
    pods = cache.pods_on(name)
    return not all(pod.is_daemon or pod.is_mirror or OWNED_LABEL in pod.labels for pod in pods)


def _was_ready(node: Node, time_s: float) -> bool:
    """Return whether a node has been ready ever since this time."""
    return (unix_s(node.ready_since) or inf) < time_s


def _has_accelerators(node: Node) -> bool:
    return any(map(accelerator_family, extended_resources(node)))


def _is_leaving(node: Node) -> bool:
    return bool(node.taints) and any(taint.key == DELETION_TAINT for taint in node.taints)


def _scheme(provider_id: str) -> str:
    return provider_id.partition(":")[0] if ":" in provider_id else ""


def _last_segment(provider_id: str) -> str:
    return provider_id.rpartition("/")[2].lower()
