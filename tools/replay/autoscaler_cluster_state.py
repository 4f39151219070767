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
    ours = _flatten({"steps": list(_steps(case["input"]))})
    outcomes = (each["outcome"] for each in case["observed"].get("outcomes", ()))
    differences = (
        [
            f"{key}: recorded {recorded.get(key)}, ours {ours.get(key)}"
            for key in sorted(recorded.keys() | ours.keys())
            if recorded.get(key) != ours.get(key)
        ]
        for recorded in map(_flatten, (case["result"], *outcomes))
    )
    return min(differences, key=len)


def _flatten(value: object, path: str = "") -> dict[str, object]:
    """Return the leaves by path, without the zero values that the recordings may omit."""
    if not isinstance(value, dict | list):
        return {path: value} if value else {}
    items = value.items() if isinstance(value, dict) else enumerate(value)
    return {key: leaf for at, each in items for key, leaf in _flatten(each, f"{path}.{at}").items()}


def _steps(given: Case) -> Iterator[Case]:
    options = given["options"]
    registry = ClusterRegistry(
        RegistryOptions(
            provision_s=options["maxNodeProvisionSeconds"],
            startup_s=options["maxNodeStartupSeconds"],
            unready_count_ok=options["okTotalUnreadyCount"],
            unready_pct_max=options["maxTotalUnreadyPercentage"],
        )
    )
    targets = {each["id"]: each["targetSize"] for each in given["nodeGroups"]}
    deleted = "noInstance" if options["providerKnowsInstances"] else "toBeDeletedTaint"
    for step in given["steps"]:
        now_s = step["atSeconds"]
        targets |= step["targetSizes"]
        for each in step.get("registerScaleUps", ()):
            registry.register_scale_up(each["group"], each["delta"], now_s)
        for each in step.get("registerFailedScaleUps", ()):
            registry.back_off(each["group"], ScaleUpFailure(code="registered"), now_s)
        groups = [
            ProviderGroup(
                group=NodeGroup(
                    name=each["id"], min_size=each["minSize"], max_size=each["maxSize"]
                ),
                target=targets[each["id"]],
                instances=tuple(map(_instance, step["instances"][each["id"]])),
            )
            for each in given["nodeGroups"]
        ]
        failures = registry.update([_node(each, deleted) for each in step["nodes"]], groups, now_s)
        # The recorded provider reverts a whole request, whatever instances exist.
        for failure in failures:
            targets[failure.group] -= failure.count * (failure.reason == "ScaleUpTimedOut")
        states = registry.groups.items()
        yield {
            "atSeconds": now_s,
            "clusterHealthy": registry.is_cluster_healthy,
            "upcoming": {name: registry.upcoming(name, now_s) for name in targets},
            "upcomingRegistered": {
                name: sorted(node.name for node in each.starting)
                for name, each in states
                if registry.upcoming(name, now_s)
            },
            "nodeGroups": {name: _group(registry, name, targets[name], now_s) for name in targets},
            "unregisteredSinceSeconds": registry.unregistered_since_s,
            "createdWithErrors": {name: sorted(each.failed) for name, each in states},
            "events": sorted(f"Warning {each.reason} {each.message}" for each in failures),
        }


def _node(given: Case, deleted: str) -> NodeStatus:
    return NodeStatus(
        name=given["name"],
        provider_id=given["name"],
        group=given["group"],
        created_s=given["createdAtSeconds"],
        is_ready=given["ready"] == "True",
        is_deleted=given.get(deleted, False),
        is_suspended=given.get("suspended", False),
    )


def _instance(given: Case) -> Instance:
    failure = None
    if code := given.get("errorCode"):
        is_out = given["errorClass"] == "OutOfResources"
        failure = ScaleUpFailure(code=code, message=f"message {code}", is_out_of_resources=is_out)
    state = InstanceState(given.get("state", "Running"))
    return Instance(id=given["id"], state=state, failure=failure)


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
        | {each: group.counts[each] for each in _RECORDED_STATES},
    }
