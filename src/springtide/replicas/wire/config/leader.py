"""What `scaler: leader` implies for the other fields of a ReplicasConfiguration."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import fields

from springtide.replicas.model.policy import LOAD_METRIC, AggregationOperator
from springtide.replicas.wire.config.entries import (
    AggregationEntry,
    PoliciesEntry,
    PolicyEntry,
    ReplicasDocument,
)
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

DEFAULTS: Final = {
    "scaleUpPublish": "early",
    "scaleUp": {"window": "10s"},
    "scaleDown": {"window": "300s"},
    "schedule": {"period": "5s"},
    "metrics": {"pullInterval": "5s", "pullTimeout": "3s"},
    "controller": {"earlyReady": True},
}
"""No HPA follows the leader, so these windows are the only ones, and no scrape must be awaited."""
_POLICY_FIELDS: Final = frozenset({"metric", "aggregation", "thresholds", "step_max", "window"})
_POLICY: Final = ("policies", "custom", 0)


def check_leader(document: ReplicasDocument, origin: Origin) -> None:
    """Raise `InvalidDocumentError` for the first field that the leader cannot honour."""
    for path, problem, remedy in (*_check_members(document), *_check_policy(document.policies)):
        raise origin.error(path, f"with `scaler: leader`, {problem}; {remedy}.")


def peer_port(document: ReplicasDocument) -> int:
    """Return the port on which the members serve their loads, or 0."""
    host, _, port = document.process.metrics_bind_address.rpartition(":")
    is_public = host not in {"localhost", "127.0.0.1", "[::1]"}
    return int(port) if is_public and port.isdecimal() else 0


def _check_members(document: ReplicasDocument) -> Iterator[tuple[FieldPath, str, str]]:
    remove, kind = "remove this field", document.workload.kind
    if document.prometheus is not None:
        yield ("prometheus",), "the load comes from the pods", remove
    if document.store is not None and document.store.etcd is not None:
        yield ("store", "etcd"), "the members must be pods", "use store.kubernetes"
    if kind not in {"Deployment", "StatefulSet"}:
        yield ("workload", "kind"), f"a {kind} cannot be scaled", "use Deployment or StatefulSet"
    if kind == "Deployment" and not document.deployment.coordination:
        yield ("deployment", "coordination"), "the leader chooses the pods", "set this to true"
    if document.profile == "legacy":
        yield ("profile",), "there are no legacy members", remove
    if document.election == "deterministic":
        yield ("election",), "only the holder of the lock may scale", remove
    if not document.controller.labels_led:
        yield ("controller", "labelsLed"), "a surplus pod must drain", remove
    if document.application.address:
        yield ("application", "address"), "each pod is reached at its own address", remove
    if not peer_port(document):
        yield ("process", "metricsBindAddress"), "other pods must reach this port", "use :9399"
    if not document.replicas.max:
        yield ("replicas", "max"), "nothing else limits the count", "set a maximum"


def _check_policy(policies: PoliciesEntry) -> Iterator[tuple[FieldPath, str, str]]:
    has_built_in = policies != PoliciesEntry(custom=policies.custom)
    if has_built_in or [policy.metric for policy in policies.custom] != [LOAD_METRIC]:
        remedy = "give it the only policy, or scale on other metrics through Prometheus"
        yield ("policies",), f"the pods report only {LOAD_METRIC}", remedy
        return
    policy, default = policies.custom[0], PolicyEntry()
    if not (policy.thresholds.up or policy.thresholds.down):
        yield (*_POLICY, "thresholds"), "the count follows the load", "set up and down"
    if policy.aggregation not in {None, AggregationEntry(operator=AggregationOperator.SUM)}:
        yield (*_POLICY, "aggregation"), "the loads are added up", "remove this field"
    for field in fields(policy):
        is_set = getattr(policy, field.name) != getattr(default, field.name)
        if is_set and field.name not in _POLICY_FIELDS:
            yield (*_POLICY, field.encode_name), "Prometheus is not queried", "remove this field"
