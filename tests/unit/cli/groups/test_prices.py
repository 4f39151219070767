"""List prices, price files and discounts in `plan` and `consolidate`."""

import json
import subprocess
import sys

import pytest

from springtide.cli.main import run
from springtide.model.node_labels import (
    EKS_CAPACITY_TYPE,
    EKS_POOL,
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    OS,
    REGION,
    ZONE,
)
from springtide.model.prices import CAPACITY_LABELS
from springtide.wire.catalog.prices import list_price, list_prices
from tests.support.builders.pools import (
    GPU,
    added,
    eksctl,
    machine_node,
    machines,
    node,
    node_groups,
    node_pool,
    notes,
    pods,
)

OPTIMIZE = ("--optimize", "cost")
G5 = list_price("g5.2xlarge")
SPOT = {EKS_CAPACITY_TYPE: "SPOT"}


def pool(name="gpu", instance_type="g5.2xlarge", labels=(), *, is_busy=True, gpus=1, **spec):
    labels = {EKS_POOL: name, INSTANCE_TYPE: instance_type, **dict(labels)}
    running = pods(gpus * is_busy, name=f"on-{name}", nodeName=name)
    for pod in running:
        owner = {"kind": "ReplicaSet", "name": name, "uid": name, "controller": True}
        pod["metadata"]["ownerReferences"] = [owner]
    return [node(name, labels, gpus=gpus, **spec), *running]


@pytest.fixture
def price_file(tmp_path):
    def write(*lines):
        (tmp_path / "prices.csv").write_text("\n".join(lines))
        return "--prices", str(tmp_path / "prices.csv")

    return write


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("instance_type", "cloud"),
    [("g5.2xlarge", "aws"), ("standard_nc4as_t4_v3", "azure"), ("g2-standard-8", "gcp")],
)
def test_plan_has_the_list_price_with_its_region_and_date(report, instance_type, cloud):
    result = report("plan", [*pool("gpu", instance_type), *pods(2)])
    hourly, listed = list_price(instance_type), list_prices(cloud)
    assert (result["groups"][0]["price"], result["price"]) == (hourly, 2 * hourly)
    assert result["monthlyPrice"] == round(2 * 730 * hourly, 2)
    (source,) = result["priceSources"]
    assert source.endswith(f"in USD for {listed.region} on {listed.date}")


@pytest.mark.parametrize("labels", [{REGION: "eu-west-1"}, {ZONE: "eu-west-1b"}])
def test_plan_says_that_the_nodes_are_in_another_region(report, labels):
    (source,) = report("plan", [*pool(labels=labels), *pods(1)])["priceSources"]
    assert "the nodes are in eu-west-1," in source


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("cluster", "reason"),
    [
        (pool(labels=SPOT), "spot capacity has no list price. Estimate it with --spot-discount"),
        (pool(labels={"cloud.google.com/gke-spot": "true"}), "spot capacity"),
        (pool(labels={"kubernetes.azure.com/scalesetpriority": "spot"}), "spot capacity"),
        (pool(labels={KARPENTER_CAPACITY_TYPE: "reserved"}), "reserved capacity"),
        (pool(labels={OS: "windows"}), "Windows is billed on top"),
        (pool("gpu", "n1-standard-8"), "attached GPUs are billed on top"),
        (pool("gpu", "p5e.48xlarge"), "the instance type has no list price"),
        (pool(providerID="openstack:///4711"), "the instance type has no list price"),
    ],
)
def test_unknown_price_is_explained_and_never_zero(report, cluster, reason):
    result = report("plan", [*cluster, *pods(1)], "--discount", "10")
    assert added(result) == {"gpu": 1}
    assert not {"price", "monthlyPrice", "priceSources"} & result.keys()
    assert f"No price is known for group gpu: {reason}" in notes(result)


def test_group_of_different_types_has_no_price(report):
    groups = node_groups({"name": "all", "maxSize": 9, "nodeNames": ["a", "b"]})
    result = report("plan", [*pool("a"), *pool("b", "g6.2xlarge"), groups, *pods(1)])
    assert "price" not in result
    assert "its nodes differ in price" in notes(result)


@pytest.mark.exhaustive
def test_own_price_wins_over_file_over_list_price(report, price_file):
    cluster = [*pool(labels={REGION: "eu-west-1"}), *pods(1)]
    rows = ["instance_type,region,group,price", "g5.2xlarge,us-west-2,,9"]

    def price(*extra):
        return report("plan", [*cluster, *extra], "--discount=25%", *price_file(*rows))["price"]

    assert price() == pytest.approx(0.75 * G5)
    for row in ("g5.2xlarge,,,2", "g5.2xlarge,eu-west-1,,3", ",,gpu,4"):
        rows.append(row)
        assert price() == int(row[-1])
    assert price(node_groups({"name": "gpu", "maxSize": 2, "nodeNames": ["gpu"], "price": 5})) == 5


