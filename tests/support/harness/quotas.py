"""A cluster with namespace device quotas, evaluated through class tables."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from springtide.engine.placement.admission import admit_pod, quota_denial
from springtide.engine.placement.best_fit import best_fit
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.model.device import Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.quotas import QuotaTracker
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import Nvidia
from tests.support.builders.records import resources
from tests.support.harness.estimator import tables_of

GPUMEM = "nvidia.com/gpumem"
GPUCORES = "nvidia.com/gpucores"
TEAM = "team-a"
ALLOCATABLE = resources({"cpu": 64, "memory": "256Gi", "pods": 110})


class QuotaCluster:
    """Nodes, and limits of namespaces by resource."""

    def __init__(
        self, nodes: Sequence[Node], limits: Mapping[str, Mapping[str, int]] | None = None
    ) -> None:
        self.family = Nvidia()
        self.families = {self.family.name: self.family}
        self.ledger = Ledger()
        self.ledger.quotas = QuotaTracker(limits or {})
        for node in nodes:
            inventory = self.family.inventory(node)
            assert isinstance(inventory, Inventory), inventory
            large = replace(node, allocatable=ALLOCATABLE)
            self.ledger.add_node(large, {self.family.name: inventory})
        self.tables: ClassTables = tables_of(self.ledger)
        self.classifier = PodClassifier(self.families, quotas=self.ledger.quotas)

    def classify(self, pod: Pod) -> PodClass:
        """Return the class of the pod, as it was admitted."""
        stored = admit_pod(pod, self.families)
        assert not isinstance(stored, Rejection), stored.text
        return self.classifier.classify(stored)

    def denial(self, pod: Pod) -> Rejection | None:
        """Return why admission would deny the pod, None if it would not."""
        stored = admit_pod(pod, self.families)
        return (
            stored
            if isinstance(stored, Rejection)
            else quota_denial(stored, self.families, quotas=self.ledger.quotas)
        )

    def place(self, pod: Pod) -> str:
        """Place the pod on the best node and return its name, or the reasons of all nodes."""
        pod_class = self.classify(pod)
        placement = best_fit(pod_class, self.tables)
        if placement is None:
            histogram = self.tables.histogram(pod_class, below=self.ledger.count)
            return "; ".join(rejection.text for rejection, _ in histogram)
        self.ledger.hold(holding_of(pod.uid, pod_class, placement))
        self.ledger.check()
        return self.ledger.names[placement.row]

    def used(self, namespace: str = TEAM) -> dict[str, int]:
        """Return a namespace's nonzero usage."""
        return dict(self.ledger.quotas.counts().get(namespace, {}))
