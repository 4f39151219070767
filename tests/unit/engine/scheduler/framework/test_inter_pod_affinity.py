"""InterPodAffinity cases.

The cases with a mismatch key use stored pods: kube-scheduler ignores label keys that were not
merged into the selector.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import pytest
from _pytest.mark import ParameterSet
from msgspec.structs import replace

from springtide.base.selectors import LabelSelector, LabelSelectorRequirement, label_selector
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.pod_affinity import (
    NO_INTER_POD_CONSTRAINTS,
    AffinityTerm,
    InterPodConstraints,
)
from springtide.model.rejection import Rejection
from springtide.wire.k8s.pod_affinity import merge_label_keys
from tests.support.harness.filter_plugins import (
    filter_nodes,
    large_node,
    ledger_of,
    resolvable,
    unresolvable,
)

RULE: Final = "InterPodAffinity"
AFFINITY_MISMATCH = unresolvable(RULE, "node(s) didn't match pod affinity rules")
ANTI_MISMATCH = resolvable(RULE, "node(s) didn't match pod anti-affinity rules")
EXISTING_ANTI = resolvable(RULE, "node(s) didn't satisfy existing pods anti-affinity rules")

NODE1 = large_node("node1", {HOSTNAME_LABEL: "node1", "region": "r1", "zone": "z11"})
SCAN = {"service": "securityscan"}


def selects(operator: str, *values: str) -> LabelSelector:
    requirement = LabelSelectorRequirement(key="service", operator=operator, values=values)
    return LabelSelector(match_expressions=(requirement,))


def term_for(selector: LabelSelector, key: str = "region", **changes: object) -> AffinityTerm:
    return replace(AffinityTerm(topology_key=key, selector=selector), **changes)


def a_pod(
    constraints: InterPodConstraints = NO_INTER_POD_CONSTRAINTS,
    labels: Mapping[str, str] | None = None,
    *,
    uid: str = "pending",
    on: str = "",
    namespace: str = "default",
) -> Pod:
    return Pod(
        namespace=namespace,
        name=uid,
        uid=uid,
        spec=PodSpec(neighbours=constraints),
        labels=SCAN if labels is None else labels,
        node_name=on,
    )


def row(
    name: str,
    pending: Pod,
    existing: Pod | None,
    expected: Rejection | None,
    *,
    node: Node = NODE1,
    also: Node | None = None,
) -> ParameterSet:
    """Return a case: an incoming pod, a scheduled pod and the expected node result."""
    nodes = [node] if also is None else [node, also]
    scheduled = [] if existing is None else [existing]
    return pytest.param(pending, nodes, scheduled, expected, id=name)


EXISTING = a_pod(uid="existing", on="node1")
REGION_TERM = term_for(selects("In", "securityscan", "value2"))
ZONE_TERM = term_for(selects("In", "securityscan", "value2"), "zone")
UNMATCHED_TERM = term_for(selects("In", "antivirusscan"), HOSTNAME_LABEL)


SELF_AFFINE = a_pod(InterPodConstraints(affinity=(REGION_TERM,)))
"""A pod whose affinity term matches its own labels."""
OTHER_LABELS = {"service": "else"}
NODE2 = large_node("node2", {"region": "r2"})
TEAM = {"team": "x"}


def existing_anti_affine(operator: str = "In") -> Pod:
    """Return a scheduled pod with a zonal anti-affinity term."""
    terms = (term_for(selects(operator, "securityscan"), "zone"),)
    return a_pod(InterPodConstraints(anti_affinity=terms), uid="existing", on="node1")


def affine(*terms: AffinityTerm, labels: Mapping[str, str] | None = None) -> Pod:
    return a_pod(InterPodConstraints(affinity=terms), labels)


def anti_affine(*terms: AffinityTerm) -> Pod:
    return a_pod(InterPodConstraints(affinity=(REGION_TERM,), anti_affinity=terms))


def affine_to_namespaces(selector: LabelSelector) -> Pod:
    """Return a pod with affinity to pods in the namespaces that the selector matches."""
    return affine(replace(REGION_TERM, namespace_selector=selector), labels={})


def avoids_other_versions(version: str) -> Pod:
    """Return a pod, as a server stores it, that avoids pods of its app in another version."""
    term = AffinityTerm(
        topology_key="zone", selector=label_selector({"app": "x"}), mismatch_label_keys=("ver",)
    )
    incoming = a_pod(InterPodConstraints(anti_affinity=(term,)), {"app": "x", "ver": version})
    return replace(incoming, spec=merge_label_keys(incoming.spec, incoming.labels))


OF_VERSION_1 = a_pod(labels={"app": "x", "ver": "1"}, uid="existing", on="node1")
IN_TEAM = a_pod(uid="existing", on="node1", namespace="team-x")


@pytest.mark.parametrize(
    ("pending", "nodes", "existing", "expected"),
    [
        row("no terms", a_pod(), EXISTING, None),
        row("affinity with In", SELF_AFFINE, EXISTING, None),
        row(
            "affinity with NotIn",
            affine(term_for(selects("NotIn", "securityscan3"))),
            EXISTING,
            None,
        ),
        row(
            "affinity to another namespace",
            affine(replace(REGION_TERM, namespaces=("Diff",)), labels=OTHER_LABELS),
            EXISTING,
            AFFINITY_MISMATCH,
        ),
        row(
            "affinity matches no pod",
            affine(term_for(selects("In", "antivirusscan")), labels=OTHER_LABELS),
            EXISTING,
            AFFINITY_MISMATCH,
        ),
        row(
            "one of two affinity terms matches",
            affine(REGION_TERM, term_for(selects("In", "WrongValue"))),
            EXISTING,
            AFFINITY_MISMATCH,
        ),
        row("anti-affinity matches no pod", anti_affine(UNMATCHED_TERM), EXISTING, None),
        row("anti-affinity matches in the zone", anti_affine(ZONE_TERM), EXISTING, ANTI_MISMATCH),
        row(
            "existing pod repels a pod with terms",
            anti_affine(UNMATCHED_TERM),
            existing_anti_affine(),
            EXISTING_ANTI,
        ),
        row(
            "existing pod repels a pod without terms",
            a_pod(),
            existing_anti_affine(),
            EXISTING_ANTI,
        ),
        row("existing anti-affinity does not match", a_pod(), existing_anti_affine("NotIn"), None),
        row("first pod matches itself", SELF_AFFINE, None, None),
        row(
            "first pod without the topology key",
            SELF_AFFINE,
            None,
            AFFINITY_MISMATCH,
            node=large_node("bare"),
        ),
        row(
            "match only in the second region",
            SELF_AFFINE,
            replace(EXISTING, node_name="node2"),
            AFFINITY_MISMATCH,
            also=NODE2,
        ),
        row(
            "match only in the first region",
            SELF_AFFINE,
            EXISTING,
            AFFINITY_MISMATCH,
            node=NODE2,
            also=NODE1,
        ),
        row(
            "anti-affinity with an absent topology key",
            anti_affine(term_for(selects("Exists"), "absent")),
            EXISTING,
            None,
        ),
        row(
            "matching namespace selector", affine_to_namespaces(label_selector(TEAM)), IN_TEAM, None
        ),
        row("empty namespace selector", affine_to_namespaces(label_selector({})), IN_TEAM, None),
        row(
            "anti-affinity to a terminating pod",
            anti_affine(ZONE_TERM),
            replace(EXISTING, is_terminating=True),
            ANTI_MISMATCH,
        ),
        row("mismatch key, same version", avoids_other_versions("1"), OF_VERSION_1, None),
        row("mismatch key, other version", avoids_other_versions("2"), OF_VERSION_1, ANTI_MISMATCH),
    ],
)
def test_filter_applies_terms_of_incoming_and_existing_pods(
    pending: Pod, nodes: Sequence[Node], existing: Sequence[Pod], expected: Rejection | None
) -> None:
    rejections = filter_nodes(pending, nodes, existing, namespaces={"team-x": TEAM})

    assert rejections[0] == expected


@pytest.mark.parametrize(
    ("pending", "existing"),
    [
        pytest.param(a_pod(), EXISTING, id="no terms"),
        pytest.param(
            a_pod(), existing_anti_affine("NotIn"), id="existing anti-affinity does not match"
        ),
    ],
)
def test_no_check_is_prepared_when_no_term_applies(pending: Pod, existing: Pod) -> None:
    ledger = ledger_of([NODE1], [existing])

    prepared = Framework().prepare(build_pod_info(pending, with_identity=True), ledger)

    assert prepared.cluster_checks == ()


MALFORMED = (term_for(selects("In", "{{.bad-value.}}")),)


@pytest.mark.parametrize(
    ("constraints", "field"),
    [
        pytest.param(
            InterPodConstraints(affinity=MALFORMED), "requiredAffinityTerms", id="affinity"
        ),
        pytest.param(
            InterPodConstraints(anti_affinity=MALFORMED),
            "requiredAntiAffinityTerms",
            id="anti-affinity",
        ),
        (InterPodConstraints(preferred_affinity=MALFORMED), "preferredAffinityTerms"),
        (InterPodConstraints(preferred_anti_affinity=MALFORMED), "preferredAntiAffinityTerms"),
    ],
)
def test_a_malformed_term_rejects_the_pod_even_if_it_is_only_preferred(
    constraints: InterPodConstraints, field: str
) -> None:
    (rejection,) = filter_nodes(a_pod(constraints), [NODE1], [EXISTING])

    assert rejection is not None
    assert rejection.is_unresolvable
    assert rejection.text.startswith(f"parsing pod: {field}: values[0][service]: Invalid value:")


def test_malformed_terms_of_existing_pods_are_ignored() -> None:
    constraints = InterPodConstraints(anti_affinity=(ZONE_TERM, *MALFORMED))

    assert filter_nodes(a_pod(), [NODE1], [a_pod(constraints, uid="existing", on="node1")]) == [
        None
    ]


def test_unknown_namespace_does_not_match_a_nonempty_selector() -> None:
    term = replace(REGION_TERM, namespace_selector=label_selector({"team": "x"}))
    existing = a_pod(uid="existing", on="node1", namespace="team-x")

    assert filter_nodes(
        a_pod(InterPodConstraints(affinity=(term,)), labels={}), [NODE1], [existing]
    ) == [AFFINITY_MISMATCH]
