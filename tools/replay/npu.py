"""Replays the Ascend plugin's recorded sessions through the gang scheduling cycle.

Volcano breaks ties at random, so the recorded node is taken if it is among our best ones. After
each step the cluster adopts the recorded decisions, and the next step starts from the same state.
"""

from collections.abc import Iterator

from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.engine.gang_scheduler.policy import GangPolicy
from springtide.engine.gang_scheduler.session import Session
from springtide.model.columns import Float64
from springtide.model.gang_job import CycleResult, GangConfig, GangInput, Job, Task, WaitReason
from springtide.model.ledger import Ledger
from springtide.policies.gang.ordinary import OrdinaryPolicy
from springtide.policies.gang.registry import policy_for
from springtide.wire.ascend.pods import pod_annotations
from tools.replay.npu_world import Json, World, resource_of

_INVALID = {WaitReason.INVALID, WaitReason.NOT_ENOUGH_PODS}


class _RecordedTies(OrdinaryPolicy, frozen=True, kw_only=True):
    """The ordinary policy with the recorded choice among equal nodes."""

    nodes: dict[str, str]

    def choose(self, session: Session, job: Job, task: Task, scores: Float64) -> None:
        row = session.ledger.rows.get(self.nodes.get(task.pod.name, ""))
        if row is not None:
            scores[row] += 1e-6
        super().choose(session, job, task, scores)


def replay(case: Json) -> tuple[list[str], str]:
    """Return the differences of a scenario, and the rule that excuses any others."""
    world, chosen = World(case), dict[str, str]()

    def with_recorded_ties(job: Job, config: GangConfig) -> GangPolicy:
        policy = policy_for(job, config)
        if isinstance(policy, OrdinaryPolicy):
            return _RecordedTies(policy.name, policy.chips, nodes=chosen)
        return policy

    scheduler, now_s = GangScheduler(with_recorded_ties), 0
    scheduler.history.observe(world.snapshot()[0], now_s)
    for index, step in enumerate(case["steps"]):
        recorded = case["outcomes"][0]["sessions"][index]
        now_s += step.get("after", 20)
        for change in step.get("changes", ()):
            world.apply(change)
        gang_input, tables, classifier = world.snapshot()
        if "victimsFor" in step:
            continue
        chosen.update({each["pod"]: each.get("node", "") for each in recorded.get("decisions", ())})
        result = scheduler.run_cycle(gang_input, tables, classifier, now_s=now_s)
        differences = list(_compare_sets(recorded, result))
        if not differences and "superPods" not in recorded:
            differences += _compare_placements(recorded, result, world, gang_input, tables.ledger)
        if differences:
            return [f"step {index}: {'; '.join(differences)}"], ""
        world.adopt(recorded)
        if recorded.get("placed") and index + 1 < len(case["steps"]):
            scheduler.history.observe(world.snapshot()[0], now_s)
    return [], ""


def _compare_sets(recorded: Json, result: CycleResult) -> Iterator[str]:
    ours = {
        "invalid": {key for key, each in result.waiting.items() if each.reason in _INVALID},
        "placed": {each.task.pod.name for each in result.assignments},
        "deletedPods": {each.task.pod.name for each in result.evictions if each.is_forced},
        "evicted": {each.task.pod.name for each in result.evictions if not each.is_forced},
    }
    for fact, names in ours.items():
        if names != set(recorded.get(fact, ())):
            yield f"{fact} {sorted(names)}, recorded {sorted(recorded.get(fact, ()))}"


def _compare_placements(
    recorded: Json, result: CycleResult, world: World, gang_input: GangInput, ledger: Ledger
) -> Iterator[str]:
    jobs = {job.key: job for job in gang_input.jobs}
    for each in result.assignments:
        name = each.task.pod.name
        placed = recorded["placed"][name]
        if each.node != placed["node"]:
            yield f"{name} on {each.node}, recorded {placed['node']}"
            return
        npu, node = gang_input.npu_nodes.get(each.node), ledger.nodes[each.holding.row]
        ours = pod_annotations(jobs[each.job], each, npu, node)
        resource = resource_of(world.pods[name])
        chips = placed.get("annotations", {}).get(resource, placed.get("chips", ""))
        if set(ours.get(resource, "").split(",")) != set(chips.split(",")):
            yield f"{name} has {ours.get(resource)}, recorded {chips}"
            return
