"""The reports on groups whose GPUs a DRA driver publishes, with and without nodes."""

import json

import pytest

from springtide.cli.main import run
from springtide.model.accelerators import HAMI_DRIVER
from tests.support.builders import dra_manifests as dra
from tests.support.builders.dra_manifests import ATTRIBUTES, DRIVER
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node, stored
from tests.support.builders.manifests import api_object
from tests.support.builders.node_groups import device_profile

SIZE = {"cpu": "8", "memory": "32Gi"}
CATALOG = node_groups(l4={"instanceType": "g6.12xlarge"})
MEMORY = f"device.capacity['{DRIVER}'].memory"


@pytest.fixture
def cli(capsys, tmp_path):
    def call(command, objects, *flags):
        path = tmp_path / "cluster.yaml"
        path.write_text("".join(f"---\n{json.dumps(item)}\n" for item in objects))
        source = ["-A", "-f", str(path)] if command == "why" else [str(path)]
        run([*command.split(), *source, *flags, *([] if command == "snapshot" else ["-ojson"])])
        out, err = capsys.readouterr()
        return json.loads(out) if out else err

    return call


def pending(replicas=1, **request):
    pods = [dra.claiming_pod(f"p-{index}", "gpu") for index in range(replicas)]
    return [dra.device_class(), dra.claim_template("gpu", **request), *pods]


def added(plan):
    return sum(group["sizeAfter"] - group["sizeBefore"] for group in plan["groups"])


def blocking(report):
    return " ".join(problem["message"] for problem in report["problems"] if problem["isBlocking"])


def described(**template):
    return node_groups(l4={"template": {"labels": {"pool": "l4"}, "capacity": SIZE, **template}})


def machine_deployment(**hints):
    hints = {"cpu": "8", "memory": "32Gi", "dra-driver": DRIVER, **hints}
    annotations = {
        "cluster.x-k8s.io/cluster-api-autoscaler-node-group-max-size": "3",
        **{f"capacity.cluster-autoscaler.kubernetes.io/{key}": hints[key] for key in hints},
    }
    version = "cluster.x-k8s.io/v1beta1"
    return api_object("MachineDeployment", "gpu", version=version, annotations=annotations)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "source",
    [
        [CATALOG],
        [machine_deployment(**{"gpu-count": "4"})],
        [described(), device_profile("l4", device={"count": 4}, draDriver=DRIVER)],
        [described(capacity=SIZE | {GPU: 4}, draDriver=DRIVER)],
        [
            described(
                capacity=SIZE | {GPU: 4},
                labels={"cloud.google.com/gke-nvidia-gpu-dra-driver": "true"},
            )
        ],
        [
            described(
                resourceSlices=[{"driver": DRIVER, "devices": [dra.gpu("", n) for n in range(4)]}]
            )
        ],
    ],
    ids=["catalog", "cluster-api", "profile", "driver", "gke", "slices"],
)
def test_empty_group_gets_its_devices_from_any_description(cli, source):
    objects = [*source, *pending(5)]

    for plan in (cli("plan", objects), cli("plan", [cli("snapshot", objects, "--anonymise")])):
        assert (added(plan), plan["isSatisfied"], blocking(plan)) == (2, True, "")


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("selector", "nodes", "unknown"),
    [
        (f"{ATTRIBUTES}.productName == 'NVIDIA L4'", 1, ""),
        (f"{MEMORY}.compareTo(quantity('22Gi')) >= 0", 1, ""),
        (f"{MEMORY}.compareTo(quantity('24Gi')) >= 0", 0, ""),
        (f"{ATTRIBUTES}.driverVersion.major() >= 550", 0, "driverVersion"),
        (f"!has({ATTRIBUTES}.driverVersion)", 0, "driverVersion"),
        (f"!('brand' in {ATTRIBUTES})", 0, "brand"),
        (f"{ATTRIBUTES}.?brand.orValue('') != 'GeForce'", 0, "brand"),
        (f"{ATTRIBUTES}.all(name, name != 'brand')", 0, "all attributes"),
        (f"{ATTRIBUTES}['brand'] == 'a' || {ATTRIBUTES}.type == 'gpu'", 1, ""),
        (f"{ATTRIBUTES}['brand'] == 'a' && {ATTRIBUTES}.productName == 'Tesla T4'", 0, ""),
        ("!has(device.attributes['nic.example.com'].speed)", 1, ""),
    ],
)
def test_selector_on_an_unknown_attribute_buys_nothing(cli, selector, nodes, unknown):
    plan = cli("plan", [CATALOG, *pending(selector=selector)])

    assert added(plan) == nodes
    assert blocking(plan).partition(", which")[0] == (
        unknown and f"its device claims depend on {unknown}"
    )


@pytest.mark.parametrize(
    ("request_fields", "unknown"),
    [
        ({"constraints": [{"matchAttribute": "resource.kubernetes.io/pcieRoot"}]}, "pcieRoot"),
        ({"capacity": {"requests": {"shares": "1"}}}, "shares"),
        ({"deviceClassName": "mig.nvidia.com"}, "devices of class mig.nvidia.com"),
    ],
)
def test_constraints_capacities_and_partitions_can_be_unknown_too(cli, request_fields, unknown):
    objects = [CATALOG, dra.device_class("mig.nvidia.com", "mig"), *pending(**request_fields)]

    plan, why = cli("plan", objects), cli("why", objects)

    assert added(plan) == 0
    assert f"depend on {unknown}," in blocking(plan)
    assert f"depend on {unknown}," in blocking(why)


def test_more_devices_than_a_node_has_is_a_definite_no(cli):
    plan = cli("plan", [CATALOG, *pending(count=5, selector=f"{ATTRIBUTES}.brand == 'a'")])

    assert (added(plan), blocking(plan)) == (0, "")


