"""Replays the Ascend plugin's recorded sessions through the gang scheduling cycle.

Volcano breaks ties at random, so the recorded node is taken where it ties with ours. After each
step the cluster adopts the recorded decisions, and the next step starts from the same state.
"""

import numpy as np

from springtide.engine.gang_scheduler.cycle import GangScheduler, Purpose
from springtide.engine.gang_scheduler.session import GangPolicy, Session
from springtide.model.columns import Float64
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import Job, Task
from springtide.policies.gang.ordinary import OrdinaryPolicy
from springtide.policies.gang.registry import policy_for
from tools.replay import npu_topology
from tools.replay.npu_cluster import Json, RecordedCluster
from tools.replay.npu_comparison import Step, compare, skip_reason


class _RecordedTies(OrdinaryPolicy, frozen=True, kw_only=True):
    """The ordinary policy with the recorded choice among equal nodes. It compares candidates."""

    decisions: Json
    differences: list[str]

    def choose(self, session: Session, job: Job, task: Task, scores: Float64) -> None:
        decision, names = self.decisions.get(task.pod.name, {}), session.ledger.names
        if node := decision.get("node"):
            recorded, row = decision["npuScores"], session.ledger.rows[node]
            feasible = {names[i] for i in np.flatnonzero(np.isfinite(scores))}
            # With previous nodes, the plugin places ranks in another order.
            if feasible != recorded.keys() and not session.preference(job).rows:
                self.differences.append(
                    f"{task.pod.name} fits {feasible}, recorded {set(recorded)}"
                )
            is_tie = (
                scores[row] == scores.max()
                or recorded.get(names[scores.argmax()]) == recorded[node]
            )
            if is_tie and node in feasible:
                scores[row] = np.inf
        super().choose(session, job, task, scores)


def replay(case: Json) -> tuple[list[str], str]:
    """Return a scenario's unexplained differences, and the rule that explains any others.

    The plugin tries pods in a random order, so any one recorded outcome may match.
    """
    results = []
    for outcome in case["outcomes"]:
        if (result := _replay_outcome(case, outcome["sessions"])) == ([], ""):
            return result
        results.append(result)
    return min(results, key=lambda result: bool(result[0]))


def _replay_outcome(case: Json, sessions: list[Json]) -> tuple[list[str], str]:
    cluster, decisions, differences = RecordedCluster(case), Json(), list[str]()

    def with_recorded_ties(job: Job, config: GangConfig) -> GangPolicy:
        policy = policy_for(job, config)
        if not isinstance(policy, OrdinaryPolicy):
            return policy
        return _RecordedTies(
            policy.name, policy.chips, decisions=decisions, differences=differences
        )

    scheduler, now_s, skipped = GangScheduler(with_recorded_ties, Purpose.LIVE), 0, ""
    has_new_pods = True
    for index, script in enumerate(case["steps"]):
        recorded = sessions[index]
        if has_new_pods and script.get("changes"):
            scheduler.history.observe(cluster.snapshot()[0], now_s, cluster.nodes)
        now_s += script.get("after", 20)
        for change in script.get("changes", ()):
            cluster.apply(change)
        gang_input, tables, _ = snapshot = cluster.snapshot()
        if "victimsFor" in script:
            with scheduler.session(*snapshot, now_s=now_s) as session:
                return _replay_victims(session, script["victimsFor"], recorded)
        decisions.clear()
        decisions.update({entry["pod"]: entry for entry in recorded.get("decisions", ())})
        result = scheduler.run_cycle(*snapshot, now_s=now_s)
        step = Step(case, index, recorded, cluster, gang_input, tables.ledger, result)
        if violations := npu_topology.violations(step):
            return violations, ""
        differences += compare(step) or npu_topology.compare(step)
        if differences and not (skipped := skip_reason(step) or npu_topology.skip_reason(step)):
            return [f"step {index}: {'; '.join(differences)}"], ""
        differences.clear()
        cluster.adopt(recorded)
        has_new_pods = "placed" in recorded
    return [], skipped


def _replay_victims(session: Session, name: str, recorded: Json) -> tuple[list[str], str]:
    """Check that the plugin's victims make the pod fit, and that none are needed or help elsewhere.

    We choose victims by gang instead of by card, so the sets themselves are not compared.
    """
    job = session.jobs[f"default/{name}"]
    preempts = recorded.get("chipsPerCard") and isinstance(session.policy(job), OrdinaryPolicy)
    pods = [task.pod for other in session.jobs.values() for task in other.running]
    candidates = session.evaluate(job, job.pending[0])
    differences, skipped = [], ""
    for node, victims in (item for entry in recorded["victims"].values() for item in entry.items()):
        row = session.ledger.rows[node]
        if candidates.fits(row):
            continue
        with session.trial():
            for pod in pods:
                if not victims or pod.name in victims:
                    session.release(pod.uid)
            rejection = candidates.rejection(row)
        if bool(rejection) != bool(victims):
            continue
        if not (victims or preempts):
            skipped = "the plugin cannot preempt for this policy"
        elif victims and job.is_distributed and session.input.npu_nodes[node].network_unhealthy:
            skipped = "the plugin frees chips whose network is down"
        else:
            differences.append(f"{node} after evictions: {rejection or 'fits'}, recorded {victims}")
    return differences, skipped
