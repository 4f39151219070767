"""Compares an answer of the executable with what the control plane then does.

| Command | A yes is false if | A no is false if |
| --- | --- | --- |
| `why` | a pod is rejected or stays pending | every pod is bound |
| `plan` | the same, on the planned nodes | every pod is bound with all groups at `maxSize` |
| `headroom` | fewer pods are bound than it counts | more are bound |
| `consolidate` | an eviction is refused or forbidden, or a replacement is not bound | a node that it keeps for lack of room or budget drains at once |

kube-scheduler breaks ties at random, so pods may stay pending by chance. Such a yes is tried again,
and is false if they do in every attempt. A no needs no second attempt: one success disproves it.
A doubt of `why` is needless if the job starts in every attempt.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from enum import StrEnum
from typing import NamedTuple

from tools.verification.api import Object, name_of
from tools.verification.clusters import NODE_PROTECTIONS
from tools.verification.features import POD_PROTECTIONS, SAFE_TO_EVICT
from tools.verification.node_agents import owner_kind
from tools.verification.scenario import Case, Cluster, Pool
from tools.verification.steering import Chooser, following, seeded, unsteered
from tools.verification.testbed import Outcome, Testbed

ATTEMPTS = 4
MAX_HEADROOM_PODS = 10
# The reasons for keeping a node that are predictions. The others are policy.
PREDICTED_BLOCKERS = ("NoPlaceToMovePods", "NotEnoughPdb")


class Verdict(StrEnum):
    AGREE = "agree"
    LISTED = "listed difference"
    FLAKY = "flaky"
    FALSE_YES = "false yes"
    FALSE_NO = "false no"
    FALSE_NEVER = "false never"
    INCOMPLETE = "incomplete"
    ERROR = "error"


class Response(NamedTuple):
    """A run of the executable. `report` is empty if it printed none."""

    exit_code: int
    report: Object
    stderr: str = ""


class Result(NamedTuple):
    """`starts` is set for a job of `why` that has started in every attempt."""

    verdict: Verdict
    is_yes: bool | None = None
    detail: str = ""
    starts: bool = False


class Failure(NamedTuple):
    """Why an attempt failed, and whether other choices of the scheduler could avoid that."""

    message: str
    is_certain: bool = True


Attempt = Callable[[Chooser], Failure | None]


@contextmanager
def applied(testbed: Testbed, case: Case) -> Iterator[None]:
    """Add the workloads that belong in a case's dump, on the same nodes each time."""
    with testbed.trial(starts_pods=case.is_applied):
        if case.is_applied:
            with testbed.steered(seeded(case.name)):
                testbed.apply(case.workloads)
        yield


def check(testbed: Testbed, cluster: Cluster, case: Case, response: Response) -> Result:
    """Check a response against the cluster that the testbed has built."""
    result = unanswered(response) or unknown(response)
    if result is None:
        return CHECKS[case.command](testbed, cluster, case, response)
    is_doubted = case.command == "why" and result.verdict is Verdict.INCOMPLETE
    if is_doubted and _always_starts(testbed, case):
        return result._replace(detail=f"needless: {result.detail}", starts=True)
    return result


def unanswered(response: Response) -> Result | None:
    """Return the result for a response that is neither a yes nor a no."""
    problems = response.report.get("problems", ())
    blocking = [problem["message"] for problem in problems if problem["isBlocking"]]
    if response.exit_code != 0 and blocking:
        return Result(Verdict.INCOMPLETE, detail=blocking[0])
    if response.exit_code not in (0, 1) or not response.report:
        return Result(Verdict.ERROR, detail=f"exit code {response.exit_code}: {response.stderr}")
    return None


def unknown(response: Response) -> Result | None:
    for job in response.report.get("jobs", ()):
        if job["verdict"] == "Unknown" and response.exit_code != 0:
            return Result(Verdict.INCOMPLETE, detail=job["answer"])
    return None


def _always_starts(testbed: Testbed, case: Case) -> bool:
    return all(_try_pods(testbed, case, {}) is None for _ in range(ATTEMPTS))


