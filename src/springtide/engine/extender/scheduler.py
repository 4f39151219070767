"""The device scheduler behind the extender's endpoints."""

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, NodeLockSpec
from springtide.engine.extender import admission, events
from springtide.engine.extender.allocations import AllocationStore
from springtide.engine.extender.bind_checks import BindChecks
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
from springtide.engine.extender.node_cache import CachedNode, NodeCache
from springtide.engine.extender.node_lock import LockOwner
from springtide.engine.extender.node_selection import NodePicker
from springtide.engine.extender.nominations import Nominations
from springtide.engine.extender.preemption import EVICTION, DevicePreemption
from springtide.engine.extender.quota_cache import QuotaCache
from springtide.engine.extender.reservations import LOOKUP, PodTracker
from springtide.engine.extender.results import AdmissionDecision, FilterDecision, SubmittedPod
from springtide.engine.extender.retries import PodRetries
from springtide.engine.extender.settings import DeviceSchedulerSettings
from springtide.engine.extender.unsupported import unsupported_error
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.device_classes import DeviceClassifier
from springtide.engine.placement.policy import PolicyTable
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
        self.holders = AllocationStore(self.ledger, families)
        self.tracking = PodTracker(families, settings, self.holders)
        self.stock = NodeCache(families, settings, self.holders)
        self.choosing = NodePicker(self.ledger, families, policies)
        self._offering = NodeCandidates(self.choosing, self.tracking)
        offering = self._offering if settings.leaves_choice else None
        self._filtering = DeviceFilter(
            families,
            self.choosing,
            self.tracking,
            offering=offering,
            records_success=settings.records_success,
        )
        self._classes = DeviceClassifier(families, self.ledger)
        self._limiting = QuotaCache(families)
        self._unsupported = settings.unsupported_resources
        self.nominations = Nominations(self.holders)
        self._retries = PodRetries(self.choosing, self._classes, self.nominations)
        self.eviction_policy = EvictionPolicy(self.tracking, self.holders, settings)
        self.preemption = DevicePreemption(
            self.choosing.tables,
            self._classes,
            policy=self.eviction_policy,
            nominations=self.nominations,
            retries=self._retries,
        )
        self._names: dict[LockOwner, str] = {}
        self._keys: dict[str, LockOwner] = {}
        self._objecting = BindChecks(self.tracking, self.holders, leads=self._may_write)
        self._combined = CombinedBindings(
            is_enabled=settings.annotates_in_binding and settings.writes_at_bind
        )
        policy = BindPolicy(
            lock_timeout_s=settings.lock_timeout_s,
            is_alive=self._is_awaited,
            is_meant_elsewhere=self._is_meant_elsewhere,
            is_allocating=self._is_allocating,
            objection=self._objecting.outdated,
            pod_version=self._combined.version,
        )
        self._queues = BindQueues(self.stock, policy)

    # Informer events

    def node_seen(self, node: Node, *, now_s: float, version: str = "") -> Commands:
        """Handle a node add or update; `version` is its resource version."""
        wanted = self.stock.see(node, version=version, now_s=now_s)
        progress = self._queues.lock_seen(node.name, now_s=now_s)
        return (*self._patch_node(node.name, wanted), *self._went_on(progress))

    def node_gone(self, name: str, *, now_s: float) -> Commands:
        self.stock.forget(name)
        return self._went_on(self._queues.lock_seen(name, now_s=now_s))

    def pod_seen(self, pod: Pod, *, now_s: float, version: str = "") -> Commands:
        found = self.tracking.see(pod, now_s=now_s)
        if pod.is_finished:
            return (*self._led(found), *self._ended(pod.uid, now_s=now_s))
        if pod.node_name or pod.is_terminating:
            self.preemption.forget(pod.uid)
        if pod.is_terminating:
            self.eviction_policy.mark_leaving(pod.uid, now_s=now_s)
        if pod.uid in self.tracking.waiting or pod.uid in self.holders:
            self._know(pod)
        return self._led((*found, *self._combined.pod_seen(pod, version)))

    def pod_gone(self, uid: str, *, now_s: float) -> Commands:
        """Handle a pod that was deleted or is missing from a relist."""
        self.tracking.forget(uid)
        return self._ended(uid, now_s=now_s)

    def quota_seen(self, quota: NamespaceQuota) -> None:
        if self._limiting.see(quota):
            self.restrict(self._limiting.limits())

    def quota_gone(self, namespace: str, name: str) -> None:
        if self._limiting.forget(namespace, name):
            self.restrict(self._limiting.limits())

    def lead(self, *, is_leading: bool, now_s: float) -> Commands:
        """Handle a change of leadership."""
        self.is_leading = is_leading
        return self._recheck_health(self.stock.all(), now_s=now_s) if is_leading else ()

    def tick(self, *, now_s: float) -> Commands:
        """Process timeouts. Call about once a second; the interval is their resolution."""
        changes = self.ledger.changes
        if changes.position - changes.start > LOG_MAX:
            changes.forget(changes.position - LOG_KEPT)
        handshakes = self._recheck_health(self.stock.overdue(now_s), now_s=now_s)
        expired = self._led(self.tracking.expire(now_s=now_s))
        binds = self._went_on(self._queues.pass_time(now_s=now_s))
        commands = (*handshakes, *expired, *binds, *self.tracking.lookups(now_s=now_s))
        if not self._may_write():
            return commands
        return (*commands, *self.preemption.tick(now_s=now_s), *self._retries.wake(now_s=now_s))

    # Requests

    def filter(self, pod: Pod, names: Sequence[str], *, now_s: float) -> FilterDecision:
        """Reserve devices on the best node or, with `leaves_choice`, list the feasible nodes."""
        pod_class = self.class_of(pod)
        unsupported = unsupported_error(pod, self._unsupported)
        if not pod_class.asks and pod_class.refusal is None and not unsupported:
            self.tracking.hear_of(pod, now_s=now_s)
            return FilterDecision(passes=True)
        held = self.holders.get(pod.uid)
        if held is not None and not pod.node_name and pod.uid not in self.tracking.reservations:
            # The caller's view is stale. Do not release the devices of a bound pod.
            return FilterDecision(error=f"pod {pod.key} is already bound to node {held.node}")
        if self._queues.is_in_flight(pod.uid):
            return FilterDecision(error=f"pod {pod.key} is already being bound")
        self.tracking.release(pod, now_s=now_s)
        cancelled = self._went_on(self._queues.cancel(pod.uid, SUPERSEDED, now_s=now_s))
        self._know(pod)
        if unsupported:
            return replace(self._filtering.reject(pod, names, unsupported), commands=cancelled)
        return replace(self._filter_devices(pod, pod_class, names, now_s), commands=cancelled)

    def _filter_devices(
        self, pod: Pod, pod_class: PodClass, names: Sequence[str], now_s: float
    ) -> FilterDecision:
        hint = active_hint(pod, now_s) if pod_class.refusal is None else None
        if hint and not (hint.node in names and self.choosing.has_devices(hint.node)):
            # Capacity is on its way, so nothing is preempted for this pod.
            self.preemption.accepted(pod.uid)
            if hint.node:
                self._retries.add(pod, [hint.node])
            return self._filtering.reject(pod, names, AWAITING_PLANNED_NODE)
        with self.nominations.applied_to(pod):
            result = self._filtering.answer(pod, pod_class, names, now_s=now_s, hint=hint)
        if result.refusals and pod_class.refusal is None:
            self.preemption.rejected(pod, names, now_s=now_s)
        else:
            self.preemption.accepted(pod.uid)
        return result

    def preempt(
        self, pod: Pod, victims: Mapping[str, Collection[str]], *, now_s: float
    ) -> list[str]:
        """Return the nodes on which kube-scheduler may evict its victims, given by node and UID."""
        pod_class = self.class_of(pod)
        if pod_class.refusal is not None or unsupported_error(pod, self._unsupported):
            return []
        if not pod_class.asks:
            return list(victims)
        return self.preemption.review(pod, victims, now_s=now_s)

    def prioritize(self, pod: Pod, names: Sequence[str], *, most: int) -> dict[str, int]:
        """Score the nodes from 0 to `most`, which only the best nodes get."""
        reserved = self.tracking.reservations.get(pod.uid)
        if reserved is not None:
            return {name: most if name == reserved.node else 0 for name in names}
        pod_class = self.class_of(pod)
        if not pod_class.asks or pod_class.refusal is not None:
            return dict.fromkeys(names, 0)
        return self._offering.scores(pod_class, names, most=most)

    def take_back(self, uid: str) -> Commands:
        """Roll back a reservation whose patch failed, and clear any that is on the pod."""
        self.tracking.give_up(uid)
        pod = self.tracking.waiting.get(uid)
        return () if pod is None else self._led(self.tracking.clear(pod))

    def bind(self, *, uid: str, namespace: str, name: str, node: str, now_s: float) -> Commands:
        """Start a bind. Its `AnswerBind` is among these commands or later ones."""
        pod = self.tracking.waiting.get(uid)
        if pod is None or (uid in self.holders and uid not in self.tracking.reservations):
            return self._unknown(uid, name, node)
        if uid in self._queues:
            return (AnswerBind(uid=uid, error=f"pod {pod.key} is already being bound"),)
        if node not in self.stock:
            event = events.binding_failed(pod, f"failed to get node {node}")
            return self._fail_bind(pod, f'node "{node}" not found', event)
        has_devices, locks = self._requests_devices(pod), self._locks_of(pod)
        error = self._prepare_bind(pod, node, has_devices=has_devices, now_s=now_s)
        if has_devices and not locks:
            # Other binds are checked once they hold their locks.
            error = error or self._objecting.outdated(uid)
        if error:
            return self._fail_bind(pod, error, events.binding_failed(pod, error))
        writes = self.tracking.begin_binding(uid) if has_devices else None
        wait_s = self.settings.lock_wait_s if pod.gang_links else self.settings.single_wait_s
        bind = BindState(
            uid=uid,
            namespace=namespace,
            name=name,
            node=node,
            locks=locks,
            begun_s=now_s,
            deadline_s=now_s + wait_s,
            annotations={} if writes is None else writes.annotations,
            labels={} if writes is None else writes.labels,
        )
        return self._went_on(self._queues.begin(bind, now_s=now_s))

    def outcome(self, bind: str, outcome: CommandResult, *, now_s: float) -> Commands:
        """Handle the result of the last command issued under this key."""
        if bind in self._queues:
            return self._went_on(self._queues.outcome(bind, outcome, now_s=now_s))
        if bind.startswith(EVICTION):
            uid = bind.removeprefix(EVICTION)
            return self.preemption.outcome(uid, outcome, may_evict=self._may_write(), now_s=now_s)
        uid = bind.removeprefix(LOOKUP)
        return self.pod_gone(uid, now_s=now_s) if self.tracking.is_obsolete(uid, outcome) else ()

    def admit(self, submitted: SubmittedPod) -> AdmissionDecision:
        """Mutate or deny a pod."""
        quotas = self.ledger.quotas
        unsupported = unsupported_error(submitted.pod, self._unsupported)
        return admission.admit(
            submitted, self.families, self.settings, quotas=quotas, unsupported=unsupported
        )

    def class_of(self, pod: Pod) -> PodClass:
        return self._classes.of(pod)

    def quotas(self) -> tuple[NamespaceQuota, ...]:
        return self._limiting.all()

    # Binding

    def _is_meant_elsewhere(self, owner: LockOwner, node: str) -> bool:
        """Return whether an unbound pod has a reservation on another node."""
        reserved = self.tracking.reservations.get(self._names.get(owner, ""))
        return reserved is not None and reserved.node != node

    def _is_awaited(self, owner: LockOwner, node: str) -> bool:
        """Return whether a lock owner exists and may still need this node."""
        uid = self._names.get(owner)
        if uid is None or self._is_meant_elsewhere(owner, node):
            return False
        held = self.holders.get(uid)
        return uid in self.tracking.waiting or held is None or held.node in {"", node}

    def _is_allocating(self, owner: LockOwner, node: str) -> bool:
        return self.tracking.is_allocating(self._names.get(owner, ""), node)

    def _requests_devices(self, pod: Pod) -> bool:
        pod_class = self.class_of(pod)
        return bool(pod_class.asks) or pod_class.refusal is not None

    def _locks_of(self, pod: Pod) -> tuple[NodeLockSpec, ...]:
        families = (self.families[request.family] for request in self.class_of(pod).asks)
        locks = (each.lock for family in families for each in family.registrations())
        return tuple(dict.fromkeys(filter(None, locks)))

    def _unknown(self, uid: str, name: str, node: str) -> Commands:
        """Respond to a bind for a pod that is deleted or already bound."""
        held = self.holders.get(uid)
        if held is not None and held.node == node:
            return (AnswerBind(uid=uid),)
        return (AnswerBind(uid=uid, error=f'pod "{name}" not found'),)

    def _prepare_bind(self, pod: Pod, node: str, *, has_devices: bool, now_s: float) -> str:
        """Return why a bind must not start; if empty, the pod's devices are reserved on the node."""
        if unsupported := unsupported_error(pod, self._unsupported):
            return unsupported
        if self._queues.is_full(node):
            return f"too many pods are waiting for node {node} to be unlocked: node lock contention"
        if has_devices and not self.settings.leaves_choice:
            return self._objecting.unreserved(pod, node)
        error = self._objecting.foreign(pod, self.settings.scheduler_name)
        if error or not has_devices:
            return error
        with self.nominations.applied_to(pod):
            return self._offering.reserve(pod, self.class_of(pod), node, now_s=now_s)

    def _fail_bind(self, pod: Pod, error: str, event: Command) -> Commands:
        """Fail a bind before it starts, and release its reservation."""
        withdrawn = self.tracking.withdraw(pod.uid)
        return (event, *self._led(withdrawn), AnswerBind(uid=pod.uid, error=error))

    def _went_on(self, progress: BindProgress) -> Commands:
        """Return the binds' commands, with responses for those that finished."""
        commands, ended = progress
        for bind in ended:
            commands += self._answered(bind)
        return tuple(commands)

    def _answered(self, bind: BindState) -> Commands:
        clearing = self.tracking.end_binding(
            bind.uid, is_bound=not bind.error, is_marked=bool(bind.marked_s)
        )
        pod = self.tracking.waiting.get(bind.uid) or self._nominal(bind)
        event = (
            events.binding_failed(pod, bind.error)
            if bind.error
            else events.binding_succeeded(pod, bind.node)
        )
        # After a change of leader, the annotations may already be the new leader's.
        return (
            *((event,) if bind.error or self.settings.records_success else ()),
            *(clearing if self._may_write() else ()),
            AnswerBind(uid=bind.uid, error=bind.error),
        )

    def _nominal(self, bind: BindState) -> Pod:
        """Return a placeholder for a pod that is no longer pending."""
        return Pod(namespace=bind.namespace, name=bind.name, uid=bind.uid, spec=PodSpec())

    # Bookkeeping

    def _know(self, pod: Pod) -> None:
        key = pod.namespace, pod.name
        self._names[key], self._keys[pod.uid] = pod.uid, key

    def _ended(self, uid: str, *, now_s: float) -> Commands:
        """Cancel a finished pod's bind, and resume the binds that wait for its lock."""
        self.preemption.forget(uid)
        self.eviction_policy.spare(uid)
        self._combined.forget(uid)
        key = self._keys.pop(uid, None)
        if key is None:
            return ()
        if self._names.get(key) == uid:
            del self._names[key]
        own = self._queues.pod_ended(uid, now_s=now_s)
        return (*self._went_on(own), *self._went_on(self._queues.owner_gone(key, now_s=now_s)))

    def restrict(self, limits: NamespaceLimits) -> None:
        """Set the quota limits and invalidate the results that depend on them."""
        self.ledger.quotas.limits = limits
        self._classes.renew()
        self.ledger.log_quotas()

    # Writes

    def _may_write(self) -> bool:
        return self.is_leading and self.is_entitled

    def _led(self, commands: Commands) -> Commands:
        return commands if self.is_leading else ()

    def _patch_node(self, name: str, wanted: Mapping[str, str | None]) -> Commands:
        return self._led((PatchNode(name=name, annotations=wanted),) if wanted else ())

    def _recheck_health(self, nodes: Sequence[CachedNode], *, now_s: float) -> Commands:
        return tuple(
            command
            for known in nodes
            for command in self._patch_node(known.node.name, self.stock.judge(known, now_s=now_s))
        )
