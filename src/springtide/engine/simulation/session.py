"""A simulation session: hypothetical nodes and pods, with nested forks.

Results equal those of a stateless request with the same nodes and pods. They are cached per pod
class and refreshed for changed nodes. An operation that raises changes nothing.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

import msgspec
import numpy as np

from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.engine.simulation.errors import InvalidOperationError, SimulationTooLargeError
from springtide.engine.simulation.evaluator import DeviceFit
from springtide.engine.simulation.placements import SessionPod, SessionPods
from springtide.engine.simulation.session_tables import (
    BLOCKED_BY_NODE,
    RejectedRowSet,
    SessionTables,
)
from springtide.engine.simulation.stateless import InspectedNode, NodeInspector, with_node_name
from springtide.model.columns import Rows
from springtide.model.device import DeviceView, Inventory
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class RejectedNodeSet(msgspec.Struct, frozen=True, kw_only=True):
    """Nodes rejected for the same reason."""

    reason: str
    is_unresolvable: bool
    nodes: tuple[str, ...]


class SessionEvaluation(msgspec.Struct, frozen=True, kw_only=True):
    """The feasible and the rejected nodes; each evaluated node appears once."""

    feasible: tuple[str, ...]
    rejected: tuple[RejectedNodeSet, ...]


class SessionState:
    def __init__(self, inspector: NodeInspector, bounds: SimulationBounds) -> None:
        self._inspector = inspector
        self._evaluator = evaluator = inspector.evaluator
        self._bounds = bounds
        self._ledger = Ledger()
        self._overlay = Overlay(self._ledger)
        self._tables = SessionTables(self._ledger, evaluator)
        self._placements = SessionPods()

    # State

    @property
    def fork_depth(self) -> int:
        """Return how many forks are open."""
        return self._placements.fork_depth

    @property
    def node_count(self) -> int:
        return len(self._ledger.rows)

    @property
    def pod_count(self) -> int:
        return len(self._placements)

    def pods_by_node(self) -> dict[str, list[SessionPod]]:
        """Return all nodes, each with the pods on it in the order in which they were placed."""
        by_node: dict[str, list[SessionPod]] = {name: [] for name in self._names()}
        for pod in self._placements:
            by_node[pod.node].append(pod)
        return by_node

    def device_usage(self) -> dict[str, list[tuple[str, DeviceView | Rejection]]]:
        """Return the devices and usage of all nodes."""
        return {
            name: [
                (family, self._tables.devices(row, family)) for family in self._evaluator.families
            ]
            for name, row in self._ledger.rows.items()
        }

    def check(self) -> None:
        """Assert that the placements and the ledger are consistent."""
        self._ledger.check()
        node_by_uid = {pod.uid: pod.node for pod in self._placements}
        holdings = self._ledger.holdings.items()
        assert node_by_uid == {uid: self._ledger.names[holding.row] for uid, holding in holdings}

    # Nodes

    def add(self, nodes: Sequence[Node]) -> None:
        """Add nodes together with the pods listed on them."""
        total = self.node_count + len(nodes)
        if total > self._bounds.session_nodes_max:
            raise SimulationTooLargeError(
                f"the session would have {total} nodes, above the limit of "
                f"{self._bounds.session_nodes_max}; send fewer nodes"
            )
        with self._atomic():
            vacant = sorted(self._ledger.vacant, reverse=True)
            for node in nodes:
                self._add(node, vacant)

    def _add(self, node: Node, vacant: list[int]) -> None:
        ledger, inspected = self._ledger, self._inspector.inspect(node)
        if node.name in ledger.rows:
            raise InvalidOperationError(
                f"the session already has a node {node.name}; node names must be unique"
            )
        bare = Node(name=node.name)
        inventories = {
            family: entry
            for family, entry in inspected.resolved.by_family
            if isinstance(entry, Inventory)
        }
        if vacant:
            row = vacant.pop()
            self._overlay.replace_node(row, bare, inventories)
        else:
            row = self._overlay.add_node(bare, inventories)
        self._block_families(row, inspected, inventories)
        for resident in inspected.node_pods.pods:
            self._hold(resident.pod, row, resident.fit)

    def _block_families(
        self, row: int, inspected: InspectedNode, inventories: Mapping[str, Inventory]
    ) -> None:
        """Block the families whose inventory or usage on the node is unknown."""
        for family, entry in inspected.resolved.by_family:
            if isinstance(entry, Rejection) and not _is_unregistered(entry):
                self._ledger.close(row, family, BLOCKED_BY_NODE, entry.text)
        for blocked in inspected.node_pods.blocked:
            if blocked.family in inventories:
                self._ledger.close(
                    row, blocked.family, blocked.uid or blocked.reason, blocked.reason
                )

    def remove_nodes(self, names: Sequence[str]) -> tuple[SessionPod, ...]:
        """Remove nodes and return the pods that were on them."""
        with self._atomic():
            rows = [self._row(name) for name in names]
            if len(set(rows)) < len(rows):
                raise InvalidOperationError("a node is listed twice; list each node once")
            removed = set(rows)
            uids = [uid for uid, entry in self._ledger.holdings.items() if entry.row in removed]
            pods = tuple(self._release(uid) for uid in uids)
            for row in rows:
                self._overlay.vacate(row)
        return pods

    # Pods

    def evaluate(self, pod: Pod, names: Sequence[str] | None = None) -> SessionEvaluation:
        """Evaluate a pod on the named nodes, or on all nodes."""
        pod_class = self._evaluator.class_of(pod)
        rows = self._requested_rows(names)
        if not pod_class.device_requests and pod_class.rejection is None:
            return SessionEvaluation(feasible=self._names_of(rows), rejected=())
        fits = self._tables.feasible(pod_class, rows)
        rejected_rows = rows[~fits]
        groups = (
            self._tables.group_rejections(pod_class, rejected_rows) if len(rejected_rows) else ()
        )
        return SessionEvaluation(
            feasible=self._names_of(rows[fits]),
            rejected=tuple(self._rejected_nodes(group) for group in groups),
        )

    def _rejected_nodes(self, group: RejectedRowSet) -> RejectedNodeSet:
        return RejectedNodeSet(
            reason=group.reason,
            is_unresolvable=group.is_unresolvable,
            nodes=self._names_of(group.rows),
        )

    def annotations(self, pod: Pod, name: str) -> dict[str, str]:
        """Return the annotations that a pod would get on a node; it must fit there."""
        result = self._tables.allocate(self._evaluator.class_of(pod), self._row(name))
        assert isinstance(result, DeviceFit), result
        return with_node_name(self._evaluator.annotations(result), name)

    def place(self, pod: Pod, name: str) -> SessionPod | Rejection:
        """Place a pod on a node, or return the rejection."""
        row = self._row(name)
        existing = self._placements.get(pod.uid)
        if existing is not None:
            raise InvalidOperationError(
                f"pod {pod.key} with uid {pod.uid} is already on node {existing.node}; remove "
                "it first"
            )
        if self.pod_count >= self._bounds.session_pods_max:
            raise SimulationTooLargeError(
                f"the session has reached its limit of {self.pod_count} pods; remove some"
            )
        result = self._tables.allocate(self._evaluator.class_of(pod), row)
        if isinstance(result, Rejection):
            return result
        with self._atomic():
            return self._hold(pod, row, result)

    def remove(self, uid: str) -> SessionPod:
        if self._placements.get(uid) is None:
            raise InvalidOperationError(f"no pod with uid {uid} is placed in the session")
        with self._atomic():
            return self._release(uid)

    # Forks

    def fork(self) -> None:
        if self.fork_depth >= self._bounds.fork_depth_max:
            raise SimulationTooLargeError(
                f"{self.fork_depth} forks are open, which is the limit; commit or revert one"
            )
        self._fork()

    def revert(self) -> None:
        """Undo everything since the last fork."""
        self._require_fork()
        self._revert()

    def commit(self) -> None:
        """Merge the innermost fork into its parent."""
        self._require_fork()
        self._commit()

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run several operations atomically, rolling all back on an exception."""
        with self._atomic():
            yield

    def rollback(self) -> None:
        """Roll back the operations of the current transaction so far."""
        self._revert()
        self._fork()

    def _require_fork(self) -> None:
        if not self.fork_depth:
            raise InvalidOperationError("no fork is open: fork before you revert or commit")

    @contextmanager
    def _atomic(self) -> Iterator[None]:
        self._fork()
        try:
            yield
        except BaseException:
            self._revert()
            raise
        self._commit()

    def _fork(self) -> None:
        self._overlay.fork()
        self._placements.fork()

    def _commit(self) -> None:
        self._overlay.commit()
        self._placements.commit()
        changes = self._ledger.changes
        if changes.position - changes.start > self._bounds.log_max:
            changes.discard(changes.position)

    def _revert(self) -> None:
        self._overlay.revert()
        self._placements.revert()

    # Changes

    def _hold(self, pod: Pod, row: int, fit: DeviceFit) -> SessionPod:
        if self._placements.get(pod.uid) is not None:
            raise InvalidOperationError(
                f"pod {pod.key} with uid {pod.uid} is listed on two nodes; UIDs must be unique"
            )
        self._check_change_limit()
        node = self._ledger.names[row]
        placed = SessionPod(
            uid=pod.uid,
            namespace=pod.namespace,
            name=pod.name,
            node=node,
            annotations=with_node_name(self._evaluator.annotations(fit), node),
            order=self._placements.next_order(),
        )
        self._overlay.hold(Holding(uid=pod.uid, row=row, shares=fit.shares))
        self._placements.add(placed)
        return placed

    def _release(self, uid: str) -> SessionPod:
        self._check_change_limit()
        self._overlay.release(uid)
        return self._placements.pop(uid)

    def _check_change_limit(self) -> None:
        if self._placements.changes >= self._bounds.changes_max:
            raise SimulationTooLargeError(
                f"{self._placements.changes} changes are in open forks, which is the limit; "
                "commit or revert them"
            )

    # Names

    def _row(self, name: str) -> int:
        row = self._ledger.rows.get(name)
        if row is None:
            raise InvalidOperationError(f"the session has no node {name}; add it first")
        return row

    def _requested_rows(self, names: Sequence[str] | None) -> Rows:
        if names is not None:
            return np.array([self._row(name) for name in names], np.intp)
        rows = np.arange(self._ledger.count)
        if self._ledger.vacant:
            rows = np.delete(rows, list(self._ledger.vacant))
        return rows

    def _names(self) -> tuple[str, ...]:
        return self._names_of(self._requested_rows(None))

    def _names_of(self, rows: Rows) -> tuple[str, ...]:
        names = self._ledger.names
        return tuple([names[row] for row in rows.tolist()])


def _is_unregistered(rejection: Rejection) -> bool:
    """Return whether the node simply has no devices of the family."""
    return rejection.reasons == (NODE_UNREGISTERED,)