def _check_why(testbed: Testbed, _: Cluster, case: Case, response: Response) -> Result:
    if response.exit_code == 0:
        result = _check_yes(lambda chooser: _run_pods(testbed, case, {}, chooser))
        return result._replace(starts=result.verdict is Verdict.AGREE)
    result = _check_no(_try_pods(testbed, case, {}), "every pod is bound")
    return result._replace(starts=result.verdict is Verdict.FALSE_NO)


def _check_plan(testbed: Testbed, cluster: Cluster, case: Case, response: Response) -> Result:
    report, existing = response.report, list(testbed.nodes.values())
    if response.exit_code != 0:
        nodes = {
            f"{pool.name}-added-{index}": pool
            for pool in cluster.pools
            for index in range(pool.max_size - existing.count(pool))
        }
        failure = _try_pods(testbed, case, nodes)
        return _check_no(failure, "every pod is bound with all groups at maxSize")
    planned = [(group["name"], node) for group in report["groups"] for node in group["nodes"]]
    groups = {node["name"]: group for group, node in planned}
    # A plan lists only the nodes that get pods in the likely order.
    for group in report["groups"]:
        idle = group["sizeAfter"] - group["sizeBefore"] - len(group["nodes"])
        groups |= {f"{group['name']}-idle-{index}": group["name"] for index in range(idle)}
    nodes = _new_nodes(cluster, groups)
    if exceeded := _exceeded_size(cluster, [*existing, *nodes.values()]):
        return Result(Verdict.FALSE_YES, is_yes=True, detail=exceeded)
    placements = {fit["pod"]: fit["node"] for fit in report["fitting"]}
    placements |= {pod: node["name"] for _, node in planned for pod in node["pods"]}
    return _check_yes(lambda chooser: _run_pods(testbed, case, nodes, chooser), placements)


def _check_headroom(testbed: Testbed, _: Cluster, case: Case, response: Response) -> Result:
    shapes = response.report["asks"]
    if not shapes:
        return Result(Verdict.INCOMPLETE, detail="the manifest is not evaluated")
    predicted = shapes[0]["more"]
    workload = replace(case.workloads[0], replicas=min(predicted + 1, MAX_HEADROOM_PODS))
    for attempt in range(ATTEMPTS):
        with testbed.trial():
            (outcome,) = testbed.apply([workload])
        detail = f"{outcome.bound} pods are bound, not {predicted}. {outcome.failure}"
        if outcome.bound > predicted and not shapes[0]["isAtLeast"]:
            return Result(Verdict.FALSE_NO, predicted > 0, detail)
        if outcome.bound >= min(predicted, workload.replicas):
            return Result(Verdict.FLAKY if attempt else Verdict.AGREE, predicted > 0)
        if outcome.is_rejected:
            break
    return Result(Verdict.FALSE_YES, is_yes=True, detail=detail)


def _check_consolidate(testbed: Testbed, cluster: Cluster, _: Case, response: Response) -> Result:
    report = response.report
    removable = [node["name"] for node in report["removable"]]
    if not removable:
        blocked = [node["name"] for node in report["kept"] if node["reason"] in PREDICTED_BLOCKERS]
        if not blocked:
            return Result(Verdict.AGREE, is_yes=False)
        return _check_no(_drain_at_once(testbed, cluster, blocked[0]), f"{blocked[0]} drains")
    added = _new_nodes(cluster, {node["name"]: node["group"] for node in report["added"]})
    remaining = [pool for name, pool in (testbed.nodes | added).items() if name not in removable]
    violation = _exceeded_size(cluster, remaining) or _protection(testbed, cluster, removable)
    if violation:
        return Result(Verdict.FALSE_YES, is_yes=True, detail=violation)

    def attempt(chooser: Chooser) -> Failure | None:
        if testbed.is_drained:
            testbed.build(cluster)
        testbed.add_nodes(added)
        for name in removable:
            testbed.cordon(name)
        with testbed.steered(chooser):
            for node in report["removable"]:
                order = [move["pod"] for move in node["moves"] if node["needsOrder"]]
                if rejection := testbed.drain(node["name"], order=order):
                    # A replacement that is pending by chance also uses up its budget.
                    stranded = _first_failure(testbed.settle(testbed.running))
                    return Failure(rejection, is_certain=stranded is None)
            return _first_failure(testbed.settle(testbed.running))

    moves = {move["pod"]: move["node"] for node in report["removable"] for move in node["moves"]}
    return _check_yes(attempt, moves)


