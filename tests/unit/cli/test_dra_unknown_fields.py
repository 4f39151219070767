"""A field of DRA's objects that Springtide does not know never ends in a yes."""

import json
import random
from copy import deepcopy
from pathlib import Path

import pytest

from springtide.cli.main import run
from springtide.wire.documents import decode
from springtide.wire.k8s import api_fields, dra_schema
from springtide.wire.k8s.unknown_fields import set_aside
from springtide.wire.source import InputSource
from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU, plain_node, stored
from tests.support.builders.manifests import api_object

SIZE = {"cpu": "8", "memory": "32Gi"}
_MAPS = {"attributes", "capacity", "counters", "consumedCapacity"}


@pytest.fixture
def cli(capsys, tmp_path):
    def call(command, objects, *flags):
        path = tmp_path / "cluster.json"
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        source = ["-A", "-f", str(path)] if command == "why" else [str(path)]
        code = run([command, *source, *flags, *([] if command == "snapshot" else ["-ojson"])])
        return code, json.loads(capsys.readouterr().out)

    return call


def blocking(report):
    return " ".join(problem["message"] for problem in report["problems"] if problem["isBlocking"])


def taint_rule(**spec):
    rule = api_object("DeviceTaintRule", "rule", version=dra.VERSION)
    return rule | {"spec": {"taint": {"key": "note", "effect": "None"}, **spec}}


def full_cluster(rng):
    """Return a cluster in which one pod starts, and whose objects have every level of DRA's API."""
    nodes = {"nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a"]}]}]}  # fmt: skip
    device = dra.gpu("a", 0) | {
        "allowMultipleAllocations": True,
        "taints": [{"key": "slow", "effect": "NoSchedule", "timeAdded": "2026-01-01T00:00:00Z"}],
        "consumesCounters": [{"counterSet": "card", "counters": {"parts": {"value": "1"}}}],
    }
    device["capacity"]["memory"]["requestPolicy"] = {"default": "1Gi", "validRange": {"min": "1Gi"}}
    counters = [{"name": "card", "counters": {"parts": {"value": "7"}}}]
    part = dra.resource_slice("a", [device], sharedCounters=counters)
    match rng.choice(["named", "selected", "per device"]):
        case "selected":
            part["spec"] |= {"nodeName": None, "nodeSelector": nodes}
        case "per device":
            part["spec"] |= {"nodeName": None, "perDeviceNodeSelection": True}
            device["nodeSelector"] = nodes
    template = dra.claim_template(
        "gpu",
        selector=f"{dra.ATTRIBUTES}.productName == 'NVIDIA L4'",
        constraints=[{"matchAttribute": f"{dra.DRIVER}/uuid"}],
        tolerations=[{"key": "slow", "operator": "Exists", "tolerationSeconds": 5}],
        capacity={"requests": {"memory": "2Gi"}},
    )
    (request,) = template["spec"]["spec"]["devices"]["requests"]
    if rng.random() < 0.5:
        request["firstAvailable"] = [request.pop("exactly") | {"name": "first"}]
    pod = dra.claiming_pod("p", "gpu")
    claim = api_object("ResourceClaim", "c", version=dra.VERSION, namespace="default")
    claim["spec"] = deepcopy(template["spec"]["spec"])
    pod["spec"]["resourceClaims"].append({"name": "shared", "resourceClaimName": "c"})
    if rng.random() < 0.5:
        result = {"request": "gpu", "driver": dra.DRIVER, "pool": "a", "device": "gpu-0"}
        result |= {"shareID": "1", "consumedCapacity": {"memory": "2Gi"}}
        allocation = {"devices": {"results": [result]}, "nodeSelector": deepcopy(nodes)}
        claim["status"] = {"allocation": allocation}
    rule = taint_rule(deviceSelector={"driver": dra.DRIVER})
    objects = [dra.device_class(), part, template, claim, rule]
    for item in objects:
        item["metadata"]["uid"] = item["kind"]
    return objects, [plain_node("a", SIZE), pod]


