"""Replays recorded timelines of Cluster Autoscaler's state registry through ours."""

from collections.abc import Iterator, Mapping
from typing import Any

from springtide.engine.autoscaler.registry import (
    ClusterRegistry,
    NodeState,
    NodeStatus,
    RegistryOptions,
)
from springtide.model.node_group import NodeGroup
from springtide.model.provider import Instance, InstanceState, ProviderGroup, ScaleUpFailure

Case = Mapping[str, Any]

_RECORDED_STATES = set(NodeState) - {NodeState.DELETED, NodeState.SUSPENDED}


def replay_cluster_state(case: Case) -> list[str]:
    """Return the differences from the closest of the recorded outcomes."""
    actual = _flatten({"steps": list(_steps(case["input"]))})
    outcomes = (entry["outcome"] for entry in case["observed"].get("outcomes", ()))
    differences = (
        [
            f"{key}: recorded {recorded.get(key)}, ours {actual.get(key)}"
            for key in sorted(recorded.keys() | actual.keys())
            if recorded.get(key) != actual.get(key)
        ]
        for recorded in map(_flatten, (case["result"], *outcomes))
    )
    return min(differences, key=len)


def _flatten(value: object, path: str = "") -> dict[str, object]:
    """Return the leaves by path, without the zero values that the recordings may omit."""
    if not isinstance(value, dict | list):
        return {path: value} if value else {}
    items = value.items() if isinstance(value, dict) else enumerate(value)
    return {
        key: leaf
        for index, item in items
        for key, leaf in _flatten(item, f"{path}.{index}").items()
    }


def _steps(inputs: Case) -> Iterator[Case]:
    options = inputs["options"]
    registry = ClusterRegistry(
        RegistryOptions(
            provision_s=options["maxNodeProvisionSeconds"],
            startup_s=options["maxNodeStartupSeconds"],
            unready_count_ok=options["okTotalUnreadyCount"],
            unready_pct_max=options["maxTotalUnreadyPercentage"],
        )
    )
    targets = {group["id"]: group["targetSize"] for group in inputs["nodeGroups"]}
    deleted_key = "noInstance" if options["providerKnowsInstances"] else "toBeDeletedTaint"
    for step in inputs["steps"]:
        now_s = step["atSeconds"]
        targets |= step["targetSizes"]
        for scale_up in step.get("registerScaleUps", ()):
            registry.register_scale_up(scale_up["group"], scale_up["delta"], now_s)
        for scale_up in step.get("registerFailedScaleUps", ()):
            registry.back_off(scale_up["group"], ScaleUpFailure(code="registered"), now_s)
        groups = [
            ProviderGroup(
                group=NodeGroup(name=raw["id"], min_size=raw["minSize"], max_size=raw["maxSize"]),
                target=targets[raw["id"]],
                instances=tuple(map(_instance, step["instances"][raw["id"]])),
            )
            for raw in inputs["nodeGroups"]
        ]
        failures = registry.update(
            [_node(node, deleted_key) for node in step["nodes"]], groups, now_s
        )
        # The recorded provider reverts a whole request, whatever instances exist.
        for failure in failures:
            targets[failure.group] -= failure.count * (failure.reason == "ScaleUpTimedOut")
        states = registry.groups.items()
        yield {
            "atSeconds": now_s,
            "clusterHealthy": registry.is_cluster_healthy,
            "upcoming": {name: registry.upcoming(name, now_s) for name in targets},
            "upcomingRegistered": {
                name: sorted(node.name for node in group.starting)
                for name, group in states
                if registry.upcoming(name, now_s)
            },
            "nodeGroups": {name: _group(registry, name, targets[name], now_s) for name in targets},
            "unregisteredSinceSeconds": registry.unregistered_since_s,
            "createdWithErrors": {name: sorted(group.failed) for name, group in states},
            "events": sorted(f"Warning {failure.reason} {failure.message}" for failure in failures),
        }


def _node(raw: Case, deleted_key: str) -> NodeStatus:
    return NodeStatus(
        name=raw["name"],
        provider_id=raw["name"],
        group=raw["group"],
        created_s=raw["createdAtSeconds"],
        is_ready=raw["ready"] == "True",
        is_deleted=raw.get(deleted_key, False),
        is_suspended=raw.get("suspended", False),
    )


def _instance(raw: Case) -> Instance:
    failure = None
    if code := raw.get("errorCode"):
        is_exhausted = raw["errorClass"] == "OutOfResources"
        failure = ScaleUpFailure(
            code=code, message=f"message {code}", is_out_of_resources=is_exhausted
        )
    state = InstanceState(raw.get("state", "Running"))
    return Instance(id=raw["id"], state=state, failure=failure)


def _group(registry: ClusterRegistry, name: str, target: int, now_s: float) -> Case:
    group, backoff = registry.groups[name], registry.backoff(name, now_s)
    size = group.incorrect_size
    return {
        "healthy": registry.is_healthy(name),
        "safeToScale": registry.is_healthy(name) and not backoff,
        "backedOff": bool(backoff),
        "backoffErrorCode": backoff and backoff.failure.code,
        "backoffErrorClass": backoff
        and ("OutOfResource" if backoff.failure.is_out_of_resources else "Other"),
        "scalingUp": registry.is_scaling_up(name),
        "atTargetSize": group.target == group.provisioned + len(group.overdue),
        "targetSizeAfter": target,
        "incorrectExpectedSize": size and size.expected,
        "incorrectCurrentSize": size and size.current,
        "incorrectSinceSeconds": size and size.since_s,
        "nodeCounts": {"total": group.registered}
        | {state: group.counts[state] for state in _RECORDED_STATES},
    }
