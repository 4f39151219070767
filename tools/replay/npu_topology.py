"""Compares super-pod and multilevel placements with a recording.

The plugin chooses at random among equal domains and nodes, so placements are compared by footprint:
the number of candidates in each domain used, and the number of pods put there. Footprints that
varied between the plugin's own runs are not compared. Every placement is checked for split blocks.
"""

import json
from collections import Counter
from collections.abc import Iterator, Mapping

from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.model.gang_job import Job
from springtide.policies.gang.registry import policy_name
from tools.replay.npu_comparison import Step

Nodes = Mapping[str, str]
"""Node names by pod name."""


def violations(step: Step) -> list[str]:
    """Return the blocks that we split. No known difference covers them."""
    return [
        f"a block of {job.key} is split"
        for job in _jobs(step)
        if _is_split(step, job, _actual_nodes(step))
    ]


def compare(step: Step) -> Iterator[str]:
    """Yield the differences between two placements of the same pods."""
    actual, recorded_nodes, stable = (
        _actual_nodes(step),
        _recorded_nodes(step),
        step.case["stable"][step.number],
    )
    for job in _jobs(step):
        pods = [task.pod.name for task in job.pending if task.count and task.pod.name in actual]
        for field, level in (("domains", "sp-block"), ("racks", "ra-block")):
            if pods and job.key in stable.get(field, ()):
                key = "level1" if policy_name(job) == "multilevel" else level
                footprint, recorded = (
                    _footprint(step, pods, nodes, key) for nodes in (actual, recorded_nodes)
                )
                if footprint != recorded:
                    yield f"{job.key} uses the {field} {footprint}, recorded {recorded}"
        returned = sum(actual[pod] == step.cluster.previous.get(pod) for pod in pods)
        expected, _ = stable.get("returned", {}).get(job.key, (0, 0))
        if step.input.config.prefer_previous_node and returned < expected:
            yield f"{returned} ranks of {job.key} return, recorded {expected}"


def skip_reason(step: Step) -> str:
    """Return the rule that explains the differences of a step, or ''."""
    actual, expected = _actual_nodes(step), _recorded_nodes(step)
    errors = str([entry.get("npuError") for entry in step.recorded.get("decisions", ())])
    for job in _jobs(step):
        pending = {task.pod.name for task in job.pending}
        is_only_actual = pending <= actual.keys() and pending.isdisjoint(expected)
        if is_only_actual and job.labels.get("podgroup-sched-enable") == "true":
            return "the plugin never places a gang with the batch label"
        if pending & expected.keys() & set(step.recorded.get("deletedPods", ())):
            return "the plugin places a pod that it has just deleted"
        if _is_split(step, job, expected):
            return f"the plugin splits a {'running' if job.running else 'new'} block of a hard job"
        if is_only_actual and job.running and "select super pod failed" in errors:
            return "the plugin needs free nodes for pods that are running"
        if _count_returned(step, job, actual) > _count_returned(step, job, expected):
            return "more ranks return to their super pod or group"
    return ""


def _jobs(step: Step) -> Iterator[Job]:
    for job in step.input.jobs:
        try:
            if job.pending and policy_name(job).endswith(("-sp", "multilevel")):
                yield job
        except InvalidJobError:
            continue


def _actual_nodes(step: Step) -> Nodes:
    return {item.task.pod.name: item.node for item in step.result.assignments}


def _recorded_nodes(step: Step) -> Nodes:
    """Return the recorded nodes in the order of the decisions."""
    placed = step.recorded.get("placed", {})
    tried = (entry["pod"] for entry in step.recorded.get("decisions", ()))
    return {pod: placed[pod]["node"] for pod in tried if pod in placed}


def _domain(step: Step, node: str, level: str) -> object:
    """Return a node's domain for `sp-block`, `ra-block` or `levelN`, read from the recording."""
    if level.endswith("-block"):
        device = step.case["devices"][node]
        return device["SuperPodID"], level == "ra-block" and device["RackID"]
    labels = next(entry["labels"] for entry in step.case["nodes"] if entry["name"] == node)
    trees = json.loads(step.case["initParams"]["resource-level-config"])
    return labels.get(trees[labels.get("huawei.com/topotree", "default")][level]["label"])


def _is_split(step: Step, job: Job, nodes: Nodes) -> bool:
    """Return whether a block with a newly placed pod spans domains."""
    pods = [task.pod for task in job.tasks if task.count]
    if job.labels.get("super-pod-affinity") == "soft" or not any(p.name in nodes for p in pods):
        return False
    if policy_name(job) == "multilevel":
        entries = (e.split("=") for e in job.annotations["huawei.com/affinity-config"].split(","))
        sizes = {level: int(size) for level, size in entries}
    else:
        chips = job.tasks[-1].count
        sizes = {"sp-block": int(job.annotations.get("sp-block", chips * len(pods))) // chips}
        if "ra64" in policy_name(job):
            sizes["ra-block"] = max(int(job.annotations.get("ra-block", 8)) // 8, 1)
    for level, size in sizes.items():
        for start in range(0, len(pods), size):
            block = pods[start : start + size]
            used = filter(None, (nodes.get(pod.name, pod.node_name) for pod in block))
            is_new = any(pod.name in nodes for pod in block)
            if is_new and len({_domain(step, node, level) for node in used}) > 1:
                return True
    return False


def _count_returned(step: Step, job: Job, nodes: Nodes) -> tuple[int, int]:
    """Return how many ranks with a previous node are back on that node, and in its domain."""
    level = "level1" if policy_name(job) == "multilevel" else "sp-block"
    moves = [
        (item.previous_node, nodes[item.task.pod.name])
        for item in step.result.assignments
        if item.job == job.key and item.previous_node and item.task.pod.name in nodes
    ]
    return (
        sum(old == new for old, new in moves),
        sum(_domain(step, old, level) == _domain(step, new, level) for old, new in moves),
    )


def _footprint(step: Step, pods: list[str], nodes: Nodes, level: str) -> list[tuple[int, int]]:
    offered = next(
        entry["npuScores"] for entry in step.recorded["decisions"] if entry["pod"] in pods
    )
    free = Counter(_domain(step, node, level) for node in offered)
    # The candidates were recorded after the plugin's choices for earlier jobs; substitute ours.
    for pod, node in _recorded_nodes(step).items():
        if pod in pods:
            break
        if node not in offered:
            free[_domain(step, node, level)] += 1
            free[_domain(step, nodes[pod], level)] -= 1
    used = Counter(_domain(step, nodes[pod], level) for pod in pods)
    return sorted((free[domain], count) for domain, count in used.items())