def test_spot_price_comes_only_from_the_user(report, price_file):
    cluster = [*pool(labels=SPOT), *pods(1)]
    assert "price" not in report(
        "plan", cluster, *price_file("instance_type,price", "g5.2xlarge,1")
    )
    estimated = report("plan", cluster, "--spot-discount=60", "--discount=10")
    assert estimated["price"] == pytest.approx(0.4 * G5)
    assert estimated["priceSources"][0].endswith("less 60% for spot nodes")
    flags = price_file("instance_type,capacity_type,price", "g5.2xlarge,spot,0.3")
    assert report("plan", cluster, "--spot-discount=60", *flags)["price"] == 0.3


def test_misspelt_names_in_the_price_file_are_reported(report, price_file):
    rows = ("group,instance_type,price", "gpus,,1", ",g5.2xlarg,1", ",m5.large,1", ",own,1")
    result = report("plan", [*pool(), *pool("own", "own"), *pods(1)], *price_file(*rows))
    assert "prices group gpus, which the input does not have" in notes(result)
    assert "prices instance type g5.2xlarg, which neither" in notes(result)


@pytest.mark.parametrize("value", ["100", "-5", "nan", "0.2", "much"])
def test_invalid_discount_is_rejected(cli, value):
    code, message = cli("plan", pool(), f"--discount={value}")
    assert code == 2
    assert "--discount" in message


@pytest.mark.exhaustive
def test_list_prices_choose_the_group_only_on_request(report):
    cluster = [*pool("dear", "p3.2xlarge"), *pool("cheap", "g4dn.4xlarge", cpu=16), *pods(1)]
    cluster[-1]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "7"
    assert added(report("plan", cluster)) == {"dear": 1}
    assert added(report("plan", cluster, "--expander=price")) == {"cheap": 1}
    assert added(report("plan", cluster, *OPTIMIZE)) == {"cheap": 1}


def test_optimizer_needs_the_price_of_a_group_that_the_pods_need(cli):
    code, message = cli("plan", [*pool(labels=SPOT), *pods(1)], *OPTIMIZE)
    assert code == 2
    assert "needs a price for gpu: spot capacity" in " ".join(message.split())


def test_optimizer_names_only_the_unpriced_groups_that_could_help(report):
    others = [*pool("spot", labels=SPOT, cpu=64), *pool("cpu", labels=SPOT, gpus=0)]
    small, huge = pods(1, {"nvidia.com/gpu": "1", "cpu": "7"}), pods(1, {"cpu": "99"}, name="huge")
    cluster = [*pool(), *others, *small, *huge]
    result = report("plan", cluster, *OPTIMIZE)
    assert (added(result), result["price"]) == ({"gpu": 1}, G5)
    assert "The comparison leaves out group spot: spot capacity" in notes(result)
    assert result["stuck"] == report("plan", cluster)["stuck"]


@pytest.mark.exhaustive
def test_optimizer_does_without_an_unpriced_group_that_the_greedy_plan_prefers(report):
    cluster = [*pool(cpu=64), *pool("spot", labels=SPOT), *pods(1, {GPU: "1", "cpu": "7"})]
    assert added(report("plan", cluster)) == {"spot": 1}
    assert added(report("plan", cluster, *OPTIMIZE)) == {"gpu": 1}
    assert added(report("plan", cluster, *OPTIMIZE, "--spot-discount=50")) == {"spot": 1}


def test_node_pool_offers_the_cheapest_of_similar_types_and_says_that_spot_is_allowed(report):
    families = ("karpenter.k8s.aws/instance-family", "In", "g5", "g6")
    definition = node_pool(families, (KARPENTER_CAPACITY_TYPE, "In", "spot", "on-demand"))
    result = report("plan", [definition, *pool("cpu", gpus=0), *pods(1)], *OPTIMIZE)
    assert (added(result), result["price"]) == ({"gpu-g6.xlarge": 1}, list_price("g6.xlarge"))
    assert "although Karpenter prefers spot: gpu" in notes(result)


@pytest.mark.parametrize(
    "definition",
    [
        node_pool((INSTANCE_TYPE, "In", "g5.xlarge"), (KARPENTER_CAPACITY_TYPE, "In", "spot")),
        eksctl(instanceType="g5.xlarge", minSize=0, maxSize=2, spot=True),
        eksctl()
        | {
            "managedNodeGroups": [],
            "nodeGroups": [
                {
                    "name": "gpu",
                    "instancesDistribution": {
                        "instanceTypes": ["g5.xlarge"],
                        "onDemandPercentageAboveBaseCapacity": 50,
                    },
                }
            ],
        },
    ],
)
def test_empty_spot_pool_has_no_price(report, definition):
    result = report("plan", [definition, *pool("cpu", gpus=0), *pods(1)])
    assert "No price is known for group gpu: spot capacity" in notes(result)


def test_machine_template_tells_that_unlabelled_nodes_are_spot(report):
    reference = {"kind": "AWSMachineTemplate", "name": "g5"}
    template = {
        "apiVersion": "infrastructure.cluster.x-k8s.io/v1beta2",
        "kind": "AWSMachineTemplate",
        "metadata": {"name": "g5", "namespace": "fleet"},
        "spec": {"template": {"spec": {"instanceType": "g5.xlarge", "spotMarketOptions": {}}}},
    }
    member = machine_node("a", "gpu-abcde")
    member["metadata"]["labels"][INSTANCE_TYPE] = "g5.xlarge"
    deployment = machines(template={"spec": {"infrastructureRef": reference}})
    result = report("plan", [deployment, template, member, *pods(2)])
    assert "No price is known for group gpu: spot capacity" in notes(result)


