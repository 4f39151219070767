"""A cluster in which too many jobs wait for the list of `why` to check their advice."""

from tests.support.builders.device_holders import cloud_node, holder, waiting
from tests.support.builders.gpu_clusters import GPU, stored


def long_waiting_list():
    """Return four jobs that wait for the GPUs of a crashing pod."""
    crashing = holder("crashing", "h100-0", 8, main=waiting("CrashLoopBackOff"))
    jobs = [stored(f"train-{number}", {GPU: 8}) for number in range(4)]
    # The last one is a bare pod.
    for pod in jobs[:-1]:
        name = pod["metadata"]["name"]
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": f"job-{name}"}
        pod["metadata"]["ownerReferences"] = [owner | {"controller": True}]
    return {"kind": "List", "items": [cloud_node("h100-0", "p5.48xlarge", 8), crashing, *jobs]}
