"""Runs all filters and device checks for modified pods."""

from collections.abc import Mapping, Sequence
from types import MappingProxyType

from springtide.engine.explain.device_results import confirmed_rows
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Rows
from springtide.model.device import Inventory
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class PodTrial:
    """Finds feasible rows for pods, cached by pod class, for the ledger as it is now.

    `new` has display names for the rows of nodes that do not exist yet.
    """

    def __init__(
        self,
        tables: ClassTables,
        classifier: PodClassifier,
        new: Mapping[int, str] = MappingProxyType({}),
    ) -> None:
        self.tables = tables
        self.new = new
        self._classifier = classifier
        self._first_rows: dict[PodClass, int | None] = {}
        self._rejections: dict[PodClass, Mapping[Rejection, Sequence[int]]] = {}

    def row(self, pod: Pod) -> int | None:
        """Return the first row that fits the pod, or None."""
        pod_class = self._classifier.classify(pod)
        if pod_class not in self._first_rows:
            rows = self.tables.candidates(pod_class).tolist()
            placed = self.tables.first_fit(pod_class, rows)
            self._first_rows[pod_class] = None if placed is None else placed.row
        return self._first_rows[pod_class]

    def rejections(self, pod: Pod) -> Mapping[Rejection, Sequence[int]]:
        """Group the rows that reject the pod, including those that only exact placement finds."""
        tables, pod_class = self.tables, self._classifier.classify(pod)
        if pod_class not in self._rejections:
            confirmed_rows(tables, pod_class)
            self._rejections[pod_class] = tables.rejections(pod_class, below=tables.ledger.count)
        return self._rejections[pod_class]

    def class_of(self, pod: Pod) -> PodClass:
        return self._classifier.classify(pod)

    def fits(self, pod: Pod) -> bool:
        return self.row(pod) is not None

    def candidates(self, pod: Pod) -> Rows:
        """Return the rows that pass the vectorized filters, in ascending order."""
        return self.tables.candidates(self._classifier.classify(pod))

    def fits_row(self, pod: Pod, row: int) -> bool:
        """Return whether the pod fits this row."""
        return self.tables.fit(self._classifier.classify(pod), row) is not None

    def name(self, row: int) -> str:
        """Return the row's display name."""
        return self.new.get(row) or self.tables.ledger.names[row]


def swap_node(overlay: Overlay, row: int, node: Node, inventories: Mapping[str, Inventory]) -> None:
    """Replace the node of a row, and keep its pods."""
    uids = [uid for uid, holding in overlay.ledger.holdings.items() if holding.row == row]
    holdings = overlay.release_all(uids)
    overlay.replace_node(row, node, inventories)
    overlay.hold_all(holdings)
