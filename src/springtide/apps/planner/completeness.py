"""Finds the objects that the input lacks, so that a partial result is never an all-clear."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from springtide.apps.planner.words import counted
from springtide.model.pod import Pod
from springtide.model.problem import Problem
from springtide.wire.documents import Input
from springtide.wire.k8s.foreign import CLAIM_VOLUMES, RESOURCE_CLAIMS

# Pod field -> its description, and the resources needed to evaluate it.
_NEEDED: Final = {
    CLAIM_VOLUMES: ("volume claims", "pvc,pv,storageclasses,csinodes"),
    RESOURCE_CLAIMS: (
        "device claims",
        "resourceclaims,resourceclaimtemplates,resourceslices,deviceclasses",
    ),
}


def is_complete(problems: Iterable[Problem]) -> bool:
    """Return whether no problem makes the result incomplete."""
    return not any(problem.is_blocking for problem in problems)


def missing_objects(found: Input, pods: Iterable[Pod]) -> Iterator[Problem]:
    """Yield a blocking problem for each set of objects that is needed to evaluate `pods`."""
    if not found.nodes and not found.groups:
        what = "node" if found.pods or found.manifests else "node and no pod"
        yield _missing("", f"No {what} was read.", "nodes,pods")
    affected: dict[str, list[Pod]] = defaultdict(list)
    # Claims from a manifest's templates do not exist yet, so no input could contain them.
    templated = {pod.key for pod in found.manifests if CLAIM_VOLUMES in pod.spec.fields}
    for pod in pods:
        for field in pod.spec.fields:
            if field != CLAIM_VOLUMES or pod.key not in templated:
                affected[field].append(pod)
    for field, (claims, resources) in _NEEDED.items():
        if users := affected.get(field):
            others = f" (and those of {counted(len(users) - 1, 'more pod')})" if users[1:] else ""
            cause = f"its {claims}{others} were not evaluated, because objects are missing."
            yield _missing(f"Pod/{users[0].key}", cause, resources)


def _missing(name: str, cause: str, resources: str) -> Problem:
    message = f"{cause} Add the output of `kubectl get {resources} -A -o json` to the input."
    return Problem(source="", object=name, message=message, is_blocking=True)
