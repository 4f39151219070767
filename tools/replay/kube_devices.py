"""Compares recorded DRA results device by device. Error messages are not compared."""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from springtide.base import quantity
from springtide.base.selectors import NodeSelectorTerm
from springtide.engine.scheduler.dra.selectors import DeviceSelectors
from springtide.engine.scheduler.framework.claims_check import ClaimsCheck
from springtide.engine.scheduler.framework.dynamic_resources import pre_enqueue
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.scheduler.framework.interface import PreFilterSuccess
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.ledger import Ledger
from springtide.model.resource_claims import ClaimAllocation, ClaimedDevice
from springtide.wire.cel import CelEvaluator

__all__ = [
    "ERROR_STATUS",
    "RULE",
    "TOPICS",
    "allocation_differences",
    "device_selectors",
    "pre_enqueue",
    "verdict",
]

Case = Mapping[str, Any]

TOPICS = (
    "dra-basic",
    "dra-allocated",
    "dra-selectors",
    "dra-constraints",
    "dra-first-available",
    "dra-counters",
    "dra-capacity",
    "dra-taints",
    "dra-pools",
    "dra-extended",
    "dra-binding",
)
RULE = "DynamicResources"


ERROR_STATUS: Final = {"code": "Error", "reasons": []}
"""An error status without its message."""


SELECTORS: Final = CelEvaluator()


def verdict(recorded: Iterable[Case]) -> dict[str, Any] | None:
    """Return the plugin's status for a node, without any error message."""
    for entry in recorded:
        if entry["plugin"] == RULE:
            status = {"plugin": RULE, "code": entry["code"], "reasons": entry.get("reasons", [])}
            return {**status, **ERROR_STATUS} if entry["code"] == "Error" else status
    return None


def device_selectors() -> DeviceSelectors:
    return SELECTORS


def allocation_differences(
    expected: Case, framework: Framework, pod_info: PodInfo, ledger: Ledger
) -> list[str]:
    """Return where the devices that we choose differ from the recorded ones."""
    prepared = framework.dra_plugin.prepare(pod_info, ledger)
    if not isinstance(prepared, PreFilterSuccess) or not isinstance(prepared.check, ClaimsCheck):
        return ["allocations: recorded some"] if expected.get("allocations") else []
    differences: list[str] = []
    for node, recorded in expected.get("allocations", {}).items():
        claims = prepared.check.allocate(ledger, ledger.rows[node])
        fresh = [claim for claim in claims or () if not ledger.held_claims.allocation(claim.key)]
        actual = None if claims is None else [_to_recorded(claim.allocation) for claim in fresh]
        # A claim for extended resources is recorded also where the node offers them itself.
        reference = [_recorded(entry) for entry in recorded if entry["devices"]]
        if actual != reference:
            differences.append(f"allocations {node}: recorded {reference!r}, ours {actual!r}")
    return differences


def _recorded(allocation: Case) -> Case:
    return {**allocation, "devices": [_recorded_device(item) for item in allocation["devices"]]}


def _recorded_device(device: Case) -> Case:
    consumed = device.get("consumedCapacity")
    if consumed is None:
        return device
    amounts = {name: quantity.parse(amount).nano for name, amount in consumed.items()}
    return {**device, "consumedCapacity": amounts}


def _to_recorded(allocation: ClaimAllocation) -> Case:
    result: dict[str, Any] = {"devices": [_device(device) for device in allocation.devices]}
    if allocation.terms is not None:
        result["nodeSelector"] = {"nodeSelectorTerms": [_term(term) for term in allocation.terms]}
    return result


def _device(claimed: ClaimedDevice) -> Case:
    result: dict[str, Any] = {
        "request": claimed.request,
        "driver": claimed.driver,
        "pool": claimed.pool,
        "device": claimed.device,
    }
    if claimed.admin_access:
        result["adminAccess"] = True
    if claimed.consumed is not None:
        result["consumedCapacity"] = {name: amount.nano for name, amount in claimed.consumed}
    return result


def _term(term: NodeSelectorTerm) -> Case:
    parts = (("matchExpressions", term.expressions), ("matchFields", term.fields))
    return {
        name: [
            {"key": item.key, "operator": item.operator, "values": list(item.values)}
            for item in requirements
        ]
        for name, requirements in parts
        if requirements
    }
