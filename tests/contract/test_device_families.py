"""What every device family of the registry must do, in the engine and in the commands."""

import asyncio
import json
import random
from contextlib import suppress

import numpy as np
import pytest
from msgspec.structs import replace

from springtide.apps.autoscaler.simulated_plugins import encode_registration
from springtide.apps.extender.device_metrics import render_device_metrics
from springtide.cli.main import run
from springtide.engine.placement.admission import admit_pod
from springtide.engine.simulation.evaluator import DeviceEvaluator, DeviceOnlyPolicies
from springtide.engine.simulation.inventory import InventoryResolver
from springtide.engine.simulation.stateless import NodeInspector, filter_nodes
from springtide.model.device import Allocation
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.state.inputs import InvalidInputError
from springtide.state.registry import PlacementPolicies, build_families, default_device_config
from springtide.wire.documents import decode
from springtide.wire.k8s import DecodeCache
from springtide.wire.simulation.arguments import read_filter_request
from springtide.wire.source import InputSource
from tests.support.builders.families import SAMPLES
from tests.support.harness.device_scheduler import SchedulerCluster

FAMILIES = build_families(None, PlacementPolicies())
every_family = pytest.mark.parametrize("name", FAMILIES)


def cluster_of(*nodes):
    cluster = SchedulerCluster(families=FAMILIES)
    cluster.add(*nodes)
    return cluster


def churn(name):
    """Yield a cluster and a pod before each of a seeded series of placements and deletions."""
    sample, rng = SAMPLES[name], random.Random(name)
    cluster = cluster_of(sample.node("a"))
    index = 0
    while index < 30:
        policy = {"hami.io/gpu-scheduler-policy": rng.choice(["spread", "binpack", "mutex"])}
        manifest = sample.pod(
            f"p{index}",
            *rng.choices(sample.sizes, k=rng.choice([1, 1, 2])),
            init=rng.choices([{}, *sample.sizes], k=rng.choice([0, 0, 1])),
            annotations=policy | rng.choice(sample.variants),
        )
        pod = admit_pod(manifest, FAMILIES)
        if isinstance(pod, Pod) and cluster.scheduler.class_of(pod).rejection:
            continue  # The vendor's device plugin cannot serve such a pod.
        index += 1
        if isinstance(pod, Pod):
            yield cluster, pod
            if not cluster.filter(pod).node:
                cluster.delete(
                    rng.choice(
                        [holder.uid for holder in cluster.scheduler.allocations.all()] or [""]
                    )
                )


@pytest.mark.exhaustive
@every_family
def test_vectorized_results_equal_exact_placement(name):
    family, rows, outcomes = FAMILIES[name], np.array([0]), set()
    for cluster, pod in churn(name):
        request, columns = family.parse_pod_request(pod), cluster.scheduler.ledger.devices[name]
        view, fitting = columns.view(0), 0
        first = family.place(request, view)
        while isinstance(placed := family.place(request, view), Allocation):
            view, fitting = view.plus(family.shares(placed, view.inventory)), fitting + 1

        results, headroom = (
            family.evaluate(request, columns, rows),
            family.headroom(request, columns, rows),
        )

        assert results.fits[0] or not fitting
        if results.is_exact[0] and not fitting:
            assert not results.fits[0]
            assert family.rejection(request, results.codes[0]) == first
        assert not headroom.is_known[0] or headroom.counts[0] == fitting
        outcomes.add(bool(fitting))
    assert outcomes == {True, False}


@pytest.mark.exhaustive
@every_family
def test_allocations_round_trip_never_overcommit_and_are_released(name):
    family = FAMILIES[name]
    for cluster, pod in churn(name):
        ledger = cluster.scheduler.ledger
        before = ledger.view(0, name)

        if cluster.filter(pod).node:
            after, decoded = ledger.view(0, name), family.decode(cluster.pods[pod.uid])
            assert before != after == before.plus(family.shares(decoded, before.inventory))
            for device, usage in zip(after.inventory.devices, after.usages, strict=True):
                assert usage.slots <= device.slots
                assert usage.memory_mib <= device.memory_mib
                assert usage.cores <= device.cores
        cluster.delete(pod.uid)

        assert ledger.view(0, name) == before
    ledger.check()


