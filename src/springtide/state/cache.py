"""Cluster state that is updated object by object, for processes that watch a cluster.

The ledger lives as long as the cache. A changed pod costs one release and one hold, and `open` does
no work for bound pods that have not changed. The cache does no I/O; `informers` feeds it.
"""

from collections import Counter
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.clock import Clock
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.stock_plugins import hami_plugin_family
from springtide.engine.placement.classes import bound_holding
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.engine.scheduler.dra.pool_index import PoolIndex
from springtide.engine.scheduler.framework.default_selector import DefaultSelectors
from springtide.engine.scheduler.framework.pod_info import ConstraintScope, referenced_label_keys
from springtide.engine.scheduler.preemption import EvictablePods, PodsByNode
from springtide.engine.templates.builder import TemplateInputs
from springtide.model.capacity_request import is_projected
from springtide.model.device import Inventory
from springtide.model.disruption import ReplacementPolicy
from springtide.model.gang import GANG_SCHEDULER, PodGroup
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod, PodSpec
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS
from springtide.model.rejection import Rejection
from springtide.model.storage import StorageObjects
from springtide.state.assemble import indexed_pod_of, queue_order
from springtide.state.claim_charges import ClaimCharges
from springtide.state.cluster_state import ClusterState, StateBuilder, with_assigned_capacity
from springtide.state.devices.dra_groups import default_driver
from springtide.state.devices.models import DeviceModelSelector
from springtide.state.devices.namespace_quotas import charges_of, quotas_of
from springtide.state.devices.registrations import without_stale_registrations
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.state.extenders.clients import ExtenderClients, open_extenders
from springtide.state.gangs.definition import collect_gangs, with_implied_groups
from springtide.state.inputs import families_of
from springtide.state.node_groups import Registered, registered_on, sized_groups, usable_profiles
from springtide.state.pods import assigned_node, occupied_node, partition_pods, shares_of
from springtide.state.quota_admission import QuotaAdmission
from springtide.state.registry import PlacementPolicies
from springtide.state.snapshot import ClusterSnapshot
from springtide.state.stored_claims import StoredClaims
from springtide.wire.documents import DecodedInput

REBUILD_AFTER_NODES: Final = 50_000
"""A ledger interns the labels, taints and devices of every node version; a rebuild frees them."""
REBUILD_AFTER_PODS: Final = 100_000
"""It also interns the labels and affinity terms of pods that have left, such as each Job's name."""


