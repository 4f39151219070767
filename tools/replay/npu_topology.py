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
    """Return the blocks that we split. No rule excuses them."""
    return [
        f"a block of {job.key} is split" for job in _jobs(step) if _is_split(step, job, _ours(step))
    ]


def compare(step: Step) -> Iterator[str]:
    """Yield the differences between two placements of the same pods."""
    ours, theirs, stable = _ours(step), _theirs(step), step.case["stable"][step.number]
    for job in _jobs(step):
        pods = [task.pod.name for task in job.pending if task.count and task.pod.name in ours]
        for fact, level in (("domains", "sp-block"), ("racks", "ra-block")):
            if pods and job.key in stable.get(fact, ()):
                key = "level1" if policy_name(job) == "multilevel" else level
                found, recorded = (_footprint(step, pods, each, key) for each in (ours, theirs))
                if found != recorded:
                    yield f"{job.key} uses the {fact} {found}, recorded {recorded}"
        returned = sum(ours[pod] == step.world.previous.get(pod) for pod in pods)
        expected, _ = stable.get("returned", {}).get(job.key, (0, 0))
        if step.input.config.prefer_previous_node and returned < expected:
            yield f"{returned} ranks of {job.key} return, recorded {expected}"


def skip_reason(step: Step) -> str:
    """Return the rule that explains the differences of a step, or ''."""
    ours, theirs = _ours(step), _theirs(step)
    errors = str([each.get("npuError") for each in step.recorded.get("decisions", ())])
    for job in _jobs(step):
        pending = {task.pod.name for task in job.pending}
        is_only_ours = pending <= ours.keys() and pending.isdisjoint(theirs)
        if is_only_ours and job.labels.get("podgroup-sched-enable") == "true":
            return "the plugin never places a gang with the batch label"
        if pending & theirs.keys() & set(step.recorded.get("deletedPods", ())):
            return "the plugin places a pod that it has just deleted"
        if _is_split(step, job, theirs):
            return f"the plugin splits a {'running' if job.running else 'new'} block of a hard job"
        if is_only_ours and job.running and "select super pod failed" in errors:
            return "the plugin needs free nodes for pods that are running"
        if _stayed(step, job, ours) > _stayed(step, job, theirs):
            return "more ranks return to their super pod or group"
    return ""


def _jobs(step: Step) -> Iterator[Job]:
    for job in step.input.jobs:
        try:
            if job.pending and policy_name(job).endswith(("-sp", "multilevel")):
                yield job
        except InvalidJobError:
            continue


def _ours(step: Step) -> Nodes:
    return {each.task.pod.name: each.node for each in step.result.assignments}


def _theirs(step: Step) -> Nodes:
    """Return the recorded nodes in the order of the decisions."""
    placed = step.recorded.get("placed", {})
    tried = (each["pod"] for each in step.recorded.get("decisions", ()))
    return {pod: placed[pod]["node"] for pod in tried if pod in placed}


def _domain(step: Step, node: str, level: str) -> object:
    """Return a node's domain for `sp-block`, `ra-block` or `levelN`, read from the recording."""
    if level.endswith("-block"):
        device = step.case["devices"][node]
        return device["SuperPodID"], level == "ra-block" and device["RackID"]
    labels = next(each["labels"] for each in step.case["nodes"] if each["name"] == node)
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


def _stayed(step: Step, job: Job, nodes: Nodes) -> tuple[int, int]:
    """Return how many ranks that we remember are back on their node, and in its domain."""
    level = "level1" if policy_name(job) == "multilevel" else "sp-block"
    moves = [
        (each.previous_node, nodes[each.task.pod.name])
        for each in step.result.assignments
        if each.job == job.key and each.previous_node and each.task.pod.name in nodes
    ]
    return (
        sum(old == new for old, new in moves),
        sum(_domain(step, old, level) == _domain(step, new, level) for old, new in moves),
    )


def _footprint(step: Step, pods: list[str], nodes: Nodes, level: str) -> list[tuple[int, int]]:
    offered = next(each["npuScores"] for each in step.recorded["decisions"] if each["pod"] in pods)
    free = Counter(_domain(step, node, level) for node in offered)
    # The candidates were recorded after the plugin's choices for earlier jobs; substitute ours.
    for pod, node in _theirs(step).items():
        if pod in pods:
            break
        if node not in offered:
            free[_domain(step, node, level)] += 1
            free[_domain(step, nodes[pod], level)] -= 1
    used = Counter(_domain(step, nodes[pod], level) for pod in pods)
    return sorted((free[each], count) for each, count in used.items())
