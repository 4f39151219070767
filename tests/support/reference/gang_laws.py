"""The laws that a gang scheduler keeps in a `History`, judged by counting slots.

Nothing here imports the product. The times are those that the manual promises.
"""

from collections import Counter

from tests.support.reference.gang_history import PULL_S

RELEASE_S = 60
LOST_RANK_S = 1200
STARVATION_S = 1800
NEAR_S = 120
UPDATE_S = 300
REACTION_S = 30


class Laws:
    """`broken` has the first breach of each law. With `waits_for_home`, the user asked to wait."""

    def __init__(self, history, *, waits_for_home):
        self.broken = {}
        self._history = history
        self._waits_for_home = waits_for_home
        self._since_s, self._before_s = {}, {}
        self._evicted = set()

    def check(self, binds, evictions, held):
        """Carry out a cycle's decisions. `held` has the nodes of `return-hold`, by job name."""
        history = self._history
        self._before_s, self._since_s = self._since_s, {}
        short = {job: self._age_s("short", job) for job in history.jobs if self._is_short(job)}
        for name, node in binds.items():
            assert self._free()[node] > 0, f"{node} has no room for {name}"
            history.bind(name, node)
        self._check_lost_ranks(binds, short, held)
        if evictions:
            self._check_eviction()
        for name in evictions:
            history.evict(name)
        for job in {history.pods[name].workload for name in evictions}:
            assert not self._running(job), f"{job.name} is split"
            self._evicted.add(job.name)
        self._check_inference()
        self._check_updates()
        self._check_holds(held)
        self._check_waits(short, held)

    def _check_waits(self, short, held):
        """A gang that fits waits no longer than its pull would take."""
        history = self._history
        waiting = [job for job in history.jobs if len(self._pending(job)) == job.size]
        waiting = [job for job in waiting if not job.is_gated]
        claimed = len(self._pending_inference())
        for job, age_s in short.items():
            if age_s <= LOST_RANK_S + job.grace_s:
                claimed += job.size - self._running(job)
        starved = [job for job in history.jobs if self._is_starved(job)]
        leaving = sum(pod.is_victim for pod in self._terminating())
        for job in waiting:
            room = self._room(job, held) - claimed
            others = [other for other in waiting if other is not job]
            # Another job may have been promised free room, together with that of the victims.
            is_promised = leaving and any(
                other.size <= self._room(other, held) + len(self._terminating()) for other in others
            )
            is_behind = any(other is not job for other in starved)
            is_behind |= any(self._has_earlier_turn(other, job) for other in history.jobs)
            is_asked = self._waits_for_home and job.name in held
            if job.size <= room and not (is_promised or is_behind or is_asked):
                self._limit("a gang that fits waits", job, PULL_S + REACTION_S)

    def _check_holds(self, held):
        """Room that its gang cannot use is released within a minute."""
        history, free = self._history, self._free()
        for job in history.jobs:
            if job.name not in held or len(self._pending(job)) < job.size:
                continue
            is_empty = all(free[node] == history.slots for node in held[job.name] if node in free)
            is_too_large = job.size > history.slots * len(free)
            if job.is_gated or is_too_large or (is_empty and not self._terminating()):
                self._limit("a hold outlasts its use", job, RELEASE_S)

    def _check_lost_ranks(self, binds, short, held):
        """A running gang that loses a rank gets room for it before another job does."""
        for name, node in binds.items():
            other = self._history.pods[name].workload
            if other.is_service or other in short:
                continue
            for job, age_s in short.items():
                if age_s >= LOST_RANK_S or node in self._barred(job, held):
                    continue
                own = sum(pod.workload is job for pod in self._terminating())
                if self._room(job, held) + own < job.size - self._running(job):
                    self._breach("a lost rank's room is given away", job)

    def _check_eviction(self):
        """No further gang is evicted while the victims within their grace period are enough."""
        pending, leaving = self._pending_inference(), self._terminating()
        services, free = self._history.services, self._free().total()
        unbound = [pod for service in services for pod in self._pending(service)]
        if len(unbound) <= free + sum(pod.is_victim for pod in leaving):
            self._breach("a further gang is evicted", unbound[0].workload)
        elif len(pending) <= free + sum(self._is_awaited(pod, unbound) for pod in leaving):
            self._breach("an update evicts a gang that it does not need", unbound[0].workload)

    def _check_updates(self):
        """Every update ends: unless it is broken or too large, it does not stand still."""
        history, free = self._history, self._free()
        replicas = [pod for service in history.services for pod in history.pods_of(service)]
        spare = history.slots * len(free) - sum(pod.node in free for pod in replicas)
        unbound = [pod for service in history.services for pod in self._pending(service)]
        is_freeing = any(self._is_awaited(pod, unbound) for pod in self._terminating())
        for service in history.services:
            pods = [pod for pod in history.pods_of(service) if not pod.deleted_s]
            old = sum(pod.revision != service.revision for pod in pods)
            is_loading = any(
                pod.node and not pod.is_ready for pod in pods if pod.revision == service.revision
            )
            if not old or spare <= 0 or is_loading or is_freeing:
                continue
            if self._age_s("update", service, service.revision, old) > UPDATE_S + REACTION_S:
                self._breach("an update does not end", service)

    def _check_inference(self):
        """Inference does not wait for a pod whose deadline is far away."""
        history, pending, free = self._history, self._pending_inference(), self._free()
        unbound = [pod for service in history.services for pod in self._pending(service)]
        awaited = sum(self._is_awaited(pod, unbound) for pod in self._terminating())
        can_evict = any(
            pod.is_running and pod.node in free and not pod.workload.is_service
            for pod in history.pods.values()
        )
        if len(pending) > awaited and (can_evict or free.total()):
            self._limit("inference waits", pending[0].workload, REACTION_S)

    def _is_awaited(self, pod, pending):
        now_s = self._history.now_s
        if pod.is_victim or pod.deadline_s - now_s <= NEAR_S:
            return True
        # With `maxUnavailable`, the user has allowed that the old pod goes first.
        is_update = any(p.workload is pod.workload and p.revision != pod.revision for p in pending)
        return is_update and (now_s - pod.deleted_s < UPDATE_S or self._are_services_available())

    def _are_services_available(self):
        return all(
            self._running(service) >= max(service.size - service.unavailable, 1)
            for service in self._history.services
            if self._pending(service)
        )

    def _has_earlier_turn(self, other, job):
        """An older gang that was evicted would fit, and only waits for its Job's back-off."""
        is_ahead = other.name in self._evicted and other.created_s <= job.created_s
        lacks_pods = not self._running(other) and len(self._pending(other)) < other.size
        return (
            is_ahead
            and lacks_pods
            and not other.is_suspended
            and other.size <= self._free().total()
        )

    def _is_starved(self, job):
        """It has waited for long, and would fit if the other jobs ended."""
        if not self._pending(job) or job.is_gated:
            return False
        history, free = self._history, self._free()
        replicas = [pod for service in history.services for pod in history.pods_of(service)]
        room = history.slots * len(free) - sum(p.is_running and p.node in free for p in replicas)
        return self._age_s("pending", job.name) >= STARVATION_S and job.size <= room

    def _is_short(self, job):
        return 0 < self._running(job) < job.size

    def _running(self, job):
        return sum(pod.is_running for pod in self._history.pods_of(job))

    def _pending(self, workload):
        return [pod for pod in self._history.pods_of(workload) if not pod.node]

    def _pending_inference(self):
        """Return as many pending pods of each service as may evict."""
        services = self._history.services
        return [pod for item in services for pod in self._pending(item)[: self._lacking(item)]]

    def _lacking(self, service):
        """A service needs its replicas, one more to update without a gap, and its available pods."""
        pods = [pod for pod in self._history.pods_of(service) if not pod.deleted_s]
        extra = 0 if service.unavailable else 1
        lacking = service.size + extra - self._running(service)
        for revision in {pod.revision for pod in pods}:
            earlier = [pod for pod in pods if pod.revision <= revision]
            ready = sum(pod.is_ready for pod in pods if pod.revision > revision)
            wanted = min(len(earlier), service.size - service.unavailable - ready)
            lacking = max(lacking, wanted - sum(pod.is_running for pod in earlier))
        return max(lacking, 0)

    def _terminating(self):
        free = self._free()
        return [pod for pod in self._history.pods.values() if pod.deleted_s and pod.node in free]

    def _free(self):
        """Return the free slots of each node that takes pods."""
        history = self._history
        used = Counter(pod.node for pod in history.pods.values())
        nodes = (name for name, node in history.nodes.items() if not node.is_cordoned)
        return Counter({name: history.slots - used[name] for name in nodes})

    def _barred(self, job, held):
        return {node for nodes in held.values() for node in nodes} - set(held.get(job.name, ()))

    def _room(self, job, held):
        barred = self._barred(job, held)
        return sum(slots for node, slots in self._free().items() if node not in barred)

    def _age_s(self, *key):
        """Return for how long every cycle has asked this."""
        self._since_s[key] = self._before_s.get(key, self._history.now_s)
        return self._history.now_s - self._since_s[key]

    def _limit(self, law, workload, limit_s):
        if self._age_s(law, workload) > limit_s:
            self._breach(law, workload)

    def _breach(self, law, workload):
        if law not in self.broken:
            self._history.note(f"BROKEN for {workload.name}: {law}")
            self.broken[law] = "\n".join(self._history.log)
