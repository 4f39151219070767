"""What every device family of the registry must do, in the engine and in the commands."""

import json
import random

import numpy as np
import pytest
from msgspec.structs import replace

from springtide.cli.main import run
from springtide.engine.placement.admission import admit_pod
from springtide.engine.simulation.evaluator import DeviceEvaluator, DeviceOnlyPolicies
from springtide.engine.simulation.inventory import InventoryResolver
from springtide.engine.simulation.stateless import NodeInspector, filter_nodes
from springtide.model.device import Allocation
from springtide.model.pod import Pod
from springtide.state.registry import PlacementPolicies, build_families, default_device_config
from springtide.wire.k8s import DecodeCache
from springtide.wire.simulation.arguments import read_filter_request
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
    for index in range(30):
        policy = {"hami.io/gpu-scheduler-policy": rng.choice(["spread", "binpack", "mutex"])}
        manifest = sample.pod(
            f"p{index}",
            *rng.choices(sample.sizes, k=rng.choice([1, 1, 2])),
            init=rng.choices([{}, *sample.sizes], k=rng.choice([0, 0, 1])),
            annotations=policy | rng.choice(sample.variants),
        )
        if isinstance(pod := admit_pod(manifest, FAMILIES), Pod):
            yield cluster, pod
            if not cluster.filter(pod).node:
                cluster.delete(
                    rng.choice([each.uid for each in cluster.live.holders.all()] or [""])
                )


@every_family
def test_vectorized_results_equal_exact_placement(name):
    family, rows, outcomes = FAMILIES[name], np.array([0]), set()
    for cluster, pod in churn(name):
        request, columns = family.ask(pod), cluster.live.ledger.devices[name]
        view, fitting = columns.view(0), 0
        first = family.place(request, view)
        while isinstance(placed := family.place(request, view), Allocation):
            view, fitting = view.plus(family.shares(placed, view.inventory)), fitting + 1

        results, headroom = (
            family.evaluate(request, columns, rows),
            family.fill(request, columns, rows),
        )

        assert results.fits[0] or not fitting
        if results.is_exact[0] and not fitting:
            assert not results.fits[0]
            assert family.refusal(request, results.codes[0]) == first
        assert not headroom.is_known[0] or headroom.counts[0] == fitting
        outcomes.add(bool(fitting))
    assert outcomes == {True, False}


@every_family
def test_allocations_round_trip_never_overcommit_and_are_released(name):
    family = FAMILIES[name]
    for cluster, pod in churn(name):
        ledger = cluster.live.ledger
        before = ledger.view(0, name)

        if cluster.filter(pod).node:
            after, decoded = ledger.view(0, name), family.decode(cluster.pods[pod.uid])
            assert before != after == before.plus(family.shares(decoded, before.inventory))
            for device, use in zip(after.inventory.devices, after.uses, strict=True):
                assert use.slots <= device.slots
                assert use.memory_mib <= device.memory_mib
                assert use.cores <= device.cores
        cluster.delete(pod.uid)

        assert ledger.view(0, name) == before
    ledger.check()


@every_family
def test_the_default_configuration_equals_having_none(name):
    configured = build_families(default_device_config(), PlacementPolicies())[name]

    assert configured.resource_names() == FAMILIES[name].resource_names()
    assert configured.quota_factors() == FAMILIES[name].quota_factors()


@pytest.mark.parametrize("name", [name for name in FAMILIES if name != "NVIDIA"])
def test_a_malformed_registration_leaves_other_devices_usable(name):
    sample, nvidia = SAMPLES[name], SAMPLES["NVIDIA"]
    absurd = dict.fromkeys(sample.capacity, 10**12)
    node = sample._replace(register=lambda _node: "[null]", capacity=absurd).node("a")
    cluster = cluster_of(replace(node, annotations=node.annotations | nvidia.node("a").annotations))

    assert [cluster.filter(sample.pod("own")).refusals["a"]] == cluster.live.stock.errors("a")
    assert cluster.filter(nvidia.pod("other")).node == "a"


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
            "\n---\n".join(each if isinstance(each, str) else json.dumps(each) for each in objects)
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
    cluster = cluster_of(sample.node("worker"))
    cluster.filter(admit_pod(sample.pod("old"), FAMILIES))
    running = sample.pod_object("old", annotations=cluster.pods["old"].annotations)
    running["spec"]["nodeName"], running["metadata"]["uid"] = "worker", "old"
    return sample.node_object("worker"), running | {"status": {"phase": "Running"}}


def pending(sample, count):
    return [sample.pod_object(f"p{index}") for index in range(count)]


def planned(text):
    """Return how many pods fit now, and how many nodes are added."""
    report = json.loads(text)
    assert report["problems"] == []
    return report["summary"]["fitNow"], report["summary"]["newNodes"]


@every_family
def test_plan_fills_a_node_and_adds_more_also_from_an_anonymized_snapshot(name, cli):
    sample = SAMPLES[name]
    objects = (*with_running_pod(sample), *pending(sample, 2 * sample.per_node), node_groups())
    snapshot = cli("snapshot --anonymize", *objects, default_device_config())
    packing = "--node-policy fragmentation --device-policy fragmentation"

    assert planned(cli(f"plan -o json {packing}", *objects)) == (sample.per_node - 1, 2)
    assert planned(cli("plan -o json", snapshot)) == (sample.per_node - 1, 2)
    assert "worker" not in snapshot