def test_consolidate_has_the_saving_at_list_prices(report):
    result = report("consolidate", [*pool(is_busy=False), *pool("busy")])
    assert (result["saving"], result["monthlySaving"]) == (G5, round(730 * G5, 2))
    assert "AWS on-demand list prices" in result["priceSources"][0]


@pytest.mark.parametrize(
    ("prices", "at_list_prices"),
    [("", True), ("p5.48xlarge,40", True), ("g5.2xlarge,1", False), ("--discount=20", False)],
    ids=["no prices", "price of other nodes", "own price", "discount"],
)
@pytest.mark.parametrize("command", ["consolidate", "usage"])
def test_only_the_users_price_of_a_node_is_said_to_be_saved(
    report, price_file, command, prices, at_list_prices
):
    flags = price_file("instance_type,price", prices) if "," in prices else prices.split()

    result = report(command, [*pool(is_busy=False), *pool("busy")], *flags)

    assert ("at list prices" in result["summary"]) is at_list_prices
    assert (" saves " in result["summary"]) is not at_list_prices
    assert result["pools"][0]["atListPrices"] is at_list_prices


def test_list_price_of_the_removable_nodes_leaves_out_a_reserved_one(report):
    reserved = node("paid", {EKS_POOL: "gpu", KARPENTER_CAPACITY_TYPE: "reserved"}, gpus=1)
    cluster = [*pool(is_busy=False), reserved, *pool("busy")]

    consolidation, usage = report("consolidate", cluster), report("usage", cluster)

    monthly = f"{730 * G5:,.0f} USD per month at list prices"
    assert f"1 of the nodes costs {G5:.2f} USD per hour" in consolidation["summary"]
    assert usage["summary"].endswith(f"1 removable node costs {monthly}.")
    assert f"can go (1 prepaid), and the rest cost {monthly};" in usage["pools"][0]["advice"]


def test_consolidate_saves_at_least_the_known_prices_if_a_removed_node_is_spot(report):
    cluster = [*pool(is_busy=False), *pool("spot", labels=SPOT, is_busy=False), *pool("busy")]
    result = report("consolidate", cluster)
    assert [entry["price"] for entry in result["removable"]] == [G5, None]
    assert (result["saving"], result["monthlySaving"]) == (None, None)
    assert f"The nodes cost at least {G5:.2f} USD per hour" in result["summary"]
    assert "give a price for group spot: spot capacity" in notes(result)


@pytest.mark.exhaustive
def test_consolidate_neither_buys_nor_replaces_unpriced_nodes(report):
    dear, spot = pool("dear", "g5.8xlarge"), pool("spot", "g5.8xlarge", SPOT)
    result = report("consolidate", [*pool(), *dear, *spot], *OPTIMIZE)
    assert [entry["name"] for entry in result["removable"]] == ["dear"]
    assert [entry["group"] for entry in result["added"]] == ["gpu"]
    assert "The comparison leaves out group spot" in notes(result)


def test_anonymized_snapshot_keeps_the_capacity_types(cli, report):
    labels = [{key: value} for key, types in CAPACITY_LABELS.items() for value in types]
    cluster = [pool(f"pool-{index}", labels=item)[0] for index, item in enumerate(labels)]
    _, snapshot = cli(
        "snapshot", [*cluster, *pool(is_busy=False, providerID="aws:///a/i-1")], "--anonymize"
    )
    result = report("consolidate", json.loads(snapshot)["items"])
    prices = [entry["price"] for entry in (*result["removable"], *result["kept"])]
    assert (prices.count(G5), prices.count(None)) == (1, len(labels))


@pytest.mark.exhaustive
def test_plan_without_instance_types_does_not_load_the_catalog(tmp_path):
    path = tmp_path / "cluster.json"
    items = [node("a", {EKS_POOL: "gpu"}), *pods(2)]
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    code = "import sys; from springtide.cli.main import run; run(sys.argv[1:]); print(*sys.modules)"
    output = subprocess.check_output([sys.executable, "-c", code, "plan", path], text=True)
    assert "Adding 1 node" in output
    assert "springtide.wire.catalog" not in output


@pytest.mark.exhaustive
def test_a_price_file_may_be_large_but_no_directory(tmp_path, capsys):
    cluster, prices = tmp_path / "cluster.json", tmp_path / "prices.csv"
    cluster.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": pool()}))
    prices.write_text("group,price,note\n" + f"gpu,1.5,{'x' * 8000}\n" * 1000)

    assert run(["usage", str(cluster), "--prices", str(prices), "-o", "json"]) == 0
    assert {node["price"] for node in json.loads(capsys.readouterr().out)["nodes"]} == {1.5}
    assert run(["usage", str(cluster), "--prices", str(tmp_path)]) == 2
    assert "a directory" in capsys.readouterr().err