def levels(value, path):
    """Yield each structure in a value, with its path. The keys of a map are no fields."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from levels(item, f"{path}[{index}]")
    elif isinstance(value, dict):
        yield value, path
        for key, item in value.items():
            if key in _MAPS and "requests" not in item:
                for name, entry in item.items():
                    yield from levels(entry, f'{path}.{key}["{name}"]')
            elif not (key == "requests" and isinstance(item, dict)):
                yield from levels(item, f"{path}.{key}")


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.exhaustive) for seed in range(1, 12))]
)
def test_unknown_key_at_any_level_is_named_and_gives_no_complete_yes(cli, seed):
    rng = random.Random(seed)
    objects, others = full_cluster(rng)
    assert cli("why", [*objects, *others], "--allow-waiting")[0] == 0

    for item in objects:
        allocation = item.get("status", {}).get("allocation")
        for level, path in [
            *levels(item["spec"], "spec"),
            *levels(allocation, "status.allocation"),
        ]:
            level["novel"] = rng.choice([1, False, "x", {}, [{"a": 1}]])
            command = rng.choice(["why", "plan"])
            code, report = cli(command, [*objects, *others])
            del level["novel"]

            assert code == 1, path
            assert f"{path}.novel of {item['kind']} " in blocking(report)


def test_every_field_of_the_published_api_is_read_or_named():
    """Pins the fields that Kubernetes has and that make an answer incomplete."""
    types = json.loads(Path(api_fields.__file__).with_suffix(".json").read_bytes())["types"]

    def example(name):
        if name.startswith(("[]", "{}")):
            return [example(name[2:])] if name.startswith("[]") else {"*": example(name[2:])}
        return {key: example(field) for key, field in types[name].items()} if name in types else 0

    kinds = ("DeviceClass", "ResourceSlice", "ResourceClaim", "DeviceTaintRule")
    paths = []
    for kind in kinds:
        value = example(f"resource.v1.{kind}")
        set_aside(value, getattr(dra_schema, kind), None)
        paths += value["unknownFields"]

    assert {path.rpartition(".")[2] for path in paths} == {
        "compatibilityGroups",
        "consumptionPolicy",
        "derivedAttributes",
        "extendedResourceRequest",
        "nodeAllocatableResources",
        "valueFrom",
    }


def two_nodes(*, on_a=(), on_b=({"novel": 1},), count=1, **spec):
    """Return nodes with a GPU for each entry, which has its further fields."""
    objects = [
        dra.device_class(),
        dra.claim_template("gpu", count),
        dra.claiming_pod("p", "gpu", **spec),
    ]
    for name, fields in ("a", on_a), ("b", on_b):
        devices = [dra.gpu(name, index) | more for index, more in enumerate(fields)]
        objects += [plain_node(name, SIZE), dra.resource_slice(name, devices)]
    return objects


def test_pod_that_fits_other_devices_stays_complete(cli):
    code, report = cli("plan", two_nodes(on_a=[{}]))

    assert (code, blocking(report)) == (0, "")


def test_pod_that_needs_the_device_gets_no_sure_verdict(cli):
    code, report = cli("why", two_nodes())

    assert code == 1
    assert "spec.devices[0].novel of ResourceSlice b" in blocking(report)
    assert "may never start" in json.dumps(report)


def test_count_of_replicas_depends_on_the_device_even_if_one_fits(cli):
    _, report = cli("headroom", two_nodes(on_a=[{}]))

    assert "ResourceSlice b" in blocking(report)


def test_pod_that_excludes_the_node_gets_a_complete_no(cli):
    code, report = cli("plan", two_nodes(nodeSelector={"kubernetes.io/hostname": "a"}))

    assert code == 1
    assert "novel" not in blocking(report)


def test_objects_that_the_pod_does_not_use_change_nothing(cli):
    unused = [dra.channel_slice("a"), dra.channel_class(), dra.claim_template("other")]
    unused.append(taint_rule(deviceSelector={"driver": dra.CHANNEL_DRIVER}))
    objects = two_nodes(on_a=[{}], on_b=[])
    before = cli("headroom", objects)
    for item in unused:
        item["metadata"]["uid"] = item["kind"]
        item["spec"]["novel"] = 1

    after = cli("headroom", [*objects, *unused])

    assert (after[0], blocking(after[1])) == (before[0], "") == (0, "")


@pytest.mark.parametrize(("plugin", "code"), [({GPU: "1"}, 0), ({}, 1)])
def test_class_of_an_extended_resource_counts_only_without_a_device_plugin(cli, plugin, code):
    device_class = dra.device_class(extendedResourceName=GPU, novel=1)
    device_class["metadata"]["uid"] = "class"
    objects = [plain_node("a", SIZE | plugin), dra.resource_slice("a", [dra.gpu("a", 0)])]

    result, report = cli("plan", [*objects, device_class, stored("p", {GPU: 1})])

    assert (result, "spec.novel of DeviceClass" in blocking(report)) == (code, bool(code))


def test_request_for_all_devices_does_not_leave_out_an_unknown_one(cli):
    objects = two_nodes(on_b=[{}, {"novel": 1}])
    objects[1] = dra.claim_template("gpu", 0, allocationMode="All")

    code, report = cli("plan", objects)

    assert (code, "novel" in blocking(report)) == (1, True)


def test_claim_with_a_request_of_an_unknown_type_keeps_its_devices():
    claim = dra.allocated_claim(dra.claiming_pod("p", "gpu", nodeName="a"), ["gpu-0"])
    claim["metadata"]["uid"] = "claim"
    claim["spec"]["devices"]["requests"] = [{"name": "gpu", "anyOf": []}]

    decoded = decode([InputSource("cluster", json.dumps(claim).encode())])

    (record,) = decoded.device_objects.claims.values()
    assert record.content.unknown_fields == ("spec.devices.requests[0].anyOf",)
    assert [use.device for use in record.allocation.devices] == ["gpu-0"]


@pytest.mark.exhaustive
@pytest.mark.parametrize("flags", [(), ("--anonymise",)])
def test_snapshot_does_not_make_the_answer_complete(cli, flags):
    _, snapshot = cli("snapshot", two_nodes(), *flags)

    code, report = cli("plan", snapshot["items"])

    assert (code, bool(blocking(report))) == (1, True)