class ClusterCache:
    """Nodes by name, pods by key, and all other `objects`. `version` grows with every change.

    `registered` holds each node's devices. `raws` holds the JSON that HTTP extenders are sent.
    `new_storage` holds what would be created with a virtual pod, by its key, until the pod goes.
    `nominations` has those of the pods that this process schedules, by uid. They take no capacity.
    """

    def __init__(
        self, objects: DecodedInput, policies: PlacementPolicies, *, with_preferences: bool = False
    ) -> None:
        self.with_preferences = with_preferences
        self.version = 0
        self.nodes: dict[str, Node] = {}
        self.pods: dict[str, Pod] = {}
        self.unbound: dict[str, Pod] = {}
        self.nominations: dict[str, str] = {}
        self._own_scheduler = ""
        self.registered: dict[str, Registered] = {}
        self.job_policies: dict[tuple[str, str, str], ReplacementPolicy] = {}
        self.raws: dict[str, msgspec.Raw] = {}
        self.new_storage: dict[str, StorageObjects] = {}
        self.objects = replace(objects, has_all_kinds=True)
        self._policies = policies
        self._set_families(objects)
        self._pods_by_node: dict[str, dict[str, Pod]] = {}
        self._gang_pods: dict[str, Pod] = {}
        self._plugin_pods: dict[str, Pod] = {}
        self._priorities: Counter[int] = Counter()
        self._constrained_specs: Counter[PodSpec] = Counter()
        self._label_keys: frozenset[str] | None = None
        self._pools = PoolIndex()
        self._reset_ledger()

    def pods_on(self, node: str) -> Collection[Pod]:
        """Return the unfinished pods that are bound, being bound or nominated to a node."""
        return self._pods_by_node.get(node, {}).values()

    def gang_pods(self) -> Collection[Pod]:
        """Return the pods that refer to a gang."""
        return self._gang_pods.values()

    def pod_groups(self) -> Sequence[PodGroup]:
        """Return the pod groups, including those that the annotations of pods imply."""
        return with_implied_groups(self._gang_pods.values(), self.objects.pod_groups)

    def pods_below(self, priority: int) -> list[Pod]:
        """Return the pods of a lower priority. This is cheap if there are none."""
        if not any(count and value < priority for value, count in self._priorities.items()):
            return []
        return [pod for pod in self.pods.values() if pod.spec.priority < priority]

    def input(self) -> DecodedInput:
        """Return all objects, as the offline commands take them."""
        return self._input(self.nodes.values(), self.pods.values())

    def set_objects(self, objects: DecodedInput) -> None:
        """Replace everything but nodes and pods. Raises for an invalid device configuration."""
        objects = replace(objects, has_all_kinds=True)
        if objects == self.objects:
            return
        is_reconfigured = _family_inputs(objects) != _family_inputs(self.objects)
        if is_reconfigured:
            self._set_families(objects)
            self.registered = {name: self._devices_of(node) for name, node in self.nodes.items()}
        self.objects = objects
        self.version += 1
        limits = quotas_of(objects.quotas, self.families, problems=[]).limits
        if is_reconfigured or limits != self._ledger.quotas.limits:
            self._reset_ledger()

    def set_job(self, key: str, policy: ReplacementPolicy | None) -> None:
        """Record how the Job `namespace/name` takes an eviction, or forget it with None."""
        namespace, _, name = key.partition("/")
        self.version += self.job_policies.pop(("Job", namespace, name), None) != policy
        if policy is not None:
            self.job_policies["Job", namespace, name] = policy

    def set_node(self, name: str, node: Node | None) -> None:
        """Add or update a node, or remove it with None."""
        old = self.nodes.get(name)
        if node == old:
            return
        self.version += 1
        if node is None:
            del self.nodes[name], self.registered[name]
            self._unload(name)
            return
        devices, row = self._devices_of(node), self._ledger.rows.get(name)
        if (
            old is not None
            and row is not None
            and devices == self.registered[name]
            and replace(old, annotations=node.annotations) == node
        ):
            # HAMi's handshakes and node locks change annotations all the time.
            self._ledger.nodes[row] = node
        else:
            self.registered[name] = devices
            self._unload(name)
        self.nodes[name] = node

    def schedule_as(self, name: str) -> None:
        """Make this the cache of the gang scheduler with this name."""
        self._own_scheduler = name
        for pod in [pod for pod in self.unbound.values() if pod.nominated_node]:
            self.set_pod(pod.key, pod)

    def _without_nomination(self, old: Pod | None, pod: Pod | None) -> Pod | None:
        if old is not None and self.nominations.pop(old.uid, ""):
            self.version += 1
        is_nominated = pod and pod.nominated_node and not pod.node_name
        if not (pod and is_nominated and pod.spec.scheduler_name == self._own_scheduler):
            return pod
        self.version += 1
        self.nominations[pod.uid] = pod.nominated_node
        return replace(pod, nominated_node="")

    def set_pod(self, key: str, pod: Pod | None) -> None:
        """Add or update a pod, or remove it with None."""
        old = self.pods.get(key)
        pod = self._without_nomination(old, pod) if self._own_scheduler else pod
        if pod == old:
            return
        self.version += 1
        if old is not None:
            self._remove_pod(key, old)
        if pod is None:
            self._pod_deletions += 1
            self.new_storage.pop(key, None)
            return
        self.pods[key] = pod
        self._priorities[pod.spec.priority] += 1
        if hami_plugin_family(pod):
            self._plugin_pods[key] = pod
        if pod.gang_links:
            self._gang_pods[key] = pod
        if pod.spec.neighbours is not NO_INTER_POD_CONSTRAINTS:
            self._constrained_specs[pod.spec] += 1
        if not pod.node_name and not pod.is_finished:
            self.unbound[key] = pod
        if node := occupied_node(pod):
            self._pods_by_node.setdefault(node, {})[key] = pod
            self._touched.add(node)

    def sized_groups(
        self, groups: Sequence[NodeGroup], nodes: Collection[Node]
    ) -> tuple[SizedGroup, ...]:
        """Return the groups with templates that are built from their members among `nodes`."""
        objects = self.objects
        registered = {node.name: self.registered[node.name] for node in nodes}
        for template in filter(None, (group.template for group in groups)):
            registered[template.name] = registered_on(template, self.families)
        inputs = TemplateInputs(
            devices=objects.device_objects,
            slices_on=slices_by_node(objects.device_objects.slices.values()),
            registered=registered,
            pods_on={node.name: list(self.pods_on(node.name)) for node in nodes},
            daemon_sets=objects.daemon_sets,
            profiles=usable_profiles(objects.profiles, self.families, []),
            families=tuple(self.families),
            default_driver=default_driver(
                objects.device_objects, self.nodes.values(), self.unbound.values()
            ),
        )
        # The servers ask for nodes themselves, so Karpenter's view of a pod decides nothing.
        own = tuple(
            g if g.node_pool and g.node_pool.is_bypassed else replace(g, node_pool=None)
            for g in groups
        )
        return sized_groups(replace(self._input(nodes, ()), groups=own), inputs, [], self.families)

    @contextmanager
    def open(
        self,
        *,
        clock: Clock,
        groups: Sequence[SizedGroup] | None = None,
        calls: ExtenderCallOptions | None = None,
    ) -> Iterator[ClusterState]:
        """Yield the current state. The caller reverts its changes to the ledger before it leaves.

        `groups` replaces the groups in `objects`. With `calls`, HTTP extenders are called. Objects
        that an API server has accepted are not validated again.
        """
        if groups is None:
            groups = self.sized_groups(self.objects.groups, self.nodes.values())
        # Of all pods, only HAMi's device plugins decide a device model.
        plugins = self._plugin_pods.values() if self.objects.has_own_extender else ()
        decoded = self._input(self.nodes.values(), plugins)
        described = replace(decoded, groups=tuple(sized.group for sized in groups))
        with ExitStack() as stack:

            def connect(
                _: DecodedInput, snapshot: ClusterSnapshot, families: Mapping[str, DeviceFamily]
            ) -> ExtenderClients:
                # Scale-down also asks extenders about bound pods.
                full_input = self.input() if calls else replace(decoded, pods=())
                snapshot = replace(snapshot, pending=full_input.pods or snapshot.pending)
                clients = open_extenders(full_input, snapshot, families, options=calls, clock=clock)
                return stack.enter_context(clients)

            try:
                builder = StateBuilder(
                    described,
                    self._policies,
                    self._own_scheduler or GANG_SCHEDULER,
                    self._pools,
                    self._all_families,
                )
                spread = builder.frameworks.default_spread_schedulers
                state = builder.build(
                    self._snapshot(groups, spread, builder.device_models), connect
                )
                overlay = Overlay(self._ledger)
                with overlay.trial():
                    yield with_assigned_capacity(decoded, state, overlay)
            except Exception:
                self._reset_ledger()  # The caller may have left hypothetical changes in it.
                raise

    def _input(self, nodes: Iterable[Node], pods: Iterable[Pod]) -> DecodedInput:
        storage = self.objects.storage
        if new := self.new_storage.values():
            claims = {key: claim for item in new for key, claim in item.claims.items()}
            volumes = {name: volume for item in new for name, volume in item.volumes.items()}
            storage = storage.with_manifests(
                StorageObjects(claims=claims, volumes=volumes, new_claims=frozenset(claims))
            )
        return replace(
            self.objects, nodes=tuple(nodes), pods=tuple(pods), raws=self.raws, storage=storage
        )

    def _snapshot(
        self,
        groups: Sequence[SizedGroup],
        default_spread_schedulers: frozenset[str],
        selector: DeviceModelSelector,
    ) -> ClusterSnapshot:
        objects = self.objects
        unbound = queue_order(self.unbound.values(), ())
        _, pending, blocked = partition_pods(unbound, self.nodes, objects.device_objects)
        admission = self._admit_claims(unbound)
        pending, blocked = admission.remaining(pending, blocked)
        defaults = (
            DefaultSelectors(objects.pod_selectors, default_spread_schedulers)
            if default_spread_schedulers
            else None
        )
        specs = (*self._constrained_specs, *(daemon.spec for daemon in objects.daemon_sets))
        keys = referenced_label_keys(
            specs, () if defaults is None else filter(None, map(defaults.of, pending))
        )
        # The ledger has every value of these keys, so only a new key needs another ledger. A new
        # selector changes the scope, which lasts for one snapshot.
        if keys is not None and (self._label_keys is None or not keys <= self._label_keys):
            self._label_keys = keys.union(self._label_keys or ())
            self._reset_ledger()
        self.sync()
        self._ledger.namespaces = objects.namespaces
        self._ledger.device_slices = slices_by_node(objects.device_objects.slices.values())
        self._ledger.hami_nodes = selector.nodes.with_templates(groups)
        members = queue_order(self._gang_pods.values() if pending else (), ())
        placed, _, _ = partition_pods(members, self.nodes, objects.device_objects)
        gangs = collect_gangs(
            members,
            objects.pod_groups,
            placed=placed,
            pending=pending,
            allows_missing_groups=False,
            hyper_nodes=objects.hyper_nodes,
        )
        problems = list(gangs.problems)
        usable_profiles(objects.profiles if self.families else (), self.families, problems)
        return ClusterSnapshot(
            ledger=self._ledger,
            groups=tuple(groups),
            pending=tuple(pending),
            gangs=gangs.gangs,
            blocked=tuple(blocked),
            denied=tuple(admission.denied.values()),
            problems=tuple(problems),
            label_keys=self._label_keys,
            constraint_scope=ConstraintScope(specs),
            defaults=defaults,
            evictable=EvictablePods(residents=self._assigned_pods, budgets=objects.budgets),
        )

    def _admit_claims(self, unbound: Sequence[Pod]) -> QuotaAdmission:
        """Check the claims that stored pods lack. A projected pod is checked by whoever adds it."""
        quotas = self.objects.quotas
        claims = ClaimCharges(self.objects.device_objects, self.nodes.values())
        limited = claims.limited_namespaces(quotas)
        waiting = [pod for pod in unbound if pod.namespace in limited and not is_projected(pod)]
        if not any(map(claims.has_claims, waiting)):
            return QuotaAdmission((), claims, ())
        bound = (pod for pod in self.pods.values() if pod.node_name)
        # A scheduler chooses whom to serve, so a pod that it passes over must not take the quota.
        probes = {pod.uid for pod in waiting} if self._own_scheduler else ()
        return QuotaAdmission(quotas, claims, (*waiting, *bound), probes=probes)

    def sync(self) -> None:
        """Bring the ledger up to date. `open` does so too."""
        if self._node_loads > REBUILD_AFTER_NODES or self._pod_deletions > REBUILD_AFTER_PODS:
            self._reset_ledger()
        ledger = self._ledger
        has_new_claims = self._update_claims()
        for name in sorted(self._unloaded.difference(self.nodes).intersection(ledger.rows)):
            self._remove_row(name)
        for name in sorted(self._unloaded.intersection(self.nodes)):
            self._load(name, ledger.rows.get(name))
        holdings = []
        for name in self._touched.intersection(self.nodes):
            row, pods = ledger.rows[name], self.pods_on(name)
            holdings += [self._holding(pod, row) for pod in pods if pod.uid not in ledger.holdings]
            self._assigned_pods.set(
                row, [pod for pod in pods if pod.node_name or assigned_node(pod)]
            )
        ledger.hold_all(holdings)
        if has_new_claims or self._touched or self._unloaded:
            self._claims.keep_others(ledger)
        ledger.changes.discard(ledger.changes.position)
        self._unloaded.clear()
        self._touched.clear()

    def _update_claims(self) -> bool:
        """Release the pods whose claims have changed, and return whether any claim has."""
        claims = self.objects.device_objects.claims
        if claims is self._claims.claims or claims == self._claims.claims:
            return False
        before = self._claims.claims
        self._claims: StoredClaims = StoredClaims(claims)
        changed = {key for key in claims if claims[key] is not before.get(key)}
        changed.update(before.keys() - claims.keys())
        users = {uid for key in changed & claims.keys() for uid in claims[key].reserved_for}
        # A claim's old allocation must be gone before its new one is held.
        self._ledger.keep_claims({})
        for node, pods in self._pods_by_node.items():
            for pod in pods.values():
                holding = self._ledger.holdings.get(pod.uid)
                if holding is None or not _may_differ(pod, holding, changed, users):
                    continue
                if holding.device_claims != self._claims.of(pod):
                    self._release(pod)
                    self._touched.add(node)
        return True

    def _set_families(self, objects: DecodedInput) -> None:
        # The pods come and go, so they must not decide which families apply.
        self._all_families = families_of(replace(objects, pods=()), self._policies)
        is_plain = self._policies.device_model == "plain"
        self.families: Mapping[str, DeviceFamily] = {} if is_plain else self._all_families

    def _devices_of(self, node: Node) -> Registered:
        return registered_on(without_stale_registrations(node, self.families), self.families)

    def _reset_ledger(self) -> None:
        self._ledger = Ledger()
        self._ledger.quotas = quotas_of(self.objects.quotas, self.families, problems=[])
        self._claims = StoredClaims({})
        self._assigned_pods = PodsByNode()
        self._node_loads = self._pod_deletions = 0
        # Nodes whose rows are out of date and hold nothing, and nodes whose pods have changed.
        self._unloaded = set(self.nodes)
        self._touched: set[str] = set()

    def _remove_pod(self, key: str, pod: Pod) -> None:
        del self.pods[key]
        self._priorities[pod.spec.priority] -= 1
        self.unbound.pop(key, None)
        self._gang_pods.pop(key, None)
        self._plugin_pods.pop(key, None)
        if (count := self._constrained_specs.pop(pod.spec, 0)) > 1:
            self._constrained_specs[pod.spec] = count - 1
        if node := occupied_node(pod):
            self._release(pod)
            self._touched.add(node)
            del self._pods_by_node[node][key]
            if not self._pods_by_node[node]:
                del self._pods_by_node[node]

    def _release(self, pod: Pod) -> None:
        if pod.uid in self._ledger.holdings:
            row = self._ledger.release(pod.uid).row
            for family, columns in self._ledger.devices.items():
                if pod.uid in columns.closed.get(row, ()):
                    self._ledger.reopen(row, family, pod.uid)

    def _unload(self, name: str) -> None:
        self._unloaded.add(name)
        for pod in self.pods_on(name):
            self._release(pod)

    def _remove_row(self, name: str) -> None:
        """Move the last row into the place of a deleted node, so that no row is vacant."""
        ledger = self._ledger
        row, last = ledger.rows[name], ledger.nodes[-1]
        self._unload(last.name)
        ledger.drop_last_node()
        self._assigned_pods.set(ledger.count, [])
        if last.name != name:
            ledger.replace_node(row, last)

    def _load(self, name: str, row: int | None) -> None:
        registered = self.registered[name]
        inventories = {
            key: result for key, result in registered.items() if isinstance(result, Inventory)
        }
        if row is None:
            row = self._ledger.add_node(self.nodes[name], inventories)
        else:
            self._ledger.replace_node(row, self.nodes[name], inventories)
        for family, result in registered.items():
            if isinstance(result, Rejection):
                self._ledger.close(row, family, "", result.text)
        self._touched.add(name)
        self._node_loads += 1

    def _holding(self, pod: Pod, row: int) -> Holding:
        return bound_holding(
            pod,
            row,
            shares=shares_of(self._ledger, pod, row, self.families, []) if pod.annotations else (),
            indexed_pod=indexed_pod_of(
                pod, self._label_keys, with_preferences=self.with_preferences
            ),
            charges=charges_of(pod, self.families, quotas=self._ledger.quotas),
            device_claims=self._claims.of(pod),
        )


def _may_differ(pod: Pod, holding: Holding, changed: Container[str], users: Container[str]) -> bool:
    """Return False if a pod holds all its claims, and none is among those that have changed."""
    if pod.uid in users or len(holding.device_claims) < len(pod.spec.device_claims):
        return True
    if len(holding.device_claims) < len(pod.made_claims):
        return True
    return any(claim.key in changed for claim in holding.device_claims)


def _family_inputs(objects: DecodedInput) -> object:
    """Return what the device families are built from."""
    vendors = {name for profile in objects.profiles for name, _ in profile.devices}
    return objects.device_config, objects.scheduler and objects.scheduler.configuration, vendors
