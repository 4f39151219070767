"""Reads all pool objects of an input.

An invalid API object is a blocking problem: its limits are lost. Invalid output of a cloud's command
line tool raises InvalidDocumentError, like any other file that only the user can repair.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from springtide.base.labels import label_value_errors
from springtide.model.problem import InputProblem, Reach
from springtide.wire import strict
from springtide.wire.config.nodegroups import LimitEntry, to_resources
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.k8s.pool_kinds import (
    CLOUD_KINDS,
    COMPANION_STATUS_CONFIG_MAP,
    GKE_CLUSTER,
    PoolObject,
)
from springtide.wire.origin import Origin
from springtide.wire.pools.auto_provisioning import read_auto_provisioning
from springtide.wire.pools.autoscaler_status import GroupStatus, read_status
from springtide.wire.pools.cloud_output import read_cloud_pool
from springtide.wire.pools.cluster_api import MachineObject, read_machine_group, read_machine_set
from springtide.wire.pools.compute_class import read_compute_class
from springtide.wire.pools.eksctl import read_cluster_config
from springtide.wire.pools.karpenter import read_node_pool
from springtide.wire.pools.node_classes import NodeClass, read_node_class
from springtide.wire.pools.node_overlay import read_node_overlay
from springtide.wire.pools.spec import NodeOverlay, PoolSpec
from springtide.wire.validation import without_nulls


class PoolDefinitions:
    """The pools and autoscaler statuses of an input; the first definition of each counts."""

    def __init__(self, objects: Iterable[PoolObject]) -> None:
        self.specs: dict[object, PoolSpec] = {}
        self.statuses: dict[str, GroupStatus] = {}
        self.auto_provisioned: list[PoolSpec] = []
        self.limits: list[LimitEntry] = []
        self.problems: list[InputProblem] = []
        self.notes: list[str] = []
        self._templates: dict[str, MachineObject] = {}
        self._classes: dict[str, NodeClass] = {}
        self._overlays: list[NodeOverlay] = []
        templates_first = sorted(
            objects, key=lambda obj: not obj[0].endswith(("Template", "NodeClass", "NodeOverlay"))
        )
        for kind, value, origin in templates_first:
            if kind == "ConfigMap" and value["metadata"]["name"] == COMPANION_STATUS_CONFIG_MAP:
                continue  # The pools belong to the other autoscaler.
            if kind == GKE_CLUSTER:
                self.auto_provisioned, self.limits = read_auto_provisioning(
                    without_nulls(value), origin
                )
            if kind in CLOUD_KINDS:
                if spec := read_cloud_pool(kind, without_nulls(value), origin):
                    self._add([spec], origin)
                continue
            try:
                self._read(kind, without_nulls(value), origin)
            except InvalidDocumentError as error:
                metadata = value.get("metadata")
                name = metadata.get("name") if isinstance(metadata, dict) else None
                problem = InputProblem(
                    source=f"{origin.source}:{error.line}" if error.line else origin.label,
                    object=f"{kind}/{name}" if name else kind,
                    field=error.field,
                    message=f"{error.reason} Its node groups and limits are not used.",
                    is_blocking=True,
                    reach=Reach(is_stored=isinstance(metadata, dict) and "uid" in metadata),
                )
                self.problems.append(problem)

    def _read(self, kind: str, value: object, origin: Origin) -> None:
        match kind:
            case "ConfigMap":
                for status in read_status(value, origin):
                    self.statuses.setdefault(status.name, status)
            case "ClusterConfig":
                self._add(read_cluster_config(value, origin), origin)
            case "NodePool":
                pool = read_node_pool(value, origin, self._classes)
                self._add([replace(pool, overlays=tuple(self._overlays))], origin)
            case "NodeOverlay":
                self._add_overlay(read_node_overlay(value, origin))
            case "EC2NodeClass" | "AKSNodeClass" | "GCENodeClass":
                node_class = read_node_class(kind, value, origin)
                self._classes.setdefault(node_class.name, node_class)
            case "ComputeClass":
                if spec := read_compute_class(value, origin):
                    self._add([spec], origin)
            case "MachineSet":
                self._add([read_machine_set(value, origin)], origin)
            case "MachineDeployment" | "MachinePool":
                self._add([read_machine_group(kind, value, origin, self._templates)], origin)
            case _:
                template = strict.read(value, MachineObject, origin=origin)
                self._templates.setdefault(template.key(kind), template)

    def _add_overlay(self, overlay: NodeOverlay) -> None:
        if overlay.ignored_because:
            self.notes.append(f"{overlay.ignored_because}; it is ignored.")
            return
        self._overlays.append(overlay)
        if overlay.has_price:
            self.notes.append(f"The price in NodeOverlay {overlay.name} is not used.")

    def _add(self, specs: list[PoolSpec], origin: Origin) -> None:
        if not specs:
            self.notes.append(f"{origin.label} defines no node group.")
        for spec in specs:
            _validate(spec, origin)
        for spec in specs:
            if self.specs.setdefault(spec.label or spec.owner, spec) != spec:
                self.notes.append(
                    f"{origin.label} redefines {spec.name}; the first definition is used."
                )


def _validate(spec: PoolSpec, origin: Origin) -> None:
    if spec.label and label_value_errors(spec.name):
        reason = (
            f"no node can have the label {spec.label[0]}={spec.name!r}; correct the group's name."
        )
        raise origin.error((), reason)
    if spec.max_size is not None and spec.min_size > spec.max_size:
        sizes = f"the minimum size {spec.min_size} exceeds the maximum {spec.max_size}"
        raise origin.error((), f"in {spec.name}, {sizes}; correct one of them.")
    to_resources(spec.limits, origin=origin, path=("spec", "limits"))
    to_resources(spec.template.capacity, origin=origin, path=("capacity",))
