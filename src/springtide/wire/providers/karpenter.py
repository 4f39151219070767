"""Reads Karpenter's NodeClaims, and builds one from a NodePool as Karpenter's provisioner would."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from springtide.base.resource_names import CPU, MEMORY
from springtide.base.selectors import Operator, Requirement
from springtide.base.taints import Taint
from springtide.base.timestamps import parse_timestamp
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import EBS_ZONE, KARPENTER_POOL, KARPENTER_WELL_KNOWN, ZONE
from springtide.model.provider import Instance, InstanceState, ScaleUpFailure
from springtide.model.resources import Amounts
from springtide.wire import strict
from springtide.wire.catalog import EFA, STORAGE
from springtide.wire.origin import Origin
from springtide.wire.pools.karpenter import RequirementEntry, to_requirements
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.groups import extend_template
from springtide.wire.providers.metadata import LiveObject

_HASH_ANNOTATIONS: Final = ("karpenter.sh/nodepool-hash", "karpenter.sh/nodepool-hash-version")
_CLOUD_DOMAINS: Final = ("eks.amazonaws.com/", "kubernetes.azure.com/")
"""Only the cloud may choose the values of these labels, also of those that we do not know."""
_REQUESTED: Final = (CPU, MEMORY, STORAGE)
_REQUESTED_ON_AWS: Final = (*_REQUESTED, EFA, "vpc.amazonaws.com/pod-eni")
"""Karpenter launches nothing for a resource that it does not know, and attaches EFA only on request.

Accelerators are left out. The instance type implies them, pods may count shares of them, and a
node whose device plugin fails would never be initialized, so Karpenter would never remove it.
"""
_AWS_GROUPS: Final = ("karpenter.k8s.aws", "eks.amazonaws.com")


class _Condition(Schema, frozen=True):
    type: str
    status: str
    reason: str = ""
    message: str = ""


class _ClaimStatus(Schema, frozen=True):
    provider_id: str = msgspec.field(default="", name="providerID")
    node_name: str = ""
    capacity: dict[str, str | int] = msgspec.field(default_factory=dict)
    conditions: tuple[_Condition, ...] = ()


class NodeClaim(LiveObject, frozen=True):
    """A NodeClaim of karpenter.sh/v1."""

    status: _ClaimStatus = _ClaimStatus()

    @property
    def instance(self) -> Instance:
        """Return the claim's machine, with the error if Karpenter cannot launch it."""
        key = self.status.provider_id or unlaunched_id(self.metadata.name)
        if deleted := self.metadata.deletion_timestamp:
            return Instance(
                id=key, state=InstanceState.DELETING, deleted_s=parse_timestamp(deleted)
            )
        if self.status.node_name:
            states = {(condition.type, condition.status) for condition in self.status.conditions}
            return Instance(id=key, is_drifted=("Drifted", "True") in states)
        failures = (
            ScaleUpFailure(code=condition.reason, message=condition.message)
            for condition in self.status.conditions
            if condition.type == "Launched"
            and condition.status != "True"
            and condition.reason != "AwaitingReconciliation"
        )
        return Instance(id=key, state=InstanceState.CREATING, failure=next(failures, None))


def unlaunched_id(name: str) -> str:
    """Return the instance ID of a claim that has no provider ID."""
    return f"nodeclaim://{name}"


def with_pool(group: NodeGroup, pool: Mapping[str, Any], pinned: Mapping[str, str]) -> NodeGroup:
    """Return the group with the labels and taints that a node gets from our NodeClaim."""
    claim = claim_object(pool, pinned)
    labels = {
        entry["key"]: entry["values"][0]
        for entry in claim["spec"]["requirements"]
        if entry["operator"] == "In" and len(entry["values"]) == 1
    }
    if ZONE in labels and claim["spec"]["nodeClassRef"]["group"] == _AWS_GROUPS[0]:
        labels[EBS_ZONE] = labels[ZONE]
    taints = (
        Taint(key=taint["key"], value=taint.get("value", ""), effect=taint["effect"])
        for taint in claim["spec"].get("taints", ())
    )
    return extend_template(group, labels | claim["metadata"]["labels"], taints)