CHECKS = {
    "why": _check_why,
    "plan": _check_plan,
    "headroom": _check_headroom,
    "consolidate": _check_consolidate,
}


def _check_yes(attempt: Attempt, placements: dict[str, str] | None = None) -> Result:
    """Check a yes. Its `placements` are used only to explain why it is false."""
    failures: list[Failure] = []
    for _ in range(ATTEMPTS):
        failure = attempt(unsteered)
        if failure is None and not failures:
            return Result(Verdict.AGREE, is_yes=True)
        if failure is None:
            return Result(Verdict.FLAKY, is_yes=True, detail=failures[0].message)
        if failure.is_certain:
            return Result(Verdict.FALSE_YES, is_yes=True, detail=failure.message)
        failures.append(failure)
    detail = failures[0].message
    if placements and attempt(following(placements)) is None:
        detail = f"the placement works, but kube-scheduler chooses another: {detail}"
    return Result(Verdict.FALSE_YES, is_yes=True, detail=detail)


def _check_no(failure: Failure | None, success: str) -> Result:
    if failure is None:
        return Result(Verdict.FALSE_NO, is_yes=False, detail=success)
    return Result(Verdict.AGREE, is_yes=False, detail=failure.message)


def _run_pods(
    testbed: Testbed, case: Case, nodes: dict[str, Pool], chooser: Chooser
) -> Failure | None:
    with applied(testbed, case), testbed.steered(chooser):
        testbed.add_nodes(nodes)
        if not case.is_applied:
            return _first_failure(testbed.apply(case.workloads))
        # The dump has no trace of a workload that the API server rejected.
        return _first_failure(testbed.settle(list(filter(testbed.is_stored, case.workloads))))


def _try_pods(testbed: Testbed, case: Case, nodes: dict[str, Pool]) -> Failure | None:
    """Run the pods, unless a dry run spares the control plane that work."""
    rejections = () if case.is_applied else map(testbed.rejection, case.workloads)
    if rejection := next(filter(None, rejections), None):
        return Failure(rejection)
    return _run_pods(testbed, case, nodes, unsteered)


def _drain_at_once(testbed: Testbed, cluster: Cluster, name: str) -> Failure | None:
    if protection := _protection(testbed, cluster, [name]):
        return Failure(protection)
    testbed.cordon(name)
    if rejection := testbed.drain(name, retries=False):
        return Failure(rejection)
    return _first_failure(testbed.settle(testbed.running))


def _first_failure(outcomes: Sequence[Outcome]) -> Failure | None:
    failures = [Failure(item.failure, item.is_rejected) for item in outcomes if item.failure]
    return max(failures, key=lambda failure: failure.is_certain, default=None)


def _new_nodes(cluster: Cluster, groups: dict[str, str]) -> dict[str, Pool]:
    pools = {pool.name: pool for pool in cluster.pools}
    return {name: pools[group] for name, group in groups.items()}


def _exceeded_size(cluster: Cluster, nodes: list[Pool]) -> str:
    for pool in cluster.pools:
        if not pool.min_size <= (size := nodes.count(pool)) <= pool.max_size:
            return f"{pool.name} would have {size} nodes, not {pool.min_size} to {pool.max_size}"
    return ""


def _protection(testbed: Testbed, cluster: Cluster, nodes: list[str]) -> str:
    """Return what forbids removing one of these nodes, although the Eviction API allows it."""
    for name in nodes:
        metadata = cluster.node_patches.get(name, {}).get("metadata", {})
        if any(key in NODE_PROTECTIONS for key in metadata.get("annotations", ())):
            return f"{name} is protected by an annotation"
        for pod in testbed.pods(nodeName=name):
            annotations = pod["metadata"].get("annotations", {})
            if any(annotation in annotations.items() for annotation in POD_PROTECTIONS):
                return f"{name_of(pod)} is protected by an annotation"
            if owner_kind(pod) is None and annotations.get(SAFE_TO_EVICT) != "true":
                return f"{name_of(pod)} has no controller to replace it"
    return ""