@pytest.mark.parametrize(
    "evidence", [plain_node("t4-1", {GPU: 1}), stored("old", {GPU: 1})], ids=["node", "pod"]
)
def test_catalog_assumes_no_driver_where_a_device_plugin_is_in_use(cli, evidence):
    plan = cli("plan", [CATALOG, evidence, *pending()])

    assert [entry["pods"] for entry in plan["stuck"]] == [["default/p-0"]]
    assert "template.draDriver" in blocking(plan)


def test_slices_that_were_left_out_are_no_cluster_at_zero(cli):
    node = plain_node("other-1", labels={f"{GPU}.present": "true"})

    assert "resourceslices" in blocking(cli("plan", [CATALOG, node, *pending()]))


def live_node(*devices, **spec):
    return [node_groups(l4={}), plain_node("l4-1"), dra.resource_slice("l4-1", devices, **spec)]


def test_new_node_has_neither_the_serial_numbers_nor_the_faults_of_its_sample(cli):
    broken = dra.gpu("l4-1", 0) | {"taints": [{"key": "xid", "effect": "NoSchedule"}]}
    by_uuid = pending(selector=f"{ATTRIBUTES}.uuid == 'GPU-l4-1-0'")

    assert added(cli("plan", [*live_node(broken), *pending()])) == 1
    assert added(cli("plan", [*live_node(broken), *by_uuid])) == 0


def test_node_whose_driver_is_late_does_not_hide_the_description(cli):
    groups = described(capacity=SIZE | {GPU: 1}, draDriver=DRIVER)
    other = dra.resource_slice("gone", [])

    assert added(cli("plan", [groups, plain_node("l4-1"), other, *pending()])) == 1


@pytest.mark.exhaustive
def test_cost_optimizer_packs_shares_per_card(cli):
    def group(name, count, price):
        template = {"labels": {"pool": name}, "capacity": {"cpu": 64, "memory": "256Gi"}}
        profile = device_profile(name, device={"count": count}, draDriver=HAMI_DRIVER)
        return {"template": template, "price": price}, profile

    (small, one), (large, four) = group("small", 1, 2), group("large", 4, 5)
    share = {"requests": {"memory": "10Gi", "cores": "10"}}
    objects = [
        *(node_groups(small=small, large=large), one, four),
        dra.device_class(HAMI_DRIVER, "hami-gpu", driver=HAMI_DRIVER),
        *pending(10, deviceClassName=HAMI_DRIVER, capacity=share),
    ]

    plan = cli("plan", objects, "--optimize=cost")

    assert [group["sizeAfter"] for group in plan["groups"]] == [1, 1]
    assert not plan["optimization"]["greedyPods"]


def shared_card():
    """Return a card of which a pod holds 16 of 24 GiB, and a pod that waits for 10."""
    card = dra.gpu("l4-1", 0, memory="24Gi") | {"allowMultipleAllocations": True}
    holder = dra.claiming_pod("holder", "gpu", nodeName="l4-1")
    claim = dra.allocated_claim(holder, ["gpu-0"], shareID="1", consumedCapacity={"memory": "16Gi"})
    return [*live_node(card), holder, claim, *pending(capacity={"requests": {"memory": "10Gi"}})]


def test_why_names_what_is_left_of_a_shared_card_and_who_could_free_it(cli):
    text = json.dumps(cli("why", shared_card()))

    assert "0 of 1 with enough left of the card" in text
    assert "67% used and has 8192 of 24576 MiB free" in text
    assert "stop default/holder to free devices" in text


def test_why_suggests_claiming_fewer_devices(cli):
    objects = [*live_node(*(dra.gpu("l4-1", n) for n in range(3))), *pending(count=4)]

    assert f"claim 3 devices of class {DRIVER} instead of 4" in json.dumps(cli("why", objects))


def test_headroom_counts_shares_for_a_manifest_with_its_own_template(cli, tmp_path):
    manifest = tmp_path / "app.yaml"
    template = dra.claim_template("small", capacity={"requests": {"memory": "2Gi"}})
    manifest.write_text(
        f"{json.dumps(template)}\n---\n{json.dumps(dra.claiming_pod('a', 'small'))}"
    )

    report = cli("headroom", shared_card(), f"--manifest={manifest}")

    assert [(entry["text"], entry["more"]) for entry in report["asks"]] == [
        (f"{DRIVER}=1 cpu=1", 4)
    ]
    assert blocking(report) == ""


@pytest.mark.parametrize(("count", "agrees"), [(1, True), (2, False)])
def test_profile_check_compares_dra_cards(cli, count, agrees):
    profile = device_profile("l4", device={"count": count}, draDriver=DRIVER)

    assert cli("profile check", [*live_node(dra.gpu("l4-1", 0)), profile])["agrees"] is agrees


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (described(draDriver=DRIVER), "template.draDriver: the template needs 1 to 128 GPUs"),
        (described(capacity={GPU: 10**9}, draDriver=DRIVER), "needs 1 to 128 GPUs"),
        (described(resourceSlices=[{"driver": DRIVER, "devices": [{}]}]), "has no name"),
        (described(resourceSlices=[{"driver": DRIVER, "devices": [{"name": 1}]}]), "devices[0]"),
        (described(resourceSlices=[{"driver": "d", "devices": [{"name": "a"}] * 2}]), "same name"),
        (device_profile("l4", draDriver="nvidia"), "not a DRA driver of accelerators"),
        (machine_deployment(), "add the annotation capacity.cluster-autoscaler"),
    ],
)
def test_invalid_description_is_rejected_with_a_remedy(cli, document, expected):
    assert expected in json.dumps(cli("plan", [plain_node("cpu-1"), document, *pending()]))
