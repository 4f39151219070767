"""The predicted pods equal those that real operators have created; see `recorded_operators`."""

import json
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from springtide.base.selectors import NodeSelectorTerm
from springtide.base.taints import Toleration
from springtide.engine.scheduler.framework.requests import exact_requests
from springtide.model.pod import Pod
from springtide.model.volumes import Volume
from tests.support.builders.workloads import read

RECORDINGS: Final = sorted(Path(__file__).with_name("recorded_operators").glob("*/*.json"))
# The API server gives these to every pod.
DEFAULT_TOLERATIONS: Final = frozenset(
    Toleration(key=f"node.kubernetes.io/{name}", operator="Exists", effect="NoExecute")
    for name in ("not-ready", "unreachable")
)
# A new claim is left out of a pod's volumes unless the input says what would provision it.
STORAGE_CLASS: Final = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {
        "name": "standard",
        "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
    },
    "provisioner": "disks.example.com",
    "volumeBindingMode": "WaitForFirstConsumer",
}


class Needs(NamedTuple):
    """What a pod needs of a node."""

    requests: tuple[tuple[str, int], ...]
    node_selector: tuple[tuple[str, str], ...]
    required_node_terms: tuple[NodeSelectorTerm, ...] | None
    tolerations: frozenset[Toleration]
    volumes: frozenset[Volume]


def count_needs(pods: Iterable[Pod]) -> Counter[Needs]:
    counts: Counter[Needs] = Counter()
    for pod in pods:
        needs = Needs(
            requests=tuple(sorted(exact_requests(pod.spec).items())),
            node_selector=tuple(sorted(pod.spec.node_selector)),
            required_node_terms=pod.spec.required_node_terms,
            tolerations=frozenset(pod.spec.tolerations) - DEFAULT_TOLERATIONS,
            volumes=frozenset(pod.spec.volumes),
        )
        counts[needs] += 1
    return counts


@pytest.fixture(params=RECORDINGS, ids=lambda path: f"{path.parent.name}/{path.stem}")
def recording(request):
    return json.loads(request.param.read_text(encoding="utf-8"))


def test_manifests_predict_the_pods_that_the_operator_created(recording):
    pods = [item for item in recording["objects"] if item["kind"] == "Pod"]
    created = read(*pods).pods
    assert len(created) == len(pods)

    predicted = read(STORAGE_CLASS, *recording["manifests"])

    assert count_needs(predicted.manifests) == count_needs(created)
    assert [problem.text for problem in predicted.problems if problem.is_blocking] == []


def test_stored_objects_need_no_further_pod_and_give_no_problem(recording):
    stored = read(*recording["objects"])

    assert [pod.name for pod in stored.manifests] == []
    assert [problem.text for problem in stored.problems] == []


def test_applying_the_manifests_again_needs_no_further_pod(recording):
    decoded = read(STORAGE_CLASS, *recording["objects"], *recording["manifests"])

    assert [pod.name for pod in decoded.manifests] == []