@every_family
def test_the_default_configuration_equals_having_none(name):
    configured = build_families(default_device_config(), PlacementPolicies())[name]

    assert configured.resource_names() == FAMILIES[name].resource_names()
    assert configured.quota_factors() == FAMILIES[name].quota_factors()


@pytest.mark.sampled
@pytest.mark.parametrize("name", [name for name in FAMILIES if name != "NVIDIA"])
def test_a_malformed_registration_leaves_other_devices_usable(name):
    sample, nvidia = SAMPLES[name], SAMPLES["NVIDIA"]
    absurd = dict.fromkeys(sample.capacity, 10**12)
    node = sample._replace(register=lambda _node: "[null]", capacity=absurd).node("a")
    cluster = cluster_of(replace(node, annotations=node.annotations | nvidia.node("a").annotations))

    assert [cluster.filter(sample.pod("own")).refusals["a"]] == cluster.scheduler.nodes.errors("a")
    assert cluster.filter(nvidia.pod("other")).node == "a"


@pytest.mark.sampled
@every_family
def test_the_simulation_finds_the_devices_of_template_nodes(name):
    sample = SAMPLES[name]
    nodes = [sample._replace(key="", capacity={}).node_object("bare"), sample.node_object("a")]
    body = json.dumps({"Pod": sample.pod_object("p"), "Nodes": {"items": nodes}}).encode()
    request = read_filter_request(body, DecodeCache(), nodes_max=2)
    evaluator = DeviceEvaluator(FAMILIES, DeviceOnlyPolicies({}))

    groups = filter_nodes(
        request.pod, request.nodes, NodeInspector(InventoryResolver(FAMILIES), evaluator, str)
    )

    assert [group.positions for group in groups if group.annotations] == [[1]]


@pytest.fixture
def cli(tmp_path, capsys):
    def call(command, *objects):
        path = tmp_path / "input.yaml"
        path.write_text(
            "\n---\n".join(item if isinstance(item, str) else json.dumps(item) for item in objects)
        )
        run([*command.split(), "-f", str(path)])
        output = capsys.readouterr()
        assert output.out, output.err
        return output.out

    return call


def node_groups(**fields):
    group = {"name": "g", "maxSize": 9, "nodeSelector": {"matchLabels": {"pool": "devices"}}}
    return {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "NodeGroups",
        "groups": [group | fields],
    }


def with_running_pod(sample):
    """Return a node with one pod, as the scheduler has annotated it."""
    cluster = cluster_of(sample.node("acme-7"))
    cluster.filter(admit_pod(sample.pod("old"), FAMILIES))
    running = sample.pod_object("old", annotations=cluster.pods["old"].annotations)
    running["spec"]["nodeName"], running["metadata"]["uid"] = "acme-7", "old"
    return sample.node_object("acme-7"), running | {"status": {"phase": "Running"}}


def pending(sample, count):
    return [sample.pod_object(f"p{index}") for index in range(count)]


def planned(text):
    """Return how many pods fit now, and how many nodes are added."""
    report = json.loads(text)
    assert report["problems"] == []
    return len(report["fitting"]), sum(len(group["nodes"]) for group in report["groups"])


@pytest.mark.exhaustive
@every_family
def test_plan_fills_a_node_and_adds_more_also_from_an_anonymized_snapshot(name, cli):
    sample = SAMPLES[name]
    objects = (*with_running_pod(sample), *pending(sample, 2 * sample.per_node), node_groups())
    snapshot = cli("snapshot --anonymize", *objects, default_device_config())
    packing = "--node-policy fragmentation --device-policy fragmentation"

    assert planned(cli(f"plan -o json {packing}", *objects)) == (sample.per_node - 1, 2)
    assert planned(cli("plan -o json", snapshot)) == (sample.per_node - 1, 2)
    assert "acme-7" not in snapshot


@pytest.mark.exhaustive
@every_family
def test_a_captured_profile_scales_an_empty_group(name, cli):
    sample = SAMPLES[name]
    node = sample.node_object("a")
    template = {
        "labels": node["metadata"]["labels"],
        "allocatable": {"cpu": "8", "memory": "8Gi", "pods": "99"},
    }
    objects = (
        cli("profile capture", node, default_device_config()),
        node_groups(template=template),
        *pending(sample, sample.per_node + 1),
    )

    assert planned(cli("plan -o json", cli("snapshot --anonymize", *objects))) == (0, 2)


