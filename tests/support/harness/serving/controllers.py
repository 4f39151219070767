"""The controllers of a simulated Deployment and StatefulSet, with the default strategies."""

import math
from itertools import permutations


def max_surge(replicas):
    return math.ceil(replicas / 4)


class DeploymentController:
    """`_sizes` has the count of each ReplicaSet by its revision, which is also its age."""

    def __init__(self, workload):
        self._workload = workload
        self._replicas = workload.replicas
        self._sizes = {workload.revision: workload.replicas}

    def sync(self):
        workload = self._workload
        is_scaling = workload.replicas != self._replicas
        if is_scaling:
            self._sizes = self._sizes_at(workload.replicas, sorted(self._sizes))
            self._replicas = workload.replicas
        else:
            self._roll()
        for revision, size in self._sizes.items():
            pods = self._pods(revision)
            while len(pods) > size:
                workload.remove(pods.pop(0), is_scale_down=is_scaling)
            for _ in range(size - len(pods)):
                workload.create(f"chat-{workload.rng.getrandbits(32):08x}", revision)

    def pods_at_risk(self):
        """Return the pods that one replica less would delete, for any ages of the ReplicaSets."""
        pods = set()
        for by_age in permutations(revision for revision, size in self._sizes.items() if size):
            for revision, size in self._sizes_at(self._replicas - 1, by_age).items():
                pods.update(self._pods(revision)[::-1][size:])
        return pods

    def _sizes_at(self, replicas, by_age):
        """As `scale`: several ReplicaSets share a change in proportion, the largest first."""
        sizes = {revision: size for revision, size in self._sizes.items() if size}
        if len(sizes) <= 1:
            return dict.fromkeys(sizes or [self._workload.revision], replicas)
        before, after = (count + max_surge(count) for count in (self._replicas, replicas))
        change = after - sum(sizes.values())
        limit, age = (min, -1) if change > 0 else (max, 1)
        order = sorted(sizes, key=lambda revision: (-sizes[revision], age * by_age.index(revision)))
        for revision in order:
            if change:
                share = limit(int(sizes[revision] * after / before + 0.5) - sizes[revision], change)
                sizes[revision] += share
                change -= share
        sizes[order[0]] = max(0, sizes[order[0]] + change)
        return sizes

    def _roll(self):
        """As `rolloutRolling`: grow the new ReplicaSet, or else shrink the old ones."""
        sizes, new, replicas = self._sizes, self._workload.revision, self._replicas
        room = max(0, replicas + max_surge(replicas) - sum(sizes.values()))
        size = sizes.get(new, 0)
        sizes[new] = min(replicas, size + room)
        if sizes[new] != size or self._workload.is_paused:
            return
        ready = {revision: sum(pod.is_ready for pod in self._pods(revision)) for revision in sizes}
        old = sorted(sizes.keys() - {new})
        available_min = replicas - replicas // 4
        unready_max = sum(sizes[revision] for revision in old) + ready[new] - available_min
        ready_max = sum(ready.values()) - available_min
        for revision in old:
            count = max(0, min(unready_max, sizes[revision] - ready[revision]))
            sizes[revision] -= count
            unready_max -= count
        for revision in old:
            count = max(0, min(ready_max, sizes[revision]))
            sizes[revision] -= count
            ready_max -= count

    def _pods(self, revision):
        """As `ActivePodsWithRanks`: Pending pods go first, then unready, cheap and new ones."""
        pods = [pod for pod in self._workload.active if pod.revision == revision]
        return sorted(pods, key=lambda pod: (pod.has_gpu, pod.is_ready, pod.cost, -pod.created_s))


class StatefulSetController:
    """A parallel StatefulSet, whose operator deletes the pods of a release that was undone."""

    def __init__(self, workload):
        self._workload = workload

    def sync(self):
        workload = self._workload
        for pod in workload.active:
            is_undone = pod.revision in workload.broken_revisions - {workload.revision}
            if pod.index > workload.replicas or is_undone:
                workload.remove(pod, is_scale_down=not is_undone)
        for index in set(range(1, workload.replicas + 1)) - {pod.index for pod in workload.pods}:
            workload.create(f"chat-{index - 1}", workload.revision, index)
        old = [pod for pod in workload.pods if pod.revision != workload.revision]
        if old and all(pod.is_ready and not pod.is_terminating for pod in workload.pods):
            max(old, key=lambda pod: pod.index).delete()

    def pods_at_risk(self):
        """Return the pod that one replica less would delete."""
        return {pod for pod in self._workload.active if pod.index == self._workload.replicas}
