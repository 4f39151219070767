"""The bands, marks and bounds of the overview's devices over time."""

import json
import random

import pytest
from msgspec.structs import replace

from bench import clusters
from springtide.apps.ui.reports import ReportBuilder
from springtide.apps.ui.tide import SAMPLES_MAX, Sample, SampleSeries
from springtide.apps.ui.tide_bands import Band
from springtide.apps.ui.tide_marks import MARKS_MAX, SUBJECTS_MAX
from springtide.base.timestamps import format_timestamp
from springtide.state.cluster_state import build_cluster_state
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.gang_records import CacheEntry, PublishedRecords, StoredEviction
from springtide.wire.source import InputSource
from tests.support.builders import kueue
from tests.support.builders.capacity import pod_template, request
from tests.support.builders.device_holders import custom, holder, owned
from tests.support.builders.every_state import every_state_cluster
from tests.support.builders.gpu_clusters import GPU, plain_node, stored

START_S = 1_800_000_000
TRAIN, LLM = "Job/default/train", "StatefulSet/default/llm"


class Cluster:
    """Always has `gpu-0` with 8 devices. Times are relative to the start."""

    def __init__(self):
        self.builder = ReportBuilder(
            PlacementPolicies(), group_by_label="pool", previous=DecodedInput()
        )

    def observe(self, at_s, *objects, records=()):
        items = [node("gpu-0", -100), stored("agent", {}, nodeName="gpu-0"), *objects]
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
        decoded = decode([InputSource(name="cluster", data=text.encode())])
        decoded = replace(decoded, read_at_s=START_S + at_s, gang_records=records)
        decoded = self.builder.with_groups(decoded)
        self.counts = self.builder.count(decoded, build_cluster_state(decoded))
        return self.counts["tide"]


@pytest.fixture
def cluster():
    cluster = Cluster()
    cluster.observe(0)
    return cluster


def with_metadata(item, **fields):
    return item | {"metadata": item["metadata"] | fields}


def node(name, created_s, gpus=8):
    created = format_timestamp(START_S + created_s)
    return with_metadata(plain_node(name, {GPU: gpus} if gpus else {}), creationTimestamp=created)


def pod_of(kind, pod=None):
    return owned(pod or holder("pod", "gpu-0", 2), custom("v1", kind, "train", {}, {}))


def terminating(name, reason="PreemptionByScheduler"):
    pod = pod_of("Job", holder(name, "gpu-0", 2))
    pod["status"]["conditions"] = [{"type": "DisruptionTarget", "status": "True", "reason": reason}]
    return with_metadata(pod, deletionTimestamp=format_timestamp(START_S + 60))


def evicted(at_s, *, held=("gpu-0", "gone"), expires_s=9000):
    eviction = StoredEviction(
        workload=TRAIN,
        evicted_for=LLM,
        job="default/train",
        queue="default",
        priority=0,
        minimum=2,
        ranks=(0, 1),
        is_stopped=True,
        active=0,
        created="",
        held=held,
    )
    entry = CacheEntry("uid", 0, {0: "gpu-0", 1: "gone"}, evicted=START_S + at_s, eviction=eviction)
    return (PublishedRecords(1, "springtide-gang", START_S + expires_s, (entry,)),)


def bands(report):
    devices = report.samples[-1].devices
    return {band.name.lower(): devices[band] for band in Band if devices[band]}


def marks(report):
    return [(mark.first_s - START_S, mark.count, *mark.subjects) for mark in report.marks]


@pytest.mark.parametrize(
    ("pod", "band"),
    [
        (pod_of("ReplicaSet"), "inference"),
        (pod_of("StatefulSet"), "inference"),
        (pod_of("Job"), "training"),
        (pod_of("PyTorchJob"), "training"),
        (with_metadata(pod_of("StatefulSet"), labels={"notebook-name": "mine"}), "other"),
        (pod_of("Mystery"), "other"),
        (holder("bare", "gpu-0", 2), "other"),
    ],
)
def test_pod_counts_by_its_controller(cluster, pod, band):
    assert bands(cluster.observe(1, pod)) == {band: 2, "idle": 6}


def test_shared_device_is_divided_among_its_pods(cluster):
    shape, placed = clusters.shapes(1)[0], ("gpu-a100-80g-00000", "GPU-00000-0")
    service = pod_of("StatefulSet", clusters.pod(0, shape, placed=placed, memory_mib=30_000))
    job = pod_of("Job", clusters.pod(1, shape, placed=placed, memory_mib=45_000))

    devices = bands(cluster.observe(1, clusters.node(0, 1), service, job))

    assert (devices["inference"], devices["training"]) == (0.4, 0.6)


def test_bands_add_up_to_the_devices_of_usage(cluster):
    devices = bands(cluster.observe(1, *every_state_cluster(START_S)["items"]))

    states = cluster.counts["modelStates"].values()
    assert sum(devices.values()) == pytest.approx(sum(sum(row.values()) for row in states))
    assert devices["idle"] == sum(row.get("Idle", 0) for row in states)


