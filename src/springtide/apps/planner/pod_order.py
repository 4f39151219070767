"""The order in which pending pods get capacity. It never depends on their position in the input."""

from collections.abc import Container, Iterable

from springtide.model.pod import Pod


def queue_order(pods: Iterable[Pod], new: Container[str] = ()) -> list[Pod]:
    """Sort by priority, then age, then name; `new` are the uids of pods that do not exist yet."""

    def key(pod: Pod) -> tuple[object, ...]:
        age = pod.uid in new, not pod.created, pod.created
        # worker-2 comes before worker-10.
        name = pod.name.rstrip("0123456789"), len(pod.name), pod.name
        return -pod.spec.priority, *age, pod.namespace, *name

    return sorted(pods, key=key)
