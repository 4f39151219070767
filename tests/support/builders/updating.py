"""A full cluster in which the Deployment `w` is being updated beside the gang `train`."""

from springtide.model.gang import GANG_SCHEDULER
from tests.support.builders.applied import job, node, running, service, template

UPDATED = "2026-03-01T11:00:00Z"


def updating(replicas, *, old, new, **spec):
    """Return the objects. `old` and `new` have a letter for each pod of that revision.

    A pod is `r`eady, `l`oading, `t`erminating or `p`ending. Each bound pod fills a node.
    """
    training = job(name="train", parallelism=2)
    training["spec"]["template"]["spec"] |= {"schedulerName": GANG_SCHEDULER, "priority": 1}
    gang = {"springtide.io/gang": "train", "springtide.io/gang-min-size": "2"}
    training["spec"]["template"]["metadata"] = {"annotations": gang}
    objects = [node("a"), node("b"), *running(training, "ab")]
    for revision, states in (("old", old), ("new", new)):
        pods = template(image=f"app:{revision}", schedulerName=GANG_SCHEDULER, priority=1000)
        nodes = ["" if state == "p" else f"{revision}{i}" for i, state in enumerate(states)]
        deployment, replica_set, *pods = running(service(replicas, pods, **spec), nodes, revision)
        replica_set["spec"]["replicas"] = len(states.replace("t", ""))
        for pod, state in zip(pods, states, strict=True):
            if state == "l":
                pod["status"]["conditions"][0]["status"] = "False"
            elif state == "t":
                pod["metadata"]["deletionTimestamp"] = "2026-03-01T11:00:30Z"
        for item in (replica_set, *pods) if revision == "new" else ():
            item["metadata"]["creationTimestamp"] = UPDATED
        objects += [replica_set, *pods, *(node(name) for name in nodes if name)]
    return [*objects, deployment]
