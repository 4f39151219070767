"""Finds the pods with whole devices that kube-scheduler places alone, although HAMi is installed.

HAMi's rules apply to such a pod only on HAMi nodes. If it can reach none of those, now or after a
scale-up, its devices are an ordinary resource, and its placement can be replayed.
"""

import numpy as np
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.components import usable_rows
from springtide.engine.placement.plain_nodes import is_plain
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.estimation_context import add_templates, prepare_estimates
from springtide.engine.scaleup.plan_types import PlanInput
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay


def with_plain_devices(inputs: PlanInput) -> PlanInput:
    """Return the input in which the pods that can reach no HAMi node have no device requests."""
    tables, classifier = inputs.tables, inputs.classifier
    runs = classifier.classify_runs(inputs.pending)
    classes = {pod_class for pod_class, _ in runs if _may_be_plain(pod_class)}
    if not classes:
        return inputs
    overlay = Overlay(tables.ledger)
    with overlay.trial():
        add_templates(prepare_estimates(_hami_templates(inputs), tables, overlay, ()))
        plain = {pod_class for pod_class in classes if not _reaches_hami(pod_class, tables)}
    return replace(inputs, classifier=classifier.with_plain_devices(plain)) if plain else inputs


def _may_be_plain(pod_class: PodClass) -> bool:
    # With `needs_plugin`, an extender chooses among the plain nodes too.
    if pod_class.rejection or pod_class.info.device_model.needs_plugin:
        return False
    return bool(pod_class.device_requests) and pod_class.allows_plain_nodes


def _hami_templates(inputs: PlanInput) -> list[NodeTemplate]:
    """Return the templates of the HAMi nodes that a plan may use."""
    names = frozenset[str]().union(*inputs.tables.ledger.hami_nodes.values())
    return [
        sized.template
        for sized in inputs.groups
        if sized.may_gain_node and isinstance(sized.template, NodeTemplate)
        if sized.template.inventories or sized.template.node.name in names
    ]


def _reaches_hami(pod_class: PodClass, tables: ClassTables) -> bool:
    rows = np.flatnonzero(usable_rows(pod_class, tables))
    families = (request.family for request in pod_class.device_requests)
    return not all(is_plain(tables.ledger, family, rows).all() for family in families)
