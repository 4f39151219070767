"""Describes the autoscaler's groups as the documents that the offline commands read."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.simulation_types import Simulation, SimulationInput
from springtide.apps.autoscaler.stored_templates import with_device_annotations
from springtide.base.selectors import Selector
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.quotas import NODES, CapacityQuota, shared_quotas
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.device_profiles import profile_of
from springtide.engine.templates.sanitize import TRANSIENT_TAINTS
from springtide.engine.templates.suitability import has_catalog_devices
from springtide.model.device_profile import DeviceProfile
from springtide.model.disruption import ScaleDownSettings
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.template_devices import accelerator_slices
from springtide.wire.config import nodegroups
from springtide.wire.config.profile_encoder import (
    UnrepresentableError,
    profile_object,
    selector_object,
)
from springtide.wire.published_groups import DRA_VERSION, VERSION, PublishedGroups, encode_groups

_ALL_NODES: Final = {"matchExpressions": [{"key": HOSTNAME_LABEL, "operator": "Exists"}]}


class GroupPublisher:
    """Encodes the groups again only when they have changed."""

    def __init__(self, context: AutoscalerContext, *, is_companion: bool) -> None:
        self._settings = context.settings
        self._cache = context.informers.cache
        self._is_companion = is_companion
        self._state: object = None
        self._text = ""

    def encode(self, inputs: SimulationInput | None, simulation: Simulation) -> str | None:
        """Return the value to publish, or None while the autoscaler plans nothing."""
        if inputs is None or not self._settings.writes_status:
            return None
        # Of such a pool only the name is known, and a report may know more.
        groups = (g for g in simulation.groups if not (g.group.is_discovered and _is_unknown(g)))
        inputs = replace(inputs, groups=tuple(groups))
        scale_down = self._scale_down(inputs, simulation)
        state = inputs.groups, inputs.group_of, self._cache.objects.profiles, scale_down
        if state != self._state:
            nodes = filter(None, map(_template_node, inputs.groups))
            published = PublishedGroups(
                version=DRA_VERSION if any(node.device_slices for node in nodes) else VERSION,
                is_companion=self._is_companion,
                follows_node_pools=any(map(_is_from_node_pool, inputs.groups)),
                estimated=tuple(_estimated(inputs)) if self._is_companion else (),
                expanders=self._settings.expanders_for(is_companion=self._is_companion),
                scale_down=scale_down,
            )
            try:
                objects = self._node_groups(inputs), *self._profiles(inputs.groups)
                published = replace(published, objects=objects)
            except UnrepresentableError as error:
                published = replace(published, error=str(error).removesuffix("."))
            self._state, self._text = state, encode_groups(published)
        return self._text

    def _scale_down(
        self, inputs: SimulationInput, simulation: Simulation
    ) -> dict[str, ScaleDownSettings]:
        common = replace(self._settings.scale_down, is_enabled=self._settings.scales_down)
        own = {name: common.for_group(group) for name, group in inputs.provided.items()}
        if self._is_companion:
            own = {name: own[name] for name in sorted(simulation.drained_groups)}
        else:
            own = {name: options for name, options in own.items() if options != common}
            own[""] = common
        fields = ScaleDownSettings.__struct_fields__
        return {
            name: ScaleDownSettings(**{field: getattr(options, field) for field in fields})
            for name, options in own.items()
        }

    def _node_groups(self, inputs: SimulationInput) -> dict[str, Any]:
        members = defaultdict(list)
        for node, group in sorted(inputs.group_of.items()):
            members[group].append(node)
        limits = self._settings.limits
        quotas = [*limits.quotas, *shared_quotas(sized.group for sized in inputs.groups)]
        if limits.nodes_total_max:
            quotas.append(CapacityQuota(limits=((NODES, limits.nodes_total_max),)))
        return {
            "apiVersion": nodegroups.API_VERSION,
            "kind": nodegroups.KIND,
            "groups": [self._group(sized, members[sized.group.name]) for sized in inputs.groups],
            "limits": [
                {
                    "name": quota.name,
                    "nodeSelector": _selector(quota.selector),
                    "resources": dict(quota.limits),
                }
                for quota in dict.fromkeys(quotas)
            ],
        }

    def _group(self, sized: SizedGroup, members: Sequence[str]) -> Any:
        group, node = sized.group, _template_node(sized)
        if node and not members and isinstance(sized.template, NodeTemplate):
            # Only nodes could show a report that these labels vary.
            varying = {key for variant in sized.template.variants for key in variant}
            node = replace(node, labels={k: v for k, v in node.labels.items() if k not in varying})
        entry = nodegroups.GroupEntry(
            name=group.name,
            node_names=tuple(members),
            min_size=group.min_size,
            max_size=group.max_size,
            size=sized.size,
            # A discovered group has the list price, which must not override a report's own prices.
            price=None if group.is_discovered else group.price,
            priority=group.priority,
            profile="" if node and accelerator_slices(node.device_slices) else group.profile,
            ignored_taints=tuple(dict.fromkeys((*group.ignored_taints, *TRANSIENT_TAINTS))),
            zero_or_max=group.is_zero_or_max,
            scale_up_blocked_by=sized.blocked_by.text if sized.blocked_by else "",
            missing_device_plugin=group.missing_device_plugin,
        )
        homogeneity = {"homogeneity": str(group.homogeneity)} if group.homogeneity else {}
        template = self._template(node) if node else {}
        return msgspec.to_builtins(entry) | homogeneity | {"template": template}

    def _template(self, node: Node) -> Any:
        node = with_device_annotations(node, self._cache.families)
        return msgspec.to_builtins(nodegroups.template_entry(node))

    def _profiles(self, groups: Sequence[SizedGroup]) -> Iterator[dict[str, Any]]:
        """Yield the profiles of the templates, which may exist only in the autoscaler's files."""
        used = {}
        for sized in groups:
            node = _template_node(sized) or Node(name="")
            profile = profile_of(
                node, self._cache.objects.profiles, group_profile=sized.group.profile
            )
            # The template has the devices of a DRA driver's profile.
            if isinstance(profile, DeviceProfile) and not profile.device_slices:
                used[profile.name] = profile
        for name, profile in used.items():
            yield profile_object(
                name,
                profile.selector,
                tuple((dict(profile.devices) | dict(profile.last_verified)).items()),
                homogeneity=profile.homogeneity,
                on_mismatch=profile.on_mismatch,
            )


def _estimated(inputs: SimulationInput) -> Iterator[str]:
    for sized in inputs.groups:
        template, name = sized.template, sized.group.name
        if not isinstance(template, NodeTemplate) or name in inputs.remembered:
            continue
        if has_catalog_devices(template) and not (
            template.inventories or template.node.device_slices
        ):
            yield name


def _is_unknown(sized: SizedGroup) -> bool:
    return not (sized.size or isinstance(sized.template, NodeTemplate))


def _is_from_node_pool(sized: SizedGroup) -> bool:
    node = _template_node(sized)
    return sized.group.is_discovered and node is not None and KARPENTER_POOL in node.labels


def _template_node(sized: SizedGroup) -> Node | None:
    return sized.template.node if isinstance(sized.template, NodeTemplate) else sized.group.template


def _selector(selector: Selector | None) -> Mapping[str, object]:
    return _ALL_NODES if selector is None else selector_object(selector)
