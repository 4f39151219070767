"""Input validation across fields and objects."""

import json

import pytest

from springtide.state.validation import missing_node_notes, validate_input
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.builders.manifests import (
    REQUIRED,
    Json,
    claim,
    node,
    pod,
    pod_with_volume,
    storage_class,
    volume,
)


def read(*documents: Json) -> DecodedInput:
    return decode(
        [InputSource(f"{n}.json", json.dumps(d).encode()) for n, d in enumerate(documents)]
    )


def fields(*documents: Json) -> list[tuple[str, str, str]]:
    problems = validate_input(read(*documents))
    return [(problem.source, problem.object, problem.field) for problem in problems]


def running(name: str, node_name: str, phase: str = "Running") -> Json:
    return pod(name, nodeName=node_name) | {"status": {"phase": phase}}


def test_valid_input_has_no_problems() -> None:
    assert fields(node(), pod_with_volume(), claim(), storage_class(), volume()) == []


@pytest.mark.parametrize(
    ("pods", "notes"),
    [
        ([], ()),
        ([running("a", "n1"), running("b", "gone", "Succeeded")], ()),
        (
            [running("a", "gone")],
            ("1 pod runs on a node that is not in the input. Add the Node objects.",),
        ),
        (
            [running("a", "gone"), running("b", "lost"), running("c", "n1")],
            ("2 pods run on nodes that are not in the input. Add the Node objects.",),
        ),
    ],
)
def test_pods_whose_nodes_are_missing_are_counted(pods: list[Json], notes: tuple[str, ...]) -> None:
    assert missing_node_notes(read(node(), *pods)) == notes


def test_claim_shared_by_several_pods_is_reported_once() -> None:
    second = pod_with_volume() | {"metadata": {"name": "q", "namespace": "shop", "uid": "q"}}

    problems = fields(claim(storageClassName="slow"), storage_class(), pod_with_volume(), second)

    assert problems == [("0.json", "PersistentVolumeClaim/shop/data", "spec.storageClassName")]


def test_claims_of_bound_pods_are_not_validated() -> None:
    bound_pod = pod_with_volume()
    bound_pod["spec"]["nodeName"] = "n1"

    assert fields(claim(storageClassName="slow"), storage_class(), bound_pod) == []


def test_preferred_terms_and_init_containers_are_validated() -> None:
    selector = {"matchExpressions": [{"key": "a", "operator": "Is"}]}
    term = {"topologyKey": "zone", "labelSelector": {}, "namespaceSelector": selector}
    preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    affinity = {"podAntiAffinity": {preferred: [{"weight": 1, "podAffinityTerm": term}]}}
    init_containers = [{"name": "i", "resources": {"requests": {"memory": "-1Gi"}}}]

    problems = fields(pod(affinity=affinity, initContainers=init_containers))

    assert [field for _, _, field in problems] == [
        'spec.initContainers[0].resources.requests["memory"]',
        f"spec.affinity.podAntiAffinity.{preferred}[0].podAffinityTerm.namespaceSelector",
    ]


def test_each_invalid_selector_term_is_reported() -> None:
    bad = {"key": "zone", "operator": "In"}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [bad]}, {"matchFields": [bad]}]}

    problems = fields(pod(affinity={"nodeAffinity": {REQUIRED: terms}}))

    path = f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms"
    assert [field for _, _, field in problems] == [
        f"{path}[0].matchExpressions[0].values",
        f"{path}[1].matchFields[0].values",
    ]
