"""The order in which pending pods get capacity. It never depends on their position in the input."""

from collections import Counter
from collections.abc import Iterable, Sequence

from springtide.model.pod import Pod


def queue_order(pods: Iterable[Pod], new: Sequence[Pod]) -> list[Pod]:
    """Sort by priority, then age, then name.

    The `new` pods do not exist yet, so they are the youngest. Of their workloads of equal age, the
    one with fewer new pods goes first, so that one large job does not displace several small ones.
    """
    counts = Counter(pod.owner or pod.uid for pod in new)
    sizes = {pod.uid: counts[pod.owner or pod.uid] for pod in new}

    def key(pod: Pod) -> tuple[object, ...]:
        age = pod.uid in sizes, not pod.created, pod.created, sizes.get(pod.uid, 0)
        # worker-2 comes before worker-10.
        name = pod.name.rstrip("0123456789"), len(pod.name), pod.name
        return -pod.spec.priority, *age, pod.namespace, *name

    return sorted(pods, key=key)