@pytest.mark.parametrize(
    ("records", "free"),
    [
        (evicted(1), {"reserved": 6, "idle": 8}),
        (evicted(1, held=()), {"idle": 14}),
        (evicted(1, expires_s=2), {"idle": 14}),
    ],
)
def test_free_devices_of_a_home_are_reserved_while_it_is_held(cluster, records, free):
    report = cluster.observe(5, node("gpu-1", -9), pod_of("StatefulSet"), records=records)

    assert bands(report) == {"inference": 2, **free}


@pytest.mark.parametrize(
    ("met", "reserved"), [(("Provisioned",), 4), ((), 0), (("Provisioned", "BookingExpired"), 0)]
)
def test_booking_reserves_what_its_pods_have_not_taken(cluster, met, reserved):
    annotations = {"autoscaling.x-k8s.io/consume-provisioning-request": "train"}
    consumer = with_metadata(pod_of("Job"), annotations=annotations)

    report = cluster.observe(1, pod_template({GPU: "2"}), request(3, met=met), consumer)

    assert report.samples[-1].devices == (0, 2, reserved, 6 - reserved, 0)


def test_flat_cluster_adds_no_sample_and_a_report_never_changes(cluster):
    report = cluster.observe(60)
    cluster.observe(70, node("gpu-1", 65))

    assert (report.now_s, len(report.samples), report.marks) == (START_S + 60, 1, ())


def test_samples_stay_in_order_when_the_clock_steps_back(cluster):
    assert cluster.observe(-5, pod_of("Job")).samples[-1].at_s == START_S


def test_new_device_nodes_are_marked_once(cluster):
    cluster.observe(12, node("gpu-1", 10), node("gpu-2", 11))
    cluster.observe(20, node("gpu-1", 10, gpus=0))
    report = cluster.observe(30, node("gpu-1", 10), node("gpu-old", -50), node("cpu", 25, gpus=0))

    assert marks(report) == [(10, 2, "gpu")]


def test_new_node_is_marked_at_once_and_gets_its_pool_later(cluster):
    new = node("gpu-1", 10)

    assert marks(cluster.observe(11, with_metadata(new, labels={}))) == [(10, 1, "")]
    assert marks(cluster.observe(20, new)) == [(10, 1, "gpu")]


def test_eviction_is_marked_once_for_its_pods_and_its_record(cluster):
    cluster.observe(10, terminating("a"))
    cluster.observe(11, terminating("a"), terminating("b"))
    report = cluster.observe(100, terminating("b"), records=evicted(9))

    assert (marks(report), report.marks[0].evicted_for) == ([(10, 1, TRAIN)], LLM)
    assert len(cluster.observe(500, records=evicted(499)).marks) == 2


def test_pod_that_ends_for_another_reason_is_not_marked(cluster):
    assert marks(cluster.observe(10, terminating("a", "DeletionByPodGC"))) == []


@pytest.mark.parametrize(("gpus", "expected"), [(1, [(5, 1, "Job/ml/tune")]), (0, [])])
def test_kueue_eviction_is_marked_if_the_job_has_devices(cluster, gpus, expected):
    since = format_timestamp(START_S + 5)
    status = {"conditions": [{"type": "Evicted", "status": "True", "lastTransitionTime": since}]}

    report = cluster.observe(9, kueue.workload("tune", "team", gpus=gpus, status=status))

    assert marks(report) == expected


def test_what_happened_before_the_start_is_not_marked():
    cluster, objects = Cluster(), (node("gpu-1", 0), terminating("a"))
    cluster.observe(0, *objects)

    assert marks(cluster.observe(5, *objects, records=evicted(-2))) == []


def test_old_marks_are_merged_and_keep_their_count(cluster):
    count = 2 * MARKS_MAX
    for index in range(1, count + 1):
        at_s = 60 * index
        report = cluster.observe(at_s, node(f"pool{index}-0", at_s), records=evicted(at_s))

    assert len(report.marks) == MARKS_MAX
    assert sum(mark.count for mark in report.marks) == 2 * count
    assert max(len(mark.subjects) for mark in report.marks) == SUBJECTS_MAX
    assert marks(report)[-2:] == [(at_s, 1, f"pool{count}"), (at_s, 1, TRAIN)]


def test_week_of_samples_is_bounded_and_keeps_each_days_peak():
    series, rng, peaks = SampleSeries(), random.Random(0), set()
    for at_s in range(0, 7 * 86_400, 30):
        is_peak = at_s % 86_400 == 45_000
        inference, training = 60 if is_peak else rng.randrange(20), rng.randrange(40)
        sample = Sample(at_s, (inference, training, 0, 100 - inference - training, 0))
        series.add(sample)
        if is_peak:
            peaks.add(sample)
        assert len(series.samples) <= SAMPLES_MAX

    assert len(peaks.intersection(series.samples)) == 7
    assert (series.samples[0].at_s, series.samples[-1]) == (0, sample)
    assert {sum(sample.devices) for sample in series.samples} == {100}
