"""Reports device limits that apply to no node group, such as a misspelled `--gpu-total` type."""

from collections.abc import Iterable

from springtide.apps.autoscaler.context import AutoscalerEvents
from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.quotas import NODES, CapacityQuota, node_counts
from springtide.engine.templates.builder import NodeTemplate


class LimitCheck:
    """Checks each limit once, as soon as a group has a template."""

    def __init__(self, quotas: Iterable[CapacityQuota], events: AutoscalerEvents) -> None:
        self._unchecked = {name for quota in quotas for name, _ in quota.limits} - {CPU, MEMORY}
        self._events = events

    def run(self, groups: Iterable[SizedGroup]) -> None:
        """Record a warning for each limit that no template counts toward."""
        templates = [group.template for group in groups if isinstance(group.template, NodeTemplate)]
        if not (self._unchecked and templates):
            return
        counted: set[str] = set()
        types: set[str] = set()
        for template in templates:
            names = node_counts(template.node, template.inventories).keys()
            counted |= names
            types |= names - {NODES, *dict(template.node.capacity)}
        for name in sorted(self._unchecked - counted):
            message = (
                f"--gpu-total={name} matches no group and limits nothing. "
                f"Known device families and types: {', '.join(sorted(types)) or 'none'}."
            )
            self._events.record("UnmatchedLimit", message, is_warning=True)
        self._unchecked.clear()
