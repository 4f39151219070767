"""The device scheduler behind the extender's endpoints."""

from collections import ChainMap
from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from springtide.base.annotations import NODE, NODE_LOCK
from springtide.engine.devices.family import DeviceFamily, NodeLockSpec
from springtide.engine.devices.stock_plugins import WholeDevices, hami_plugin_family
from springtide.engine.devices.unsupported import unsupported_error
from springtide.engine.extender import admission, events
from springtide.engine.extender.allocations import AllocationStore
from springtide.engine.extender.bind_checks import BindChecks
from springtide.engine.extender.bind_delays import BindDelays
from springtide.engine.extender.bind_queues import BindQueues, FinishedBinds
from springtide.engine.extender.binding import BindPolicy, BindState
from springtide.engine.extender.candidates import NodeCandidates
from springtide.engine.extender.combined_binding import CombinedBindings
from springtide.engine.extender.commands import (
    AnswerBind,
    Command,
    CommandResult,
    Commands,
    PatchNode,
)
from springtide.engine.extender.eviction_policy import EvictionPolicy
from springtide.engine.extender.filter import DeviceFilter
from springtide.engine.extender.kubelet_admissions import KubeletAdmissions, is_admitted
from springtide.engine.extender.node_cache import CachedNode, NodeCache
from springtide.engine.extender.node_lock import LockOwner, is_own
from springtide.engine.extender.node_selection import NodePicker
from springtide.engine.extender.nominations import Nominations
from springtide.engine.extender.preemption import EVICTION, DevicePreemption
from springtide.engine.extender.quota_cache import QuotaCache
from springtide.engine.extender.reservations import LOOKUP, PodTracker
from springtide.engine.extender.results import AdmissionDecision, FilterDecision, SubmittedPod
from springtide.engine.extender.retries import PodRetries
from springtide.engine.extender.settings import DeviceSchedulerSettings
from springtide.engine.extender.stray_grants import StrayGrants
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.device_classes import DeviceClassifier
from springtide.engine.placement.policy import PolicyTable
from springtide.model.device import DeviceGrant
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.placement_hint import AWAITING_PLANNED_NODE, active_hint
from springtide.model.pod import Pod, PodSpec
from springtide.model.quotas import NamespaceLimits, NamespaceQuota

LOG_MAX = 1_000_000
LOG_KEPT = 100_000
"""Change log entries kept after truncation, for tables that are rarely read."""

SUPERSEDED = "the bind was cancelled because the pod is being scheduled again"

BindProgress = tuple[list[Command], FinishedBinds]


