"""Class tables for DRA pods stay correct under churn, including shared devices."""

import numpy as np
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import PASSES, Framework
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.resource_claims import ClaimTemplate
from springtide.model.resource_slices import NodeScope
from tests.support.builders.dra import (
    AttributeSelectors,
    claim,
    content,
    dra_device,
    objects,
    pod_with_claims,
    request,
    resource_slice,
)
from tests.support.builders.records import node
from tests.support.sampling import examples

NODES = ("a", "b", "c")
LOCAL_SLICES = [resource_slice(dra_device("d0"), dra_device("d1"), node=name) for name in NODES]
NET = resource_slice(
    dra_device("n0"), dra_device("n1"), pool="net", scope=NodeScope(is_everywhere=True)
)
TEMPLATES = [
    ClaimTemplate(namespace="default", name=f"t{count}", content=content(request(count=count)))
    for count in (1, 3)
]
PODS = (
    pod_with_claims(template="t1"),
    pod_with_claims(template="t3"),
    pod_with_claims("shared"),
    pod_with_claims("shared", template="t1"),
    pod_with_claims(),
)
STEPS = st.lists(
    st.tuples(st.integers(0, len(PODS) - 1), st.integers(0, len(NODES) - 1), st.booleans()),
    max_size=12,
)


@settings(max_examples=examples(60))
@given(steps=STEPS, has_net=st.booleans())
def test_tables_match_a_fresh_evaluation(
    steps: list[tuple[int, int, bool]], *, has_net: bool
) -> None:
    dra_objects = objects(*LOCAL_SLICES, *([NET] if has_net else []), *TEMPLATES, claim("shared"))
    overlay = Overlay(Ledger())
    for name in NODES:
        overlay.add_node(node(name))
    ledger = overlay.ledger
    tables = ClassTables(ledger, Framework(devices=dra_objects, selectors=AttributeSelectors()), {})
    classifier = PodClassifier({}, devices=dra_objects)
    overlay.fork()

    for number, (pod_index, row, releases) in enumerate(steps):
        if releases and ledger.holdings:
            overlay.release(next(iter(ledger.holdings)))
        pod = replace(PODS[pod_index], uid=f"pod-{number}")
        pod_class = classifier.classify(pod)
        placement = tables.place(pod_class, row)
        if isinstance(placement, Placement):
            overlay.hold(holding_of(pod.uid, pod_class, placement))
        ledger.check()

        assert fits(tables, classifier) == fresh_fits(
            ledger, classifier, Framework(devices=dra_objects, selectors=AttributeSelectors())
        )

    overlay.revert()


def fits(tables: ClassTables, classifier: PodClassifier) -> list[list[bool]]:
    """Return for each pod on which rows it fits, by its table."""
    count = tables.ledger.count
    classes = map(classifier.classify, PODS)
    return [(tables.table(pod_class).code[:count] == FITS).tolist() for pod_class in classes]


def fresh_fits(ledger: Ledger, classifier: PodClassifier, framework: Framework) -> list[list[bool]]:
    """Return for each pod on which rows it fits, by a framework without caches."""

    def evaluate(pod: Pod) -> list[bool]:
        prepared = framework.prepare(classifier.classify(pod).info, ledger)
        verdicts = framework.evaluate(prepared, ledger, np.arange(ledger.count))
        return [code == PASSES for code in verdicts.rule.tolist()]

    return [evaluate(pod) for pod in PODS]
