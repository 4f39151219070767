"""Compares super-pod and multilevel placements with a recording.

The plugin chooses at random among equal domains and nodes, so placements are compared by footprint:
the number of candidates in each domain used, and the number of pods put there.
"""

from collections import Counter
from collections.abc import Iterator, Mapping

from springtide.model.gang_job import Job
from springtide.policies.gang.registry import policy_name
from tools.replay.npu_comparison import Step
from tools.replay.npu_world import Json


def compare(step: Step) -> Iterator[str]:
    """Yield the differences in the domains of the jobs that both sides placed."""
    jobs = {job.key: job for job in step.input.jobs}
    ours = {each.task.pod.name: each.node for each in step.result.assignments}
    theirs = _nodes(step.recorded)
    for key in dict.fromkeys(each.job for each in step.result.assignments):
        job = jobs[key]
        if not policy_name(job).endswith(("-sp", "multilevel")):
            continue
        stable = step.case["stable"][step.number]
        for fact in ("domains", "racks"):
            if key in stable.get(fact, ()):
                a, b = _footprint(step, job, ours, fact), _footprint(step, job, theirs, fact)
                if a != b:
                    yield f"{key} uses the {fact} {a}, recorded {b}"


def _nodes(session: Json) -> dict[str, str]:
    placed = session.get("placed", {})
    return {
        each["pod"]: placed[each["pod"]]["node"]
        for each in session.get("decisions", ())
        if each["pod"] in placed
    }


def _footprint(step: Step, job: Job, nodes: Mapping[str, str], fact: str) -> list[tuple[int, int]]:
    def domain(name: str) -> object:
        if policy_name(job) == "multilevel":
            return step.world.nodes[name]["labels"].get("huawei.com/topotree.superpodid")
        device = step.world.devices[name]
        return device["SuperPodID"], fact == "racks" and device["RackID"]

    pods = {task.pod.name for task in job.pending if task.count}
    offered = next(each["npuScores"] for each in step.recorded["decisions"] if each["pod"] in pods)
    free = Counter(map(domain, offered))
    # The candidates were recorded after the plugin's choices for earlier jobs; substitute ours.
    for pod, node in _nodes(step.recorded).items():
        if pod in pods:
            break
        if node not in offered:
            free[domain(node)] += 1
            free[domain(nodes[pod])] -= 1
    used = Counter(domain(nodes[pod]) for pod in pods)
    return sorted((free[each], count) for each, count in used.items())