class DeviceScheduler:
    """The devices and allocations of one cluster. Single-threaded, without I/O or a clock.

    Times are Unix seconds. A follower processes all events but issues no writes. `is_entitled`
    turns false when the lease expires by the clock, which may precede the change of `is_leading`.
    Pods with unwritten reservations are then no longer bound.
    """

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        settings: DeviceSchedulerSettings,
        *,
        policies: PolicyTable | None = None,
    ) -> None:
        """Start empty. `policies` are available in addition to the families' built-in ones."""
        assert settings.writes_at_bind or not settings.leaves_choice, (
            "leaves_choice requires writes_at_bind"
        )
        self.families = families
        self.settings = settings
        self.is_leading = True
        self.is_entitled = True
        self.ledger = Ledger()
        self.allocations = AllocationStore(self.ledger, families)
        self.pods = PodTracker(families, settings, self.allocations)
        self._stray_grants = StrayGrants(self.pods, self.allocations)
        self.nodes = NodeCache(families, settings, self.allocations)
        self.picker = NodePicker(self.ledger, families, policies)
        self._candidates = NodeCandidates(self.picker, self.pods)
        candidates = self._candidates if settings.leaves_choice else None
        self._filter = DeviceFilter(
            families,
            self.picker,
            self.pods,
            candidates=candidates,
            records_success=settings.records_success,
        )
        self._classes = DeviceClassifier(
            families, self.ledger, has_stock_nodes=self.nodes.has_stock_nodes
        )
        self._whole = WholeDevices(families)
        self._quota_cache = QuotaCache(families)
        self._unsupported = settings.unsupported_resources
        self.nominations = Nominations(self.allocations)
        self._retries = PodRetries(self.picker, self._classes, self.nominations)
        self.eviction_policy = EvictionPolicy(self.pods, self.allocations, settings)
        self.preemption = DevicePreemption(
            self.picker.tables,
            self._classes,
            policy=self.eviction_policy,
            nominations=self.nominations,
            retries=self._retries,
        )
        self._uid_by_key: dict[LockOwner, str] = {}
        self._key_by_uid: dict[str, LockOwner] = {}
        self._left_locks: dict[str, str] = {}
        self._checks = BindChecks(self.pods, self.allocations, is_leader=self._may_write)
        self._combined = CombinedBindings(
            is_enabled=settings.annotates_in_binding and settings.writes_at_bind
        )
        self.admissions = KubeletAdmissions()
        policy = BindPolicy(
            lock_timeout_s=settings.lock_timeout_s,
            is_alive=self._is_owner_alive,
            is_reserved_elsewhere=self._is_reserved_elsewhere,
            is_allocating=self._is_allocating,
            is_admitted=self._is_owner_admitted,
            bind_error=self._checks.check_still_valid,
            pod_version=self._combined_version,
            awaited_pod=self.admissions.awaited,
            is_paused=self._is_paused,
        )
        self._queues = BindQueues(self.nodes, policy, self._on_bound)
        self._delays = BindDelays(
            self.nodes, self._queues, self.admissions, timeout_s=settings.single_wait_s
        )
        self.picker.congested = ChainMap(self._delays.congested, self.nodes.miscounted)

    # Informer events

    def update_node(self, node: Node, *, now_s: float, version: str = "") -> Commands:
        """Handle a node add or update; `version` is its resource version."""
        annotations = self.nodes.update(node, version=version, now_s=now_s)
        progress = self._queues.on_lock_change(node.name, now_s=now_s)
        return (*self._patch_node(node.name, annotations), *self._advance_binds(progress))

    def delete_node(self, name: str, *, now_s: float) -> Commands:
        self.nodes.forget(name)
        self.admissions.forget_node(name)
        self._delays.forget_node(name)
        self._left_locks.pop(name, None)
        return self._advance_binds(self._queues.on_lock_change(name, now_s=now_s))

    def update_pod(self, pod: Pod, *, now_s: float, version: str = "") -> Commands:
        if not pod.node_name:
            return self._update_pod(pod, version, now_s=now_s)
        warnings = self._expect_admission(pod, now_s=now_s)
        # A failure pauses the node before the pod's end can start the next bind.
        is_report = is_admitted(pod) and self.admissions.on_admitted(pod)
        returned = self._on_admitted(pod, now_s=now_s) if is_report else ()
        commands = self._update_pod(pod, version, now_s=now_s)
        if is_report:
            commands += self._advance_binds(self._queues.on_lock_change(pod.node_name, now_s=now_s))
            self._delays.refresh(pod.node_name, now_s=now_s)
        return (*warnings, *returned, *commands)

    def _update_pod(self, pod: Pod, version: str, *, now_s: float) -> Commands:
        is_new = pod.uid not in self.allocations
        if pod.is_finished:
            self._record_left_lock(pod.uid)
        commands = self.pods.update(pod, now_s=now_s)
        self._stray_grants.on_updated(pod)
        if is_new and pod.uid in self.pods.bound:
            # After a restart, and in a follower, policies learn the demand from bound pods.
            self.picker.observe(self.class_of(pod))
        self.nodes.set_plugin(pod.uid, pod.node_name, hami_plugin_family(pod))
        if pod.is_finished:
            return (*self._if_leading(commands), *self._on_pod_ended(pod.uid, now_s=now_s))
        if pod.node_name or pod.is_terminating:
            self.preemption.forget(pod.uid)
        if pod.is_terminating:
            self.eviction_policy.mark_leaving(pod.uid, now_s=now_s)
        if pod.uid in self.pods.pending or pod.uid in self.allocations:
            self._index_pod(pod)
        return self._if_leading((*commands, *self._combined.on_pod(pod, version)))

    def delete_pod(self, uid: str, *, now_s: float) -> Commands:
        """Handle a pod that was deleted or is missing from a relist."""
        bound = self.pods.bound.get(uid)
        self._record_left_lock(uid)
        self.pods.forget(uid)
        self._stray_grants.on_deleted(uid, bound, was_admitted=uid not in self.admissions)
        self.admissions.on_deleted(uid, now_s=now_s)
        self.nodes.set_plugin(uid, "", "")
        return self._on_pod_ended(uid, now_s=now_s)

    def update_quota(self, quota: NamespaceQuota) -> None:
        if self._quota_cache.update(quota):
            self.set_quota_limits(self._quota_cache.limits())

    def delete_quota(self, namespace: str, name: str) -> None:
        if self._quota_cache.forget(namespace, name):
            self.set_quota_limits(self._quota_cache.limits())

    def lead(self, *, is_leading: bool, now_s: float) -> Commands:
        """Handle a change of leadership."""
        self.is_leading = is_leading
        return self._recheck_health(self.nodes.all(), now_s=now_s) if is_leading else ()

    def tick(self, *, now_s: float) -> Commands:
        """Process timeouts. Call about once a second; the interval is their resolution."""
        changes = self.ledger.changes
        if changes.position - changes.start > LOG_MAX:
            changes.discard(changes.position - LOG_KEPT)
        self.admissions.expire(now_s=now_s)
        handshakes = self._recheck_health(self.nodes.overdue(now_s), now_s=now_s)
        expired = self._if_leading(self.pods.expire(now_s=now_s))
        binds = self._advance_binds(self._queues.tick(now_s=now_s))
        self._delays.refresh_all(now_s=now_s)
        commands = (*handshakes, *expired, *binds, *self.pods.lookups(now_s=now_s))
        if not self._may_write():
            return commands
        return (*commands, *self.preemption.tick(now_s=now_s), *self._retries.wake(now_s=now_s))

    # Requests

    def filter(self, pod: Pod, names: Sequence[str], *, now_s: float) -> FilterDecision:
        """Reserve devices on the best node or, with `leaves_choice`, list the feasible nodes."""
        pod_class = self.class_of(pod)
        unsupported = unsupported_error(pod, self._unsupported)
        if not pod_class.device_requests and pod_class.rejection is None and not unsupported:
            self.pods.record_filtered(pod, now_s=now_s)
            return FilterDecision(passes=True)
        entry = self.allocations.get(pod.uid)
        if entry is not None and not pod.node_name and pod.uid not in self.pods.reservations:
            # The caller's view is stale. Do not release the devices of a bound pod.
            return FilterDecision(error=f"pod {pod.key} is already bound to node {entry.node}")
        if self._queues.is_in_flight(pod.uid):
            return FilterDecision(error=f"pod {pod.key} is already being bound")
        self.pods.release(pod, now_s=now_s)
        cancelled = self._advance_binds(self._queues.cancel(pod.uid, SUPERSEDED, now_s=now_s))
        self._index_pod(pod)
        if unsupported:
            return replace(self._filter.reject(pod, names, unsupported), commands=cancelled)
        return replace(self._filter_devices(pod, pod_class, names, now_s), commands=cancelled)

    def _filter_devices(
        self, pod: Pod, pod_class: PodClass, names: Sequence[str], now_s: float
    ) -> FilterDecision:
        hint = active_hint(pod, now_s) if pod_class.rejection is None else None
        if hint and not (hint.node in names and self.picker.has_devices(hint.node, pod_class)):
            # Capacity is on its way, so nothing is preempted for this pod.
            self.preemption.on_accepted(pod.uid)
            if hint.node:
                self._retries.add(pod, [hint.node])
            return self._filter.reject(pod, names, AWAITING_PLANNED_NODE)
        with self.nominations.applied_to(pod):
            result = self._filter.filter(pod, pod_class, names, now_s=now_s, hint=hint)
        if result.refusals and pod_class.rejection is None:
            self.preemption.on_rejected(pod, names, now_s=now_s)
        else:
            self.preemption.on_accepted(pod.uid)
        return result

    def preempt(
        self, pod: Pod, victims: Mapping[str, Collection[str]], *, now_s: float
    ) -> list[str]:
        """Return the nodes on which kube-scheduler may evict its victims, given by node and UID."""
        pod_class = self.class_of(pod)
        if pod_class.rejection is not None or unsupported_error(pod, self._unsupported):
            return []
        if not pod_class.device_requests:
            return list(victims)
        if hint := active_hint(pod, now_s):
            # The pod waits for its planned node, so victims elsewhere would be evicted in vain.
            victims = {node: uids for node, uids in victims.items() if node == hint.node}
        return self.preemption.review(pod, victims, now_s=now_s)

    def prioritize(self, pod: Pod, names: Sequence[str], *, most: int) -> dict[str, int]:
        """Score the nodes from 0 to `most`, which only the best nodes get."""
        reserved = self.pods.reservations.get(pod.uid)
        if reserved is not None:
            return {name: most if name == reserved.node else 0 for name in names}
        pod_class = self.class_of(pod)
        if not pod_class.device_requests or pod_class.rejection is not None:
            return dict.fromkeys(names, 0)
        return self._candidates.scores(pod_class, names, max_score=most)

    def roll_back(self, uid: str) -> Commands:
        """Roll back a reservation whose patch failed, and clear any that is on the pod."""
        self.pods.dismiss(uid)
        pod = self.pods.pending.get(uid)
        return () if pod is None else self._if_leading(self.pods.clear(pod))

    def bind(self, *, uid: str, namespace: str, name: str, node: str, now_s: float) -> Commands:
        """Start a bind. Its `AnswerBind` is among these commands or later ones."""
        # 1. Respond to repeated calls first. The failures below release the pod's reservation,
        # which a bind in progress still needs.
        pod = self.pods.pending.get(uid)
        if pod is None or (uid in self.allocations and uid not in self.pods.reservations):
            return self._respond_not_pending(uid, name, node)
        if uid in self._queues:
            return (AnswerBind(uid=uid, error=f"pod {pod.key} is already being bound"),)
        if node not in self.nodes:
            event = events.binding_failed(pod, f"failed to get node {node}")
            return self._fail_bind(pod, f'node "{node}" not found', event)
        # 2. Check or make the reservation first, so that a pod without devices to use takes no lock.
        has_devices = self._requests_devices(pod)
        error = self._prepare_bind(pod, node, has_devices=has_devices, now_s=now_s)
        locks = self._locks_of(pod)
        if has_devices and not locks:
            # Other binds are checked once they hold their locks.
            error = error or self._checks.check_still_valid(uid)
        if error:
            return self._fail_bind(pod, error, events.binding_failed(pod, error))
        # 3. Pin the reservation, so that it does not expire while the bind waits for a lock.
        writes = self.pods.begin_binding(uid) if has_devices else None
        wait_s = self.settings.lock_wait_s if pod.gang_links else self.settings.single_wait_s
        bind = BindState(
            uid=uid,
            namespace=namespace,
            name=name,
            node=node,
            locks=locks,
            started_s=now_s,
            deadline_s=now_s + wait_s,
            annotations={} if writes is None else writes.annotations,
            labels={} if writes is None else writes.labels,
            is_plain=has_devices and self.pods.reservations[uid].is_plain,
            containers=sum(map(bool, self._grants_of(uid))),
        )
        # 4. Start the bind, or queue it behind those that need the same node lock. `outcome`
        # continues it.
        commands = self._advance_binds(self._queues.begin(bind, now_s=now_s))
        self._delays.refresh(node, now_s=now_s)
        return commands

    def outcome(self, bind: str, outcome: CommandResult, *, now_s: float) -> Commands:
        """Handle the result of the last command issued under this key."""
        if bind in self._queues:
            return self._advance_binds(self._queues.on_result(bind, outcome, now_s=now_s))
        if bind.startswith(EVICTION):
            uid = bind.removeprefix(EVICTION)
            return self.preemption.on_result(uid, outcome, may_evict=self._may_write(), now_s=now_s)
        uid = bind.removeprefix(LOOKUP)
        return self.delete_pod(uid, now_s=now_s) if self.pods.is_obsolete(uid, outcome) else ()

    def admit(self, submitted: SubmittedPod) -> AdmissionDecision:
        """Mutate or deny a pod."""
        return admission.admit(
            submitted,
            self.families,
            self.settings,
            quotas=self.ledger.quotas,
            nodes=self.nodes,
            whole=self._whole.model(submitted.pod),
        )

    def class_of(self, pod: Pod) -> PodClass:
        return self._classes.classify(pod)

    def quotas(self) -> tuple[NamespaceQuota, ...]:
        return self._quota_cache.all()

    # Binding

    def _is_reserved_elsewhere(self, owner: LockOwner, node: str) -> bool:
        """Return whether an unbound pod has no use for the node lock that names it."""
        if node in self._left_locks and self._left_locks[node] == self._lock_on(node):
            return True
        reserved = self.pods.reservations.get(self._uid_by_key.get(owner, ""))
        return reserved is not None and reserved.node != node

    def _is_owner_alive(self, owner: LockOwner, node: str) -> bool:
        """Return whether a lock owner exists and may still need this node."""
        uid = self._uid_by_key.get(owner)
        if uid is None or self._is_reserved_elsewhere(owner, node):
            return False
        entry = self.allocations.get(uid)
        return uid in self.pods.pending or entry is None or entry.node in {"", node}

    def _is_allocating(self, owner: LockOwner, node: str) -> bool:
        return self.pods.is_allocating(self._uid_by_key.get(owner, ""), node)

    def _is_owner_admitted(self, owner: LockOwner, node: str) -> bool:
        pod = self.pods.bound.get(self._uid_by_key.get(owner, ""))
        return pod is not None and pod.node_name == node and bool(pod.started)

    def _is_paused(self, node: str, now_s: float) -> bool:
        return self._delays.is_paused(node, now_s)

    def _lock_on(self, node: str) -> str:
        cached = self.nodes.get(node)
        return cached.locks.get(NODE_LOCK, "") if cached else ""

    def _record_left_lock(self, uid: str) -> None:
        """Remember the lock of a pod that ends, so that no later pod of its name inherits it."""
        entry, key = self.allocations.get(uid), self._key_by_uid.get(uid)
        if entry and key and is_own(lock := self._lock_on(entry.node), key):
            self._left_locks[entry.node] = lock

    def _on_bound(self, bind: BindState, now_s: float) -> None:
        """Expect the pod's admission now: the lock's release may be seen before the bound pod."""
        pod = self.pods.pending.get(bind.uid)
        if pod is not None and bind.locks:
            self.admissions.expect(pod, bind.node, has_allocation=True, now_s=now_s)
        if bind.locks:
            self._delays.on_bound(bind, now_s=now_s)

    def _expect_admission(self, pod: Pod, *, now_s: float) -> Commands:
        """Expect a bound pod's admission, and warn once if it has no allocation."""
        if is_admitted(pod) or pod.uid in self.admissions or not self._requests_devices(pod):
            return ()
        has_allocation = NODE in pod.annotations
        self.admissions.expect(pod, pod.node_name, has_allocation=has_allocation, now_s=now_s)
        # A pod with a reservation gets a more specific warning from the tracker.
        is_stray = (
            not has_allocation
            and pod.uid not in self.pods.reservations
            and self.picker.has_devices(pod.node_name)
        )
        return self._if_leading((events.bound_without_allocation(pod),)) if is_stray else ()

    def _on_admitted(self, pod: Pod, *, now_s: float) -> Commands:
        """Handle the kubelet's first report on a pod; a failed allocation returns the queued binds."""
        if NODE not in pod.annotations:
            # A stray pod fails on a healthy node too.
            return ()
        self._delays.on_admitted(pod, now_s=now_s)
        if not pod.has_failed_allocation:
            return ()
        error = (
            f"an allocation has just failed on node {pod.node_name}; the pod will be rescheduled"
        )
        return tuple(
            command
            for bind in reversed(self._queues.queued(pod.node_name))
            for command in self._advance_binds(self._queues.cancel(bind.uid, error, now_s=now_s))
        )

    def _grants_of(self, uid: str) -> list[tuple[DeviceGrant, ...]]:
        """Return a pod's grants for each family and container."""
        entry = self.allocations.get(uid)
        return [grants for item in entry.allocations for grants in item.containers] if entry else []

    def _combined_version(self, uid: str) -> str:
        has_mig = any(grant.mig_placement for grants in self._grants_of(uid) for grant in grants)
        return self._combined.version(uid, has_mig=has_mig)

    def _requests_devices(self, pod: Pod) -> bool:
        pod_class = self.class_of(pod)
        return bool(pod_class.device_requests) or pod_class.rejection is not None

    def _locks_of(self, pod: Pod) -> tuple[NodeLockSpec, ...]:
        """Return the locks for a pod's reservation. A stock device plugin would release none."""
        names = [request.family for request in self.class_of(pod).device_requests]
        entry, reserved = self.allocations.get(pod.uid), self.pods.reservations.get(pod.uid)
        if entry is not None and reserved is not None and reserved.is_own:
            names = [allocation.family for allocation in entry.allocations]
        families = (self.families[name] for name in names)
        locks = (kind.lock for family in families for kind in family.registrations())
        return tuple(dict.fromkeys(filter(None, locks)))

    def _respond_not_pending(self, uid: str, name: str, node: str) -> Commands:
        """Respond to a bind for a pod that is deleted or already bound."""
        entry = self.allocations.get(uid)
        if entry is not None and entry.node == node:
            return (AnswerBind(uid=uid),)
        return (AnswerBind(uid=uid, error=f'pod "{name}" not found'),)

    def _prepare_bind(self, pod: Pod, node: str, *, has_devices: bool, now_s: float) -> str:
        """Return why a bind must not start; if empty, the pod's devices are reserved on the node."""
        if unsupported := unsupported_error(pod, self._unsupported):
            return unsupported
        if self._queues.is_full(node):
            return f"too many pods are waiting for node {node} to be unlocked: node lock contention"
        if has_devices and not self.settings.leaves_choice:
            return self._checks.check_reserved(pod, node)
        error = self._checks.check_scheduler(pod, self.settings.scheduler_name)
        if error or not has_devices:
            return error
        with self.nominations.applied_to(pod):
            return self._candidates.reserve(pod, self.class_of(pod), node, now_s=now_s)

    def _fail_bind(self, pod: Pod, error: str, event: Command) -> Commands:
        """Fail a bind before it starts, and release its reservation."""
        withdrawn = self.pods.withdraw(pod.uid)
        return (event, *self._if_leading(withdrawn), AnswerBind(uid=pod.uid, error=error))

    def _advance_binds(self, progress: BindProgress) -> Commands:
        """Return the binds' commands, with responses for those that finished."""
        commands, ended = progress
        for bind in ended:
            commands += self._finish_bind(bind)
        return tuple(commands)

    def _finish_bind(self, bind: BindState) -> Commands:
        patches = self.pods.end_binding(
            bind.uid, is_bound=not bind.error, is_marked=bool(bind.marked_s)
        )
        pod = self.pods.pending.get(bind.uid) or self._placeholder_pod(bind)
        event = (
            events.binding_failed(pod, bind.error)
            if bind.error
            else events.binding_succeeded(pod, bind.node)
        )
        # After a change of leader, the annotations may already be the new leader's.
        return (
            *((event,) if bind.error or self.settings.records_success else ()),
            *(patches if self._may_write() else ()),
            AnswerBind(uid=bind.uid, error=bind.error),
        )

    def _placeholder_pod(self, bind: BindState) -> Pod:
        """Return a placeholder for a pod that is no longer pending."""
        return Pod(namespace=bind.namespace, name=bind.name, uid=bind.uid, spec=PodSpec())

    # Bookkeeping

    def _index_pod(self, pod: Pod) -> None:
        key = pod.namespace, pod.name
        self._uid_by_key[key], self._key_by_uid[pod.uid] = pod.uid, key

    def _on_pod_ended(self, uid: str, *, now_s: float) -> Commands:
        """Cancel a finished pod's bind, and resume the binds that wait for its lock."""
        self.preemption.forget(uid)
        self.eviction_policy.spare(uid)
        self._combined.forget(uid)
        key = self._key_by_uid.pop(uid, None)
        if key is None:
            return ()
        if self._uid_by_key.get(key) == uid:
            del self._uid_by_key[key]
        cancelled = self._queues.on_pod_ended(uid, now_s=now_s)
        return (
            *self._advance_binds(cancelled),
            *self._advance_binds(self._queues.on_owner_deleted(key, now_s=now_s)),
        )

    def set_quota_limits(self, limits: NamespaceLimits) -> None:
        """Set the quota limits and invalidate the results that depend on them."""
        self.ledger.quotas.limits = limits
        self._classes.reset()
        self.ledger.mark_quotas_changed()

    # Writes

    def _may_write(self) -> bool:
        return self.is_leading and self.is_entitled

    def _if_leading(self, commands: Commands) -> Commands:
        return commands if self.is_leading else ()

    def _patch_node(self, name: str, annotations: Mapping[str, str | None]) -> Commands:
        return self._if_leading(
            (PatchNode(name=name, annotations=annotations),) if annotations else ()
        )

    def _recheck_health(self, nodes: Sequence[CachedNode], *, now_s: float) -> Commands:
        return tuple(
            command
            for entry in nodes
            for command in self._patch_node(entry.node.name, self.nodes.recheck(entry, now_s=now_s))
        )
