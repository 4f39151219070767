"""Which pods Kubernetes deletes when a Deployment's count falls, and the costs that steer it."""

from collections import Counter
from collections.abc import Collection, Container, Iterable
from typing import Final

from springtide.replicas.engine.deployment.pods import DeploymentPod

DRAINED_COST: Final = -1000
SERVING_COST: Final = 1000


def deletion_costs(pods: Iterable[DeploymentPod], victims: Container[str]) -> dict[str, int]:
    costs = {}
    for pod in pods:
        if pod.name in victims and pod.is_drained:
            costs[pod.name] = DRAINED_COST
        elif pod.name in victims and not pod.is_target:
            # An update takes a draining pod for available, so it must delete that before an endpoint.
            costs[pod.name] = 0
        else:
            costs[pod.name] = SERVING_COST if pod.is_ready else 0
    return costs


def count_removable(pods: Iterable[DeploymentPod], victims: Container[str]) -> int:
    """Return how many drained victims one ReplicaSet deletes before any other pod."""

    def is_removable(pod: DeploymentPod) -> bool:
        return pod.name in victims and pod.is_drained

    # As `ActivePodsWithRanks`. Its further rules are not ours to steer, so a tie counts against us.
    count = 0
    for pod in sorted(pods, key=lambda pod: (pod.stage, pod.cost, is_removable(pod))):
        if not is_removable(pod):
            break
        count += 1
    return count


def update_losses(pods: Collection[DeploymentPod], replicas: int) -> Counter[str]:
    """Return the most pods that each revision can lose if an update's count falls by one.

    As `scale` in the Deployment controller, the ReplicaSets shrink in proportion, whatever their
    pods cost. Members can read neither the strategy nor the ReplicaSets' ages, so this takes the
    worst case of both.
    """
    sizes = Counter(pod.revision for pod in pods)
    # A surge that is a percentage can shrink with the count, but not below one pod.
    deletions = (1, 2) if len(pods) - replicas > 1 else (1,)
    losses: Counter[str] = Counter()
    for count in deletions:
        for oldest in sizes:
            losses |= _share_out(count, sizes, oldest)
    return losses


def _share_out(deletions: int, sizes: Counter[str], oldest: str) -> Counter[str]:
    order = sorted(sizes, key=lambda revision: (-sizes[revision], revision != oldest))
    total = sizes.total()
    losses: Counter[str] = Counter()
    for revision in order:
        kept = int(sizes[revision] * (total - deletions) / total + 0.5)
        losses[revision] = min(sizes[revision] - kept, deletions - losses.total())
    losses[order[0]] += deletions - losses.total()
    return losses & sizes
