"""Reads Karpenter's NodeClaims, and builds one from a NodePool as Karpenter's provisioner would."""

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.provider import Instance, InstanceState, ScaleUpFailure
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.metadata import LiveObject

_HASH_ANNOTATIONS: Final = ("karpenter.sh/nodepool-hash", "karpenter.sh/nodepool-hash-version")
_CLOUD_LABEL: Final = re.compile(
    r"((node\.|topology\.)?kubernetes\.io|karpenter\.[^/]+|topology\.k8s\.aws|eks\.amazonaws\.com"
    r"|kubernetes\.azure\.com)/"
)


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
        if self.metadata.deletion_timestamp:
            return Instance(id=key, state=InstanceState.DELETING)
        if self.status.node_name:
            return Instance(id=key)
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


def claim_object(pool: Mapping[str, Any], pinned: Mapping[str, str]) -> dict[str, Any]:
    """Return a NodeClaim of the pool whose node has the `pinned` labels."""
    owner, template = pool["metadata"], pool["spec"]["template"]
    metadata, spec = template.get("metadata", {}), template["spec"]
    node_class = spec["nodeClassRef"]
    # minValues demands a choice of instance types, but the plan holds for only one.
    requirements = [
        {field: value for field, value in requirement.items() if field != "minValues"}
        for requirement in spec["requirements"]
        if requirement["key"] not in pinned
    ]
    requirements += [{"key": key, "operator": "In", "values": [pinned[key]]} for key in pinned]
    # A claim that lacks a label for a custom requirement counts as drifted and is replaced.
    custom = {
        entry["key"]: entry["values"][0] if entry["operator"] == "In" else "any"
        for entry in requirements
        if entry["operator"] in {"In", "Exists"} and not _CLOUD_LABEL.match(entry["key"])
    }
    hashes = {
        key: value
        for key, value in owner.get("annotations", {}).items()
        if key in _HASH_ANNOTATIONS
    }
    return {
        "apiVersion": pool["apiVersion"],
        "kind": "NodeClaim",
        "metadata": {
            "generateName": f"{owner['name']}-",
            "labels": {
                **custom,
                **metadata.get("labels", {}),
                KARPENTER_POOL: owner["name"],
                f"{node_class['group']}/{node_class['kind'].lower()}": node_class["name"],
            },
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
        "spec": {**spec, "requirements": requirements},
    }
