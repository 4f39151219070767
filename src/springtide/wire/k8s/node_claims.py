"""Decodes Karpenter's NodeClaims (v1 and v1beta1)."""

from typing import Final

from msgspec import field

from springtide.base.timestamps import parse_timestamp
from springtide.model import scale_up_status
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.wire.k8s.schema import ApiStruct, Condition, Metadata

UNTRIED: Final = "AwaitingReconciliation"
"""The reason with which each condition starts."""


class Requirement(ApiStruct, frozen=True):
    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()


class NodeClaimSpec(ApiStruct, frozen=True):
    requirements: tuple[Requirement, ...] = ()


class NodeClaimStatus(ApiStruct, frozen=True):
    node_name: str = ""
    provider_id: str = field(default="", name="providerID")
    conditions: tuple[Condition, ...] = ()


class NodeClaim(ApiStruct, frozen=True, tag="NodeClaim", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: NodeClaimSpec = NodeClaimSpec()
    status: NodeClaimStatus = NodeClaimStatus()


def to_node_claim(claim: NodeClaim) -> scale_up_status.NodeClaim:
    metadata, status = claim.metadata, claim.status
    conditions = {condition.type: condition for condition in status.conditions}
    launched = conditions.get("Launched", Condition())
    has_failed = launched.status != "True" and launched.reason not in {"", UNTRIED}
    unmet = [
        conditions[name]
        for name in ("Registered", "Initialized")
        if name in conditions and conditions[name].status != "True"
    ]
    return scale_up_status.NodeClaim(
        name=metadata.name,
        labels=metadata.labels,
        created_s=parse_timestamp(metadata.creation_timestamp),
        node=status.node_name,
        provider_id=status.provider_id,
        is_launched=launched.status == "True",
        is_terminating=bool(metadata.deletion_timestamp),
        error=_cause(launched) if has_failed else "",
        awaited=_cause(unmet[0]) if unmet else "",
        is_given_up=conditions.get("Registered", Condition()).status == "False",
        instance_types=tuple(
            name
            for item in claim.spec.requirements
            if (item.key, item.operator) == (INSTANCE_TYPE, "In")
            for name in item.values
        ),
    )


def _cause(condition: Condition) -> str:
    parts = (condition.reason or f"not {condition.type}", " ".join(condition.message.split()))
    return ": ".join(filter(None, parts))
