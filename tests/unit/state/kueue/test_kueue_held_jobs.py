"""`plan` only names the pods of the jobs that Kueue has rejected."""

import json

import msgspec
import pytest

from springtide.apps.plan.run import PlanRequest, run
from springtide.edge.machine import MachineClock, SeededRng
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders.kueue import (
    GPU,
    flavor,
    job,
    kueue_object,
    queue,
    rejected,
    running,
    workload,
)
from tests.support.builders.queued_jobs import api_object, gpu_node, gpu_pool

REJECTED = rejected("insufficient unused quota")
STORED = {"uid": "uid-train", "creationTimestamp": "2026-03-01T10:00:00Z"}
TRAIN = workload("train", "q", 3, 2, status=REJECTED)


def read(objects, **options):
    data = json.dumps([gpu_node("a"), *objects]).encode()
    return decode([InputSource(name="input.json", data=data)], **options)


def plan(decoded, **request):
    report = run(decoded, PlanRequest(**request), clock=MachineClock(), rng=SeededRng(0))
    return msgspec.to_builtins(report)


@pytest.mark.exhaustive
@pytest.mark.parametrize("namespace", ["", "ml", "other"])
@pytest.mark.parametrize(
    "objects",
    [
        pytest.param([*queue("q", {"gpu": 8}), running("etl", "q", "gpu", 4)], id="waiting"),
        pytest.param(queue("q", {"gpu": 4}), id="never"),
        pytest.param(queue("q", {"gpu": 8}), id="contradicted"),
        pytest.param(queue("other", {"gpu": 8}), id="no_queue"),
        pytest.param([*queue("q", {"gpu": 4}), job("train", "q", 3, 2, metadata=STORED)], id="job"),
    ],
)
def test_the_plan_is_the_same_without_the_pods_of_a_rejected_job(objects, namespace):
    objects = [flavor("gpu"), *objects, TRAIN]
    named, expanded = read(objects, with_held_pods=False), read(objects)

    plans = [plan(decoded, namespace=namespace) for decoded in (named, expanded)]

    assert (len(named.manifests), len(expanded.manifests)) == (0, 3)
    assert len(plans[0]["apart"]) == (0 if namespace == "other" else 3)
    # The notes are about the admission of new pods.
    assert plans[0] | {"input": None} == plans[1] | {"input": None}


def stored(objects):
    return [item | {"metadata": item["metadata"] | {"uid": item["kind"]}} for item in objects]


def test_a_rejected_job_is_planned_for_once_its_quota_is_raised():
    objects = [*stored([flavor("gpu"), *queue("q", {"gpu": 4})]), queue("q", {"gpu": 8})[0]]

    report = plan(read([*objects, TRAIN], with_held_pods=False))

    assert len(report["fitting"]) == 3


@pytest.mark.parametrize(("gpus", "size"), [(4, 2), (2, 1)])
def test_a_job_rejected_in_a_topology_is_planned_for_only_if_it_lacks_room(gpus, size):
    topology = kueue_object("Topology", "t", {"levels": [{"nodeLabel": "pool"}]})
    objects = [topology, flavor("gpu", topologyName="t"), *queue("q", {"gpu": 16}), gpu_pool(9)]

    train = workload("train", "q", 3, gpus, status=REJECTED)
    report = plan(read([*objects, train], with_held_pods=False))

    assert (report["groups"][0]["sizeAfter"], len(report["apart"])) == (size, 3 * (size == 1))


@pytest.mark.parametrize("with_held_pods", [False, True])
def test_a_rejected_job_takes_no_resource_quota_from_a_later_one(with_held_pods):
    hard = {"hard": {f"requests.{GPU}": 6}}
    quota = api_object("v1", "ResourceQuota", "gpus", hard, namespace="ml")
    objects = [flavor("gpu"), *queue("q", {"gpu": 4}), quota, TRAIN, job("small", "q")]

    report = plan(read(objects, with_held_pods=with_held_pods))

    assert [item["pod"] for item in report["fitting"]] == ["ml/small-0"]