@pytest.mark.sampled
@every_family
def test_kwok_simulates_a_profile_or_rejects_it(name, cli):
    captured = cli("profile capture", SAMPLES[name].node_object("a"), default_device_config())
    (profile,) = decode([InputSource("profile", captured.encode())]).profiles

    with suppress(InvalidInputError):
        annotations, _ = encode_registration("b", profile, FAMILIES)
        devices = FAMILIES[name].inventory(Node(name="b", annotations=annotations)).devices
        assert len({device.id for device in devices if device.is_healthy}) == 8


@pytest.mark.sampled
@every_family
def test_headroom_counts_each_device_once(name, cli):
    assert cli("headroom", *with_running_pod(SAMPLES[name])).startswith("7 of 8 devices")


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "size", "text"),
    [
        ("AMD", {"gpu": 8, "gpumem": 1}, "largest free is 280, 304 requested"),
        ("Mthreads", {"vgpu": 8}, "48 GiB requested"),
        ("Enflame", {"drs-gcu": 4}, "no DRS profile matches"),
        ("kunlun", {"xpu": 3}, "1, 2, 4 or 8 connected devices"),
    ],
)
def test_why_uses_the_rules_and_units_of_the_family(name, size, text, cli):
    sample = SAMPLES[name]

    report = json.loads(
        cli("why p -o json", *with_running_pod(sample), sample.pod_object("p", size))
    )

    (verdict,) = report["pods"][0]["verdicts"]
    assert text in verdict["sentence"]
    assert verdict["reason"] in report["pods"][0]["message"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "size", "fitting"),
    [("AMD", {"gpu": 9}, 3), ("AWSNeuron", {"core": 3}, 5), ("kunlun", {"xpu": 3}, 2)],
)
def test_without_hami_the_resources_of_vendor_plugins_are_only_counted(name, size, fitting, cli):
    sample = SAMPLES[name]._replace(key="", sizes=[size])
    pods = pending(sample, 6)
    for pod in pods:
        del pod["spec"]["schedulerName"]

    assert planned(cli("plan -o json", sample.node_object("a"), *pods))[0] == fitting


@pytest.mark.parametrize(
    ("name", "capacity", "size", "key"),
    [
        ("AWSNeuron", {"": 4, "core": 16}, {"core": 2}, "AWS_NEURON_IDS"),
        ("kunlun", {"xpu": 16}, {"xpu": 2}, "BAIDU_COM_DEVICE_IDX"),
    ],
)
def test_large_nodes_hand_out_every_index_once(name, capacity, size, key):
    sample = SAMPLES[name]._replace(capacity=capacity)
    cluster = cluster_of(sample.node("a"))

    patches = [cluster.filter(sample.pod(f"p{index}", size)).patch for index in range(9)]

    assert patches.pop() is None
    indexes = ",".join(patch.annotations[key] for patch in patches).split(",")
    assert sorted(map(int, indexes)) == list(range(16))


def test_amd_core_metrics_are_percentages():
    cluster = cluster_of(SAMPLES["AMD"].node("a"))
    cluster.filter(SAMPLES["AMD"].pod("p", {"gpu": 1, "gpucores": 33}))

    lines = (
        asyncio.run(render_device_metrics(cluster.scheduler, cluster.pods)).decode().splitlines()
    )

    values = {line.split()[-1] for line in lines if line.startswith("hami") and "_core_" in line}
    assert values == {"0", "33", "100"}


@pytest.mark.parametrize(
    ("also_managed", "fitting"), [("aws.amazon.com/neuron", 1), ("nvidia.com/gpumem", 0)]
)
def test_the_neuron_extender_of_aws_is_not_mistaken_for_hami(also_managed, fitting, cli):
    sample = SAMPLES["AWSNeuron"]
    managed = [{"name": "aws.amazon.com/neuroncore"}, {"name": also_managed}]
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "extenders": [
            {
                "urlPrefix": "http://extender.invalid",
                "filterVerb": "filter",
                "managedResources": managed,
            }
        ],
    }
    pod = sample.pod_object("p", {"core": 3})
    del pod["spec"]["schedulerName"]

    report = json.loads(cli("plan -o json", sample.node_object("a"), pod, config))

    assert len(report["fitting"]) == fitting