def claim_object(
    pool: Mapping[str, Any], pinned: Mapping[str, str], requests: Iterable[Amounts] = ()
) -> dict[str, Any]:
    """Return a NodeClaim of the pool whose node has the `pinned` labels and fits each request."""
    owner, template = pool["metadata"], pool["spec"]["template"]
    metadata, spec = template.get("metadata", {}), template["spec"]
    node_class = spec["nodeClassRef"]
    # minValues demands a choice of instance types, but the plan holds for only one.
    requirements = [
        {field: value for field, value in requirement.items() if field != "minValues"}
        for requirement in spec["requirements"]
        if requirement["key"] not in pinned
    ]
    labels = {
        **metadata.get("labels", {}),
        KARPENTER_POOL: owner["name"],
        f"{node_class['group']}/{node_class['kind'].lower()}": node_class["name"],
    }
    # The cloud chooses by the requirements alone, so it would launch spot for an on-demand label.
    for key, value in {**labels, **pinned}.items():
        requirements.append({"key": key, "operator": "In", "values": [value]})
    custom = _custom_labels(requirements, Origin(source=f"NodePool/{owner['name']}"))
    hashes = {
        key: value
        for key, value in owner.get("annotations", {}).items()
        if key in _HASH_ANNOTATIONS
    }
    largest: dict[str, int] = {}
    for amounts in requests:
        for name in _REQUESTED_ON_AWS if node_class["group"] in _AWS_GROUPS else _REQUESTED:
            largest[name] = max(largest.get(name, 0), amounts.get(name, 0))
    requested = {name: f"{n}m" if name == CPU else str(n) for name, n in largest.items() if n}
    return {
        "apiVersion": pool["apiVersion"],
        "kind": "NodeClaim",
        "metadata": {
            "generateName": f"{owner['name']}-",
            "labels": custom | labels,
            "annotations": metadata.get("annotations", {}) | hashes,
            "ownerReferences": [
                {
                    "apiVersion": pool["apiVersion"],
                    "kind": "NodePool",
                    "name": owner["name"],
                    "uid": owner["uid"],
                }
            ],
        },
        "spec": {**spec, "requirements": requirements, "resources": {"requests": requested}},
    }


def _custom_labels(requirements: Iterable[Mapping[str, Any]], origin: Origin) -> dict[str, str]:
    """Choose the labels that no cloud sets, as `resolveCustomLabelsFromRequirements` does.

    A claim that lacks one counts as drifted. Karpenter picks at random, but a plan has to know.
    """
    entries = [
        strict.read(entry, RequirementEntry, origin=origin)
        for entry in requirements
        if not KARPENTER_WELL_KNOWN.fullmatch(entry["key"])
        and not entry["key"].startswith(_CLOUD_DOMAINS)
    ]
    by_key = defaultdict(list)
    for term in to_requirements(entries, origin, ("spec", "template", "spec", "requirements")):
        by_key[term.key].append(term)
    labels = {}
    for key, terms in by_key.items():
        for value in filter(None, _candidates(terms)):
            if all(term.matches({key: value}) for term in terms):
                labels[key] = value
                break
    return labels


def _candidates(terms: Sequence[Requirement]) -> Sequence[str]:
    """Return values of a label among which one meets its requirements, if any does."""
    lowest, excluded = 0, 0
    for term in terms:
        if term.operator is Operator.IN:
            return term.values
        if term.operator is Operator.GREATER_THAN:
            lowest = max(lowest, int(term.values[0]) + 1)
        elif term.operator is Operator.NOT_IN:
            excluded += len(term.values)
    return ["any", *map(str, range(lowest, lowest + excluded + 1))]
