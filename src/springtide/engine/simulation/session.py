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

    fitting: tuple[str, ...]
    refused: tuple[RejectedNodeSet, ...]


class SessionState:
    def __init__(self, sight: NodeInspector, bounds: SimulationBounds) -> None:
        self._sight = sight
        self._evaluator = judge = sight.judge
        self._bounds = bounds
        self._ledger = Ledger()
        self._overlay = Overlay(self._ledger)
        self._verdicts = SessionTables(self._ledger, judge)
        self._placements = SessionPods()

    # State

    @property
    def levels(self) -> int:
        """Return how many forks are open."""
        return self._placements.levels

    @property
    def node_count(self) -> int:
        return len(self._ledger.rows)

    @property
    def pod_count(self) -> int:
        return len(self._placements)

    def content(self) -> dict[str, list[SessionPod]]:
        """Return all nodes, each with the pods on it in the order in which they were placed."""
        found: dict[str, list[SessionPod]] = {name: [] for name in self._names()}
        for each in self._placements:
            found[each.node].append(each)
        return found

    def uses(self) -> dict[str, list[tuple[str, DeviceView | Rejection]]]:
        """Return the devices and usage of all nodes."""
        return {
            name: [
                (family, self._verdicts.devices(row, family)) for family in self._evaluator.families
            ]
            for name, row in self._ledger.rows.items()
        }

    def check(self) -> None:
        """Assert that the placements and the ledger are consistent."""
        self._ledger.check()
        where = {each.uid: each.node for each in self._placements}
        held = self._ledger.holdings.items()
        assert where == {uid: self._ledger.names[holding.row] for uid, holding in held}

    # Nodes

    def add(self, nodes: Sequence[Node]) -> None:
        """Add nodes together with the pods listed on them."""
        wanted = self.node_count + len(nodes)
        if wanted > self._bounds.session_nodes_max:
            raise SimulationTooLargeError(
                f"the session would have {wanted} nodes, above the limit of "
                f"{self._bounds.session_nodes_max}; send fewer nodes"
            )
        with self._step():
            vacant = sorted(self._ledger.vacant, reverse=True)
            for node in nodes:
                self._add(node, vacant)

    def _add(self, node: Node, vacant: list[int]) -> None:
        ledger, inspected = self._ledger, self._sight.seen(node)
        if node.name in ledger.rows:
            raise InvalidOperationError(
                f"the session already has a node {node.name}; node names must be unique"
            )
        bare = Node(name=node.name)
        inventories = {
            family: each for family, each in inspected.supply.found if isinstance(each, Inventory)
        }
        if vacant:
            row = vacant.pop()
            self._overlay.renew_node(row, bare, inventories)
        else:
            row = self._overlay.add_node(bare, inventories)
        self._close(row, inspected, inventories)
        for held in inspected.standing.held:
            self._hold(held.pod, row, held.fit)

    def _close(
        self, row: int, inspected: InspectedNode, inventories: Mapping[str, Inventory]
    ) -> None:
        """Block the families whose inventory or usage on the node is unknown."""
        for family, each in inspected.supply.found:
            if isinstance(each, Rejection) and not _is_unregistered(each):
                self._ledger.close(row, family, BLOCKED_BY_NODE, each.text)
        for blocked in inspected.standing.shut:
            if blocked.family in inventories:
                self._ledger.close(row, blocked.family, blocked.uid or blocked.why, blocked.why)

    def remove_nodes(self, names: Sequence[str]) -> tuple[SessionPod, ...]:
        """Remove nodes and return the pods that were on them."""
        with self._step():
            rows = [self._row(name) for name in names]
            if len(set(rows)) < len(rows):
                raise InvalidOperationError("a node is listed twice; list each node once")
            leaving = set(rows)
            gone = [uid for uid, each in self._ledger.holdings.items() if each.row in leaving]
            taken = tuple(self._release(uid) for uid in gone)
            for row in rows:
                self._overlay.vacate(row)
        return taken

    # Pods

    def evaluate(self, pod: Pod, names: Sequence[str] | None = None) -> SessionEvaluation:
        """Evaluate a pod on the named nodes, or on all nodes."""
        pod_class = self._evaluator.class_of(pod)
        rows = self._requested_rows(names)
        if not pod_class.asks and pod_class.refusal is None:
            return SessionEvaluation(fitting=self._named(rows), refused=())
        fits = self._verdicts.fitting(pod_class, rows)
        rejected_rows = rows[~fits]
        groups = self._verdicts.refusing(pod_class, rejected_rows) if len(rejected_rows) else ()
        return SessionEvaluation(
            fitting=self._named(rows[fits]),
            refused=tuple(self._rejected_nodes(each) for each in groups),
        )

    def _rejected_nodes(self, group: RejectedRowSet) -> RejectedNodeSet:
        return RejectedNodeSet(
            reason=group.reason,
            is_unresolvable=group.is_unresolvable,
            nodes=self._named(group.rows),
        )

    def annotations(self, pod: Pod, name: str) -> dict[str, str]:
        """Return the annotations that a pod would get on a node; it must fit there."""
        result = self._verdicts.answer(self._evaluator.class_of(pod), self._row(name))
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
        result = self._verdicts.answer(self._evaluator.class_of(pod), row)
        if isinstance(result, Rejection):
            return result
        with self._step():
            return self._hold(pod, row, result)

    def remove(self, uid: str) -> SessionPod:
        if self._placements.get(uid) is None:
            raise InvalidOperationError(f"no pod with uid {uid} is placed in the session")
        with self._step():
            return self._release(uid)

    # Forks

    def fork(self) -> None:
        if self.levels >= self._bounds.levels_max:
            raise SimulationTooLargeError(
                f"{self.levels} forks are open, which is the limit; commit or revert one"
            )
        self._open()

    def revert(self) -> None:
        """Undo everything since the last fork."""
        self._must_be_forked()
        self._back()

    def commit(self) -> None:
        """Merge the innermost fork into its parent."""
        self._must_be_forked()
        self._keep()

    @contextmanager
    def together(self) -> Iterator[None]:
        """Run several operations atomically, rolling all back on an exception."""
        with self._step():
            yield

    def take_back(self) -> None:
        """Roll back the operations of the current `together` block so far."""
        self._back()
        self._open()

    def _must_be_forked(self) -> None:
        if not self.levels:
            raise InvalidOperationError("no fork is open: fork before you revert or commit")

    @contextmanager
    def _step(self) -> Iterator[None]:
        self._open()
        try:
            yield
        except BaseException:
            self._back()
            raise
        self._keep()

    def _open(self) -> None:
        self._overlay.fork()
        self._placements.fork()

    def _keep(self) -> None:
        self._overlay.commit()
        self._placements.commit()
        changes = self._ledger.changes
        if changes.position - changes.start > self._bounds.log_max:
            changes.forget(changes.position)

    def _back(self) -> None:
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
        return self._placements.take(uid)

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
        return self._named(self._requested_rows(None))

    def _named(self, rows: Rows) -> tuple[str, ...]:
        names = self._ledger.names
        return tuple([names[row] for row in rows.tolist()])


def _is_unregistered(rejection: Rejection) -> bool:
    """Return whether the node simply has no devices of the family."""
    return rejection.reasons == (NODE_UNREGISTERED,)
